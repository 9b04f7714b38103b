"""Writes a small database file for GEO_DATABASE."""

from collections.abc import Mapping
from pathlib import Path

from mmdb_writer import MMDBWriter
from netaddr import IPSet  # type: ignore[import-untyped]


def write_geo_database(path: Path, networks: Mapping[str, object], database_type: str = "GeoIP2-City") -> None:
    """Replace a database in one step, as `geoipupdate` does."""
    writer = MMDBWriter(6, database_type, ipv4_compatible=True)
    for network, record in networks.items():
        writer.insert_network(IPSet([network]), record)  # type: ignore[arg-type]
    new = path.with_suffix(".new")
    writer.to_db_file(str(new))
    new.replace(path)
