"""PostgreSQL, as a single server or with a streaming replica."""

import functools
import itertools
import secrets
import shutil
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from tests.local_servers.ports import free_port
from tests.local_servers.server import Server, ServerMissing
from tests.local_servers.waiting import wait_until

_COMMON = """
listen_addresses = '127.0.0.1'
max_connections = 200
shared_buffers = 32MB
jit = off
dynamic_shared_memory_type = mmap  # in the data folder: a killed server would leave files in /dev/shm
wal_level = replica
hot_standby = on
password_encryption = scram-sha-256
log_line_prefix = '%m %p %a '
"""

_WHO_MAY_CONNECT = """
local all         postgres               trust
host  all         app       127.0.0.1/32 scram-sha-256
host  replication app       127.0.0.1/32 scram-sha-256
"""


_PASSWORD = secrets.token_hex(8)


class Postgresql(Server):
    """PostgreSQL with the role `app`, which owns the test databases and may start replication.

    `durable=False` turns fsync off. This is faster, and committed data still survives if the server is killed.
    """

    system_user = "postgres"
    user = "app"
    stop_signal = signal.SIGINT  # "fast": ends sessions, writes a checkpoint

    def __init__(self, name: str = "postgresql", *, durable: bool = True) -> None:
        self._programs = _programs()
        super().__init__(name)
        self.port = free_port()
        self.password = _PASSWORD
        self.data = self._own_folder("data")
        self._sockets = self._own_folder("sockets")
        self._numbers = itertools.count(1)
        self.configuration = {
            "port": str(self.port),
            "unix_socket_directories": f"'{self._sockets}'",
            "fsync": "on" if durable else "off",
        }

    def _command(self) -> Sequence[str]:
        options = [f"--{name}={value.strip(chr(39))}" for name, value in self.configuration.items()]
        return [str(self._programs / "postgres"), "-D", str(self.data), *options]

    def _answers(self) -> bool:
        options = f"-q -t 1 -h {self.host} -p {self.port}".split()
        return subprocess.run([self._programs / "pg_isready", *options], check=False).returncode == 0

    def start(self) -> None:
        if not any(self.data.iterdir()):
            self._run("cp", "-a", f"{_template().data}/.", self.data)
        super().start()

    def initialise(self) -> None:
        """Create the data directory and the role `app`. `start` copies an initialised template, which is faster."""
        locale = "--locale=C", "--lc-ctype=C.UTF-8"  # as in k8s/backing/postgresql/cluster.yaml
        options = ["-U", "postgres", "--no-sync", "-E", "UTF8", *locale, "--auth=reject"]
        self._run(self._programs / "initdb", *options, "-D", self.data)
        role = f"CREATE ROLE app LOGIN REPLICATION IN ROLE pg_signal_backend PASSWORD '{self.password}'"
        self._run(self._programs / "postgres", "--single", "-F", "-D", self.data, "postgres", stdin=role)
        with (self.data / "postgresql.conf").open("a") as configuration:
            configuration.write(_COMMON)
        (self.data / "pg_hba.conf").write_text(_WHO_MAY_CONNECT)

    def run_sql(self, *statements: str, database: str = "postgres", limit_seconds: float = 20) -> str:
        """Run the statements one by one as superuser, and return their rows as text."""
        commands = [part for statement in statements for part in ("-c", statement)]
        options = f"-XqAt -v ON_ERROR_STOP=1 -U postgres -p {self.port} -d {database}".split()
        return self._run(self._programs / "psql", *options, "-h", self._sockets, *commands, limit_seconds=limit_seconds)

    def fresh_database(self, template: str = "template1") -> str:
        """Create a database owned by `app`, and return its name. It is empty, or a copy of the database `template`."""
        name = f"test_{next(self._numbers)}_{secrets.token_hex(3)}"
        self.run_sql(f"CREATE DATABASE {name} OWNER app TEMPLATE {template}")
        return name

    def dump_and_restore(self, source: str, target: str, *options: str) -> None:
        """Copy a database with pg_dump and pg_restore. `options` are passed to pg_restore."""
        login = "-U", "postgres", "-p", str(self.port), "-h", self._sockets
        dump = self.data / f"{source}.dump"
        self._run(self._programs / "pg_dump", *login, "-Fc", "-f", dump, source)
        self._run(self._programs / "pg_restore", *login, "--exit-on-error", *options, "-d", target, dump)
        dump.unlink()

    def drop_database(self, name: str) -> None:
        """Delete a database. If this happens soon after its creation, its files are never written to the disk."""
        self.run_sql(f"DROP DATABASE {name} WITH (FORCE)", limit_seconds=60)

    @property
    def is_replica(self) -> bool:
        return self.run_sql("SELECT pg_is_in_recovery()") == "t"

    def copy_from(self, primary: "Postgresql") -> None:
        """Take a base backup of a primary, to start as its streaming replica."""
        options = ["--write-recovery-conf", "--checkpoint=fast", "--no-sync"]
        self._run(self._programs / "pg_basebackup", *options, "-D", self.data, "-d", primary.conninfo(self.name))

    def follow(self, primary: "Postgresql") -> None:
        """Configure this stopped server as a replica of `primary`, which must have all of this server's WAL."""
        (self.data / "standby.signal").touch()
        shutil.chown(self.data / "standby.signal", self.data.owner(), self.data.group())
        self.configuration["primary_conninfo"] = primary.conninfo(self.name)

    def conninfo(self, application: str) -> str:
        where = f"host={self.host} port={self.port} user={self.user} password={self.password}"
        return f"{where} application_name={application} sslmode=disable"


