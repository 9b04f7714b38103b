"""The servers of a node and their settings. Each node is a loopback address, so its servers use their usual ports."""

import contextlib
import json
import os
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import time
import urllib.request
from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import redis

from drill.load_generator import API_KEY
from drill.production_settings import Production
from tests.local_servers import rabbitmq
from tests.local_servers.server import Server, ServerMissing

NODES = ("127.0.1.1", "127.0.1.2", "127.0.1.3")
PROXIES = ("127.0.1.10", "127.0.1.11")
PASSWORD = secrets.token_hex(12)
MASTER_NAME = "mymaster"
EPMD_PORT = 14369  # not the usual port, so that no other RabbitMQ uses it
PATRONI = "4.1.5"
PRIMARY_LEASE = "/service/drill/leader"  # Patroni's key in etcd
PROGRAM = ("urlshortener",)

RESTART_SECONDS = 0.5  # until the supervisor restarts a server; for Redis, the manifests define a longer time
# A time limit, not a goal. Under load on two slow cores, a RabbitMQ node needs 70 s to start.
RECOVERY_SECONDS = 200.0

# In production, a PostgreSQL operator does the work of Patroni. The timeouts are the same.
_PATRONI = {
    "ttl": 20,
    "loop_wait": 1,
    "retry_timeout": 3,
    "primary_start_timeout": 0,
    "synchronous_mode": "quorum",
    "synchronous_mode_strict": True,
    "failsafe_mode": True,
    "check_timeline": True,
    # Like the operator, promote the most advanced standby, however far it is behind. By default, Patroni promotes none
    # that is more than 1 MiB behind, and some faults stop the replication for several seconds.
    "maximum_lag_on_failover": 1 << 40,
}
_NGINX = """
daemon off;
worker_processes 1;
worker_rlimit_nofile 20000;
pid nginx.pid;
error_log stderr warn;
events { worker_connections 16384; }
http {
  access_log off;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path f; uwsgi_temp_path u; scgi_temp_path s;
  client_header_timeout 5s;
  large_client_header_buffers 4 8k;
  proxy_buffers 4 16k;  # ingress-nginx derives their size from the annotation proxy-buffer-size
  # The load generator sends the addresses of its visitors, like a load balancer in front of the Ingress controller.
  set_real_ip_from 127.0.0.0/8;
  real_ip_header X-Forwarded-For;
  proxy_http_version 1.1;
  proxy_set_header Connection "";
  proxy_set_header Host $http_host;
  proxy_set_header X-Edge-Request-Id $request_id;
  proxy_set_header X-Request-ID $request_id;
  proxy_set_header X-Real-IP $remote_addr;
  proxy_set_header X-Forwarded-For $remote_addr;
  proxy_set_header X-Forwarded-Host $http_host;
  proxy_set_header X-Forwarded-Port $server_port;
  proxy_set_header X-Forwarded-Proto $scheme;
  proxy_set_header X-Forwarded-Scheme $scheme;
  proxy_set_header X-Scheme $scheme;
"""


class Member(Server):
    """A server of a node. The cluster's supervisor restarts it whenever it exits."""

    restart_seconds = RESTART_SECONDS
    start_seconds = RECOVERY_SECONDS
    must_stop_in_time = False

    def __init__(self, role: str, address: str, port: int) -> None:
        self.role, self.address, self.port = role, address, port
        super().__init__(f"{role}-{address}")
        self.ended_at: float | None = None
        self.stays_down = False  # while this is set, the supervisor does not restart it

    def __str__(self) -> str:
        return f"{self.role} on {self.address}"

    def supervise(self, now: float) -> None:
        if self.is_running:
            self.ended_at = None
        elif self.ended_at is None:
            self.ended_at = now
        elif not self.stays_down and now - self.ended_at >= self.restart_seconds:
            self.launch()

    def stop_or_kill(self, log: Callable[[str], None]) -> None:
        """Stop the server gracefully. After the time limit, log a warning and kill it, as Kubernetes would.

        Redis does not stop while it writes its first append-only file. Patroni sometimes waits forever for its logging
        thread, after PostgreSQL has stopped.
        """
        try:
            self.stop()
        except AssertionError as error:
            if self.must_stop_in_time:
                raise
            log(f"warning: killing {self}. {error}")
            self.kill()

    def _answers(self) -> bool:
        with contextlib.suppress(OSError), socket.create_connection((self.address, self.port), timeout=1):
            return True
        return False


