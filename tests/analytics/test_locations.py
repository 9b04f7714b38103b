"""Countries and cities of IP addresses, with and without a database file."""

import logging
import os
from pathlib import Path

import pytest

from tests.analytics.geo_database import write_geo_database
from urlshortener.analytics.locations import UNKNOWN, Location, Locations

BERLIN = {"country": {"iso_code": "DE"}, "city": {"names": {"en": "Berlin (Mitte)", "de": "Berlin"}}}
PARIS = {"country": {"iso_code": "FR"}, "city": {"names": {"en": "Paris"}}}
NOWHERE = Location(UNKNOWN, None)


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "locations.mmdb"


def test_without_a_file_only_countries_are_found() -> None:
    locations = Locations()
    assert locations.find("84.200.1.0") == ("DE", None)
    assert locations.find("2a02:8109::") == ("DE", None)
    assert locations.find("127.0.0.0") == NOWHERE
    assert locations.attribution is None


def test_a_file_has_countries_and_cities(path: Path) -> None:
    long_name = {"country": {"iso_code": "GB"}, "city": {"names": {"en": "Llanfair" * 20}}}
    registered = {"registered_country": {"iso_code": "US"}}
    networks = {"1.0.0.0/24": BERLIN, "2001:db8::/48": PARIS, "2.0.0.0/24": registered, "3.0.0.0/24": long_name}
    write_geo_database(path, {**networks, "4.0.0.0/24": {"asn": 1}, "5.0.0.0/24": "text"})
    locations = Locations(path)
    assert locations.find("1.0.0.0") == ("DE", "Berlin, DE")
    assert locations.find("2001:db8::") == ("FR", "Paris, FR")
    assert locations.find("2.0.0.0") == ("US", None)
    assert len(locations.find("3.0.0.0").city or "") == 64
    assert locations.find("4.0.0.0") == locations.find("5.0.0.0") == NOWHERE
    assert locations.find("84.200.1.0") == NOWHERE  # the built-in table of countries is not used if there is a file


@pytest.mark.parametrize(
    ("database_type", "owner"), [("DBIP-City-Lite", "DB-IP"), ("GeoLite2-Country", "MaxMind"), ("GeoIP2-City", "None")]
)
def test_free_databases_require_an_attribution(path: Path, database_type: str, owner: str) -> None:
    write_geo_database(path, {"1.0.0.0/24": BERLIN}, database_type)
    assert owner in str(Locations(path).attribution)


@pytest.mark.parametrize(
    "address", [None, "", "no address", "1.0.0.0/24", "fe80::1%eth0", "::ffff:9.0.0.0", "\0", "\ud800"]
)
def test_an_invalid_address_has_no_location(path: Path, address: str | None) -> None:
    assert Locations().find(address) == NOWHERE
    write_geo_database(path, {"1.0.0.0/24": BERLIN})
    assert Locations(path).find(address) == NOWHERE


def test_the_previous_content_remains_in_use_while_the_file_is_invalid(
    path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    write_geo_database(path, {"1.0.0.0/24": BERLIN, "2.0.0.0/24": BERLIN, "3.0.0.0/24": BERLIN})
    locations = Locations(path)
    assert locations.find("1.0.0.0").country == "DE"

    os.truncate(path, 0)
    assert locations.find("2.0.0.0").country == "DE"
    locations.reload()
    locations.reload()
    assert locations.find("3.0.0.0").country == "DE"

    write_geo_database(path, {"1.0.0.0/24": PARIS})
    locations.reload()
    locations.reload()
    assert locations.find("1.0.0.0").country == "FR"
    opened, unreadable = "location_database_opened", "location_database_unreadable"
    assert [record.message for record in caplog.records] == [opened, unreadable, opened]


def test_a_missing_file_is_opened_when_it_appears(path: Path) -> None:
    locations = Locations(path)
    assert locations.find("84.200.1.0") == ("DE", None)
    write_geo_database(path, {"84.200.0.0/16": PARIS})
    locations.reload()
    assert locations.find("84.200.1.0") == ("FR", "Paris, FR")