class PostgresqlPair:
    """A primary and its streaming replica. `promote_replica` and `switch_over` swap `primary` and `replica`.

    `synchronous`: a commit returns when the replica has written it to disk. It waits while there is no replica.
    """

    def __init__(self, *, synchronous: bool = False) -> None:
        self.primary = Postgresql("postgresql-one", durable=synchronous)
        self.replica = Postgresql("postgresql-two", durable=synchronous)
        if synchronous:
            for server in self.members:
                server.configuration["synchronous_standby_names"] = "ANY 1 (*)"

    @property
    def members(self) -> tuple[Postgresql, Postgresql]:
        return self.primary, self.replica

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def start(self) -> None:
        self.primary.start()
        self.replica.copy_from(self.primary)
        self.replica.start()
        self.wait_until_replicating()

    def wait_until_replicating(self) -> None:
        """Wait until the replica has replayed all that the primary has written so far."""
        written = self.primary.run_sql("SELECT pg_current_wal_flush_lsn()")
        streaming = f"SELECT 1 FROM pg_stat_replication WHERE state = 'streaming' AND replay_lsn >= '{written}'"
        wait_until(lambda: self.primary.run_sql(streaming) == "1", "the replica has caught up", within_seconds=15)

    def promote_replica(self) -> None:
        """Promote the replica, whether or not the old primary still runs."""
        self.replica.run_sql("SELECT pg_promote(true, 15)")
        wait_until(lambda: not self.replica.is_replica, "the replica is promoted", within_seconds=15)
        self.primary, self.replica = self.replica, self.primary

    def switch_over(self) -> None:
        """Swap the roles without data loss, as an operator would. The old primary becomes the new replica."""
        self.primary.stop()  # on shutdown, it sends the remaining WAL to the replica
        self.promote_replica()
        self.replica.follow(self.primary)
        self.replica.start()
        self.wait_until_replicating()

    def close(self) -> None:
        for server in self.members:
            server.close()


@functools.cache
def _template() -> Postgresql:
    """Return a server that is initialised once and never started. All other servers start with a copy of its data."""
    template = Postgresql("postgresql-template")
    template.initialise()
    return template


def _programs() -> Path:
    """Return the folder with the programs of the newest installed PostgreSQL."""
    versions = [path.parent for path in Path("/usr/lib/postgresql").glob("*/bin/postgres")]
    if not versions:
        raise ServerMissing("postgresql")
    return max(versions, key=lambda folder: int(folder.parent.name))