class Etcd(Member):
    def __init__(self, address: str) -> None:
        super().__init__("etcd", address, 2379)

    def _command(self) -> Sequence[str]:
        peers = ",".join(f"{node}=http://{node}:2380" for node in NODES)
        return [
            *("etcd", "--name", self.address, "--data-dir", str(self.folder / "data"), "--log-level", "warn"),
            *("--listen-client-urls", f"http://{self.address}:2379"),
            *("--advertise-client-urls", f"http://{self.address}:2379"),
            *("--listen-peer-urls", f"http://{self.address}:2380"),
            *("--initial-advertise-peer-urls", f"http://{self.address}:2380"),
            *("--initial-cluster", peers, "--initial-cluster-token", "drill", "--initial-cluster-state", "new"),
        ]

    def _answers(self) -> bool:
        return responds_ok(f"http://{self.address}:2379/health")

    @property
    def is_leader(self) -> bool:
        ask = urllib.request.Request(f"http://{self.address}:2379/v3/maintenance/status", data=b"{}")
        with contextlib.suppress(OSError), urllib.request.urlopen(ask, timeout=2) as answer:
            status = json.load(answer)
            return bool(status["header"]["member_id"] == status["leader"])
        return False

    def delete(self, key: str) -> None:
        body = json.dumps({"key": b64encode(key.encode()).decode()}).encode()
        ask = urllib.request.Request(f"http://{self.address}:2379/v3/kv/deleterange", data=body)
        with urllib.request.urlopen(ask, timeout=5) as answer:
            assert json.load(answer).get("deleted") == "1", f"{self} has no {key}"


class Postgresql(Member):
    """PostgreSQL, managed by Patroni. Signals are sent to both."""

    system_user = "postgres"
    stop_seconds = 60.0

    def __init__(self, address: str) -> None:
        super().__init__("postgresql", address, 5432)
        self._program = patroni()
        self._sockets = self._own_folder("sockets")
        data = self._own_folder("data")
        self._programs = max(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda path: int(path.parent.name))
        who = {"username": "postgres", "password": PASSWORD}
        configuration = {
            "scope": "drill",
            "name": address.replace(".", "-"),
            "restapi": {"listen": f"{address}:8008", "connect_address": f"{address}:8008"},
            "etcd3": {"hosts": [f"{node}:2379" for node in NODES]},
            "bootstrap": {"dcs": _patroni_cluster(), "initdb": [{"encoding": "UTF8"}, {"locale": "C"}]},
            "postgresql": {
                "listen": f"{address}:5432",
                "connect_address": f"{address}:5432",
                "data_dir": str(data),
                "bin_dir": str(self._programs),
                "pgpass": str(self._sockets / "passwords"),
                "parameters": {"unix_socket_directories": str(self._sockets)},
                "authentication": {"superuser": who, "replication": who, "rewind": who},
                "pg_hba": [
                    "local all all trust",
                    "host all all 127.0.0.0/8 scram-sha-256",
                    "host replication all 127.0.0.0/8 scram-sha-256",
                ],
            },
        }
        file = self._sockets / "patroni.json"
        file.write_text(json.dumps(configuration))  # Patroni reads YAML, which includes JSON
        if os.geteuid() == 0:
            shutil.chown(file, "postgres", "postgres")
        self._file = file

    def _command(self) -> Sequence[str]:
        return [str(self._program), str(self._file)]

    def _answers(self) -> bool:
        return responds_ok(f"http://{self.address}:8008/health")

    @property
    def is_primary(self) -> bool:
        return responds_ok(f"http://{self.address}:8008/primary")

    @property
    def is_replica(self) -> bool:
        return responds_ok(f"http://{self.address}:8008/replica")

    @property
    def promoted_at(self) -> float:
        """The Unix time of its last promotion, from its log. 0 if there was none."""
        lines = [line for line in self.log_tail(5000).splitlines() if "received promote request" in line]
        return datetime.fromisoformat(lines[-1][:23]).replace(tzinfo=UTC).timestamp() if lines else 0.0

    def change_cluster(self, settings: Mapping[str, object]) -> None:
        """Change settings of Patroni for all members."""
        change = urllib.request.Request(
            f"http://{self.address}:8008/config", data=json.dumps(settings).encode(), method="PATCH"
        )
        with urllib.request.urlopen(change, timeout=10):
            pass

    def run_sql(self, statement: str, database: str = "postgres") -> str:
        how = ["-XqAt", "-v", "ON_ERROR_STOP=1", "-U", "postgres", "-h", str(self._sockets), "-d", database]
        return self._run(self._programs / "psql", *how, "-c", statement, limit_seconds=30)


def _patroni_cluster() -> dict[str, object]:
    production = Production.rendered()
    parameters = production.with_additions("postgresql")
    return {
        **_PATRONI,
        "synchronous_node_count": production.replicas_to_wait_for,
        "postgresql": {"use_pg_rewind": True, "use_slots": True, "parameters": parameters},
    }


class Epmd(Member):
    """Erlang's name server. There can be only one on a machine, so no fault stops it."""

    def __init__(self) -> None:
        super().__init__("epmd", NODES[0], EPMD_PORT)

    def _command(self) -> Sequence[str]:
        return ["epmd", "-port", str(EPMD_PORT), "-address", ",".join(NODES)]


class Rabbitmq(Member):
    system_user = "rabbitmq"
    stop_seconds = 60.0

    def __init__(self, address: str, cookie: str) -> None:
        super().__init__("rabbitmq", address, 5672)
        self._own_folder("home")
        self._own_folder("data")
        self._cookie = cookie
        self.node = _erlang_name(address)
        nodes = "\n".join(
            f"cluster_formation.classic_config.nodes.{number} = {_erlang_name(node)}"
            for number, node in enumerate(NODES, 1)
        )
        common = Production.rendered().with_additions("rabbitmq")
        own = f"listeners.tcp.default = {address}:5672\ndefault_pass = {PASSWORD}\n{nodes}\n"
        settings = own + "".join(f"{name} = {value}\n" for name, value in common.items())
        rabbitmq.write_configuration(self.folder, settings)

    def _command(self) -> Sequence[str]:
        return [str(rabbitmq.PROGRAM)]

    def _environment(self) -> Mapping[str, str]:
        return {
            **rabbitmq.node_environment(self.folder, self.address, self._cookie),
            "ERL_EPMD_PORT": str(EPMD_PORT),
            "RABBITMQ_USE_LONGNAME": "true",
            "RABBITMQ_NODENAME": self.node,
            # Nodes need different ports although their addresses differ, because Erlang does not consider the address.
            "RABBITMQ_DIST_PORT": str(25672 + NODES.index(self.address)),
        }

    def evaluate(self, erlang: str, limit_seconds: float = 15) -> str:
        """Evaluate an Erlang expression in the node."""
        # Each call has its own node name (-h), because simultaneous calls with the same name disconnect each other.
        how = ["-name", self.node, "-c", self._cookie, "-h", f"drill{secrets.token_hex(4)}", "-e"]
        answer = self._run("erl_call", *how, stdin=f"{erlang}.\n", limit_seconds=limit_seconds)
        assert answer.startswith("{ok, "), f"{erlang}: {answer}"
        return answer.removeprefix("{ok, ").removesuffix("}")

    @property
    def running_nodes(self) -> int:
        """The number of running nodes that this node sees, including itself. 0 if it is down or does not answer."""
        count = "case rabbit:is_running() of true -> length(rabbit_mnesia:cluster_nodes(running)); false -> 0 end"
        with contextlib.suppress(AssertionError, subprocess.SubprocessError):
            return int(self.evaluate(count))
        return 0

    def leader_of(self, queue: str) -> str:
        """The address of the node that leads a quorum queue."""
        found = self.evaluate(f"{_lookup(queue)}, {{_, Node}} = amqqueue:get_pid(Q), Node")
        return found.strip("'").partition("@")[2]

    def messages_in(self, queue: str, limit_seconds: float = 15) -> int:
        """The number of messages, including unacknowledged ones."""
        count = f"{_lookup(queue)}, [{{_, N}}] = rabbit_quorum_queue:info(Q, [messages]), N"
        return int(self.evaluate(count, limit_seconds))


def _lookup(queue: str) -> str:
    return f'{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{queue}">>))'


def _erlang_name(address: str) -> str:
    return f"rabbit{NODES.index(address) + 1}@{address}"


class Redis(Member):
    def __init__(self, address: str) -> None:
        super().__init__("redis", address, 6379)
        production = Production.rendered()
        self.restart_seconds = production.redis_start_delay_seconds
        lines = [f"bind {address}", "port 6379", f"dir {self.folder}", f"requirepass {PASSWORD}"]
        lines.append(f"masterauth {PASSWORD}")
        lines += [f"{name} {value}" for name, value in production.with_additions("redis").items()]
        # The master cannot use the source address of a replica's connection: on loopback, that is its own address.
        lines.append(f"replica-announce-ip {address}")
        if address != NODES[0]:
            lines.append(f"replicaof {NODES[0]} 6379")
        self._settings = self.folder / "settings"
        self._settings.write_text("\n".join([*lines, ""]))

    def _command(self) -> Sequence[str]:
        return ["redis-server", str(self._settings)]

    def ask(self, *command: str) -> Any:
        with redis.Redis(self.address, 6379, password=PASSWORD, socket_timeout=5, decode_responses=True) as client:
            return client.execute_command(*command)

    @property
    def replication_role(self) -> str:
        """`master` and its number of replicas, or `slave` and its state. Empty if Redis does not answer."""
        with contextlib.suppress(redis.RedisError):
            match self.ask("ROLE"):
                case ["master", _, replicas]:
                    return f"master {len(replicas)}"
                case ["slave", _, _, state, _]:
                    return f"slave {state}"
        return ""


class Sentinel(Member):
    def __init__(self, address: str) -> None:
        super().__init__("sentinel", address, 26379)
        self._settings = self.folder / "settings"
        production = Production.rendered().unchanged("sentinel")
        self._settings.write_text(
            f"bind {address}\nport 26379\ndir {self.folder}\nsentinel announce-ip {address}\n"
            f"sentinel monitor {MASTER_NAME} {NODES[0]} 6379 2\n"
            f"sentinel auth-pass {MASTER_NAME} {PASSWORD}\n"
            + "".join(f"sentinel {name} {MASTER_NAME} {value}\n" for name, value in production.items())
        )

    def _command(self) -> Sequence[str]:
        return ["redis-sentinel", str(self._settings)]

    def ask(self, command: str, *arguments: str) -> Any:
        """Run a SENTINEL command for the monitored master."""
        with redis.Redis(self.address, 26379, socket_timeout=2, decode_responses=True) as client:
            return client.execute_command("SENTINEL", command, MASTER_NAME, *arguments)

    @property
    def reaches_master(self) -> bool:
        """Whether it is connected to the master, and the master has answered its last ping."""
        with contextlib.suppress(redis.RedisError):
            state = self.ask("MASTER")
            return bool(state["flags"] == "master" and int(state["last-ping-sent"]) == 0)
        return False

    @property
    def is_complete(self) -> bool:
        """Whether it knows both replicas and both other Sentinels."""
        with contextlib.suppress(redis.RedisError):
            state = self.ask("MASTER")
            return int(state["num-slaves"]) == int(state["num-other-sentinels"]) == len(NODES) - 1
        return False


class Service(Member):
    """A shortener or analytics process."""

    must_stop_in_time = True

    def __init__(self, command: str, address: str, settings: Mapping[str, str]) -> None:
        super().__init__(command, address, {"shortener": 8080, "analytics": 8081}[command])
        self.ops_url = f"http://{address}:{self.port + 1010}"
        self.spool = self.folder / "data" / "spool"
        self._settings = settings
        self.program: Sequence[str] = PROGRAM
        self.extra_settings: Mapping[str, str] = {}

    def _command(self) -> Sequence[str]:
        return [sys.executable, "-m", *self.program, self.role]

    def _environment(self) -> Mapping[str, str]:
        python = {"PYTHONPATH": str(Path(__file__).parent.parent)}
        addresses = {"HOST": self.address, "OPS_HOST": self.address, "DATA_DIR": str(self.folder / "data")}
        return {**addresses, **python, **self._settings, **self.extra_settings}

    def _answers(self) -> bool:
        return responds_ok(f"{self.ops_url}/ready")

    def metric(self, name: str, limit_seconds: float = 5) -> float:
        """The sum of a metric's values."""
        return metric(self.ops_url, name, limit_seconds)


class Nginx(Member):
    stop_signal = signal.SIGQUIT  # finishes its requests, as under the Ingress controller

    def __init__(self, address: str) -> None:
        super().__init__("nginx", address, 8080)
        servers = _ingress_directives()
        for port in (8080, 8081):
            upstreams = " ".join(f"server {node}:{port} max_fails=1 fail_timeout=2s;" for node in NODES)
            servers += f"  upstream port{port} {{ {upstreams} keepalive 32; }}\n"
            servers += f"  server {{ listen {address}:{port}; location / {{ proxy_pass http://port{port}; }} }}\n"
        (self.folder / "nginx.conf").write_text(f"{_NGINX}{servers}}}\n")
        self.folder.chmod(0o711)

    def _command(self) -> Sequence[str]:
        return ["/usr/sbin/nginx", "-p", str(self.folder), "-c", "nginx.conf", "-e", "stderr"]


def _ingress_directives() -> str:
    """Return the annotations of the Ingress as nginx directives. Their timeouts are in seconds, without a unit."""
    lines = ""
    for name, value in Production.rendered().unchanged("ingress").items():
        directive = {"proxy-body-size": "client_max_body_size"}.get(name, name.replace("-", "_"))
        lines += f"  {directive} {f'{value}s' if name.endswith('-timeout') else value};\n"
    return lines


def service_settings() -> dict[str, str]:
    """The settings of both services on every node."""
    return {
        **Production.rendered().unchanged("service"),
        "LINKS_URL": f"postgresql://app@{','.join(f'{node}:5432' for node in NODES)}/links",
        "LINKS_READ_URL": f"postgresql://app@{','.join(f'{node}:5432' for node in NODES)}/links",
        "LINKS_PASSWORD": PASSWORD,
        "EVENTS_URL": f"amqp://app@{','.join(f'{node}:5672' for node in NODES)}/%2F",
        "EVENTS_PASSWORD": PASSWORD,
        "STATS_URL": f"redis+sentinel://{','.join(f'{node}:26379' for node in NODES)}/{MASTER_NAME}/0",
        "STATS_PASSWORD": PASSWORD,
        "VISITOR_SECRET": PASSWORD,
        "ADMIN_TOKEN": API_KEY,
        "TRUSTED_PROXIES": "127.0.0.0/8",
    }


def patroni() -> Path:
    """The Patroni program, installed once for the machine.

    It uses the system's Python, because user `postgres` must be able to read it.
    """
    for program, package in (
        ("etcd", "etcd-server"),
        ("redis-sentinel", "redis-sentinel"),
        ("erl_call", "rabbitmq-server"),
        ("/usr/sbin/nginx", "nginx-light"),
        ("/usr/lib/postgresql", "postgresql"),
    ):
        if not (Path(program).exists() or shutil.which(program)):
            raise ServerMissing(package)
    folder = Path(f"/var/tmp/urlshortener-drill-{os.geteuid()}")
    folder.mkdir(mode=0o755, exist_ok=True)
    assert folder.stat().st_uid == os.geteuid(), f"{folder} belongs to another user"
    environment = folder / f"patroni-{PATRONI}"
    done = environment / "done"
    if not done.exists():
        print(f"installing Patroni {PATRONI} in {environment}", flush=True)
        shutil.rmtree(environment, ignore_errors=True)
        subprocess.run(["/usr/bin/python3", "-m", "venv", environment], check=True, timeout=120)
        package = f"patroni[etcd3,psycopg3]=={PATRONI}"
        pip = [str(environment / "bin" / "pip"), "install", "--quiet", "--disable-pip-version-check"]
        subprocess.run([*pip, package, "psycopg[binary]"], check=True, timeout=300)
        done.touch()
    return environment / "bin" / "patroni"


def metric(ops_url: str, name: str, limit_seconds: float = 5) -> float:
    """The sum of a metric's values."""
    with urllib.request.urlopen(f"{ops_url}/metrics", timeout=limit_seconds) as answer:
        lines = answer.read().decode().splitlines()
    found = [float(line.rpartition(" ")[2]) for line in lines if line.startswith((f"{name} ", f"{name}{{"))]
    assert found, f"{ops_url} has no metric {name}"
    return sum(found)


def responds_ok(url: str) -> bool:
    try:
        with urllib.request.urlopen(url, timeout=2) as answer:
            return bool(answer.status == 200)
    except OSError:
        return False


def wait_for(condition: Callable[[], object], what: str, within_seconds: float, every_seconds: float = 0.2) -> None:
    """Wait until the condition is true. Errors count as false, because a server may be down."""
    end = time.monotonic() + within_seconds
    while True:
        with contextlib.suppress(AssertionError, OSError, redis.RedisError, subprocess.SubprocessError, ValueError):
            if condition():
                return
        assert time.monotonic() < end, f"{what}: not within {within_seconds:.0f} s"
        time.sleep(every_seconds)
