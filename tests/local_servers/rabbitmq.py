"""A RabbitMQ node that tests can kill, pause and inspect."""

import contextlib
import functools
import itertools
import json
import secrets
import shutil
import socket
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from tests.local_servers.ports import free_port
from tests.local_servers.server import Server, ServerMissing
from tests.local_servers.waiting import wait_until

PROGRAM = Path("/usr/lib/rabbitmq/bin/rabbitmq-server")  # the one on PATH is a wrapper that switches to another user

# Use one scheduler thread and no busy waiting, because the node shares two cores with the tested services.
_QUIET_VM = "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"

# Erlang tries about 90 folders in turn for each of the roughly 1,000 modules that a node loads. Most modules belong to
# these libraries, and a node starts faster if they are tried first.
_MAIN_LIBRARIES = ("kernel", "stdlib", "ssl", "rabbit_common", "inets", "compiler", "ra", "xmerl", "mnesia")


def write_configuration(folder: Path, settings: str) -> None:
    """Write the files of a node without plugins. `settings` is the content of rabbitmq.conf."""
    (folder / "rabbitmq.conf").write_text(settings)
    (folder / "enabled_plugins").write_text("[].\n")
    (folder / "environment.conf").touch()
    # RabbitMQ moves all available plugins to the front of the search path, even disabled ones. So this folder
    # contains only RabbitMQ itself.
    (folder / "plugins").mkdir()
    for library in _libraries("rabbit"):
        (folder / "plugins" / library.name).symlink_to(library)


def node_environment(folder: Path, address: str, cookie: str) -> dict[str, str]:
    """Return the environment of a node, except for its name and ports. It writes to `home` and `data` in its folder."""
    data = folder / "data"
    search_first = " ".join(f"-pa {library}/ebin" for library in _libraries(*_MAIN_LIBRARIES))
    connections = f"-kernel inet_dist_use_interface {{{address.replace('.', ',')}}} -setcookie {cookie}"
    return {
        "HOME": str(folder / "home"),
        "RABBITMQ_MNESIA_BASE": str(data),
        "RABBITMQ_LOG_BASE": str(data),
        "RABBITMQ_PID_FILE": str(data / "pid"),
        "RABBITMQ_CONFIG_FILE": str(folder / "rabbitmq.conf"),
        "RABBITMQ_CONF_ENV_FILE": str(folder / "environment.conf"),
        "RABBITMQ_PLUGINS_DIR": str(folder / "plugins"),
        "RABBITMQ_ENABLED_PLUGINS_FILE": str(folder / "enabled_plugins"),
        "RABBITMQ_GENERATED_CONFIG_DIR": str(data / "config"),
        "RABBITMQ_FEATURE_FLAGS_FILE": str(data / "feature_flags"),
        "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": f"{_QUIET_VM} {search_first} {connections}",
    }


@functools.cache
def _libraries(*names: str) -> list[Path]:
    """Return the folders of these Erlang libraries, which are named NAME-VERSION."""
    places = (PROGRAM.resolve().parents[1] / "plugins", Path("/usr/lib/erlang/lib"))
    return [folder for name in names for place in places for folder in place.glob(f"{name}-*")]


class Rabbitmq(Server):
    """A RabbitMQ node with its own name server (epmd), its own cookie, and a user with all permissions.

    Commands are sent with `erl_call`, which takes milliseconds; rabbitmqctl takes seconds.
    """

    system_user = "rabbitmq"
    start_seconds = 60.0
    user = "app"

    def __init__(self, name: str = "rabbitmq") -> None:
        if not PROGRAM.exists() or not shutil.which("erl_call"):
            raise ServerMissing("rabbitmq-server")
        super().__init__(name)
        self.port = free_port()
        self.password = secrets.token_hex(8)
        self.node = f"{self.folder.name}@localhost"
        self._names_port, self._nodes_port = free_port(), free_port()
        self._cookie = secrets.token_hex(16)
        self._own_folder("home")
        self._own_folder("data")
        self._numbers = itertools.count(1)
        write_configuration(self.folder, self._settings())

    def _settings(self) -> str:
        return f"""
listeners.tcp.default = {self.host}:{self.port}
default_user = {self.user}
default_pass = {self.password}
loopback_users = none
log.console = true
log.console.level = info
log.file = false
vm_memory_high_watermark.absolute = 512MiB
disk_free_limit.absolute = 50MB
raft.wal_max_size_bytes = 67108864
"""

    def _command(self) -> Sequence[str]:
        return [str(PROGRAM)]

    def _environment(self) -> Mapping[str, str]:
        return {
            **node_environment(self.folder, self.host, self._cookie),
            "ERL_EPMD_PORT": str(self._names_port),
            "ERL_EPMD_ADDRESS": self.host,
            "RABBITMQ_NODENAME": self.node,
            "RABBITMQ_DIST_PORT": str(self._nodes_port),
        }

    def _answers(self) -> bool:
        # The port opens last at startup, after every queue has been recovered.
        with contextlib.suppress(OSError), socket.create_connection((self.host, self.port), timeout=1) as connection:
            connection.settimeout(2)
            connection.sendall(b"AMQP\x00\x00\x09\x01")
            return bool(connection.recv(1))
        return False

    def kill(self) -> None:
        """Send SIGKILL to all of its processes.

        First, make the node write its list of queues to disk. It would do this only every few seconds, and a queue that
        is not in the list cannot be opened after the restart. In a cluster, other nodes would still have the list.
        Confirmed messages are always on disk.
        """
        if self.is_running and not self.is_paused:
            self.evaluate("[ok = dets:sync(Table) || Table <- dets:all()]")
        super().kill()

    def evaluate(self, erlang: str) -> str:
        """Evaluate an Erlang expression in the node, and return the result as text."""
        answer = self._run("erl_call", "-sname", self.node, "-c", self._cookie, "-e", stdin=f"{erlang}.\n")
        assert answer.startswith("{ok, "), f"{erlang}: {answer}"
        return answer.removeprefix("{ok, ").removesuffix("}")

    def fresh_vhost(self) -> str:
        """Create an empty virtual host in which `app` has all permissions, and return its name."""
        name = f"test-{next(self._numbers)}-{secrets.token_hex(3)}"
        by = '<<"tests">>'
        self.evaluate(
            f"ok = rabbit_vhost:add({_binary(name)}, {by}), "
            f"rabbit_auth_backend_internal:set_permissions({_binary(self.user)}, {_binary(name)}, "
            f'<<".*">>, <<".*">>, <<".*">>, {by})'
        )
        return name

    def queue_depth(self, vhost: str, queue: str) -> int:
        """Return the number of messages that are ready, without those that were delivered but not acknowledged."""
        found = self.evaluate(
            f"{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r({_binary(vhost)}, queue, {_binary(queue)})), "
            "{ok, Depth, _} = rabbit_amqqueue:stat(Q), Depth"
        )
        return int(found)

    def messages_in(self, vhost: str, queue: str) -> int:
        """Return the number of messages, including unacknowledged ones. The number can be five seconds old."""
        found = self.evaluate(
            f"{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r({_binary(vhost)}, queue, {_binary(queue)})), "
            "proplists:get_value(messages, rabbit_amqqueue:info(Q, [messages]))"
        )
        return int(found)

    def wait_for_queue_depth(self, vhost: str, queue: str, depth: int, within_seconds: float = 10) -> None:
        wait_until(
            lambda: self.queue_depth(vhost, queue) == depth, f"{queue} holds {depth} messages", within_seconds, 0.05
        )

    def declared(self, vhost: str) -> dict[str, list[dict[str, Any]]]:
        """Return the same as `rabbitmqctl list_exchanges`, `list_queues` and `list_bindings` for a virtual host."""
        text = self.evaluate(
            "Plain = fun({resource, _, _, Name}) -> Name; "
            "(Table) when is_list(Table) -> maps:from_list([{Key, Value} || {Key, _, Value} <- Table]); "
            "(Value) -> Value end, "
            "All = fun(Kind, Items) -> [maps:from_list([{Key, Plain(Value)} || {Key, Value} <- Info]) "
            f"|| Info <- Kind:info_all({_binary(vhost)}, Items)] end, "
            "binary_to_list(rabbit_json:encode(#{"
            "exchanges => All(rabbit_exchange, [name, type, durable, auto_delete, internal, arguments]), "
            "queues => All(rabbit_amqqueue, [name, durable, auto_delete, arguments]), "
            "bindings => All(rabbit_binding, [source_name, destination_name, destination_kind, routing_key, arguments])"
            "}))"
        )
        declared: dict[str, list[dict[str, Any]]] = json.loads(text.strip(chr(34)))
        return {kind: sorted(each, key=str) for kind, each in declared.items()}

    def raise_memory_alarm(self) -> None:
        """Make the broker stop accepting messages and notify publishers that they are blocked."""
        self.evaluate("vm_memory_monitor:set_vm_memory_high_watermark(0.0)")

    def clear_memory_alarm(self) -> None:
        self.evaluate("vm_memory_monitor:set_vm_memory_high_watermark({absolute, 536870912})")

    def connections(self, vhost: str) -> dict[str, int]:
        """Return the heartbeat interval in seconds of each connection, by connection name."""
        text = self.evaluate(
            "binary_to_list(rabbit_json:encode(maps:from_list([{Name, Seconds} || "
            "[{vhost, V}, {timeout, Seconds}, {client_properties, Properties}] <- "
            "rabbit_networking:connection_info_all([vhost, timeout, client_properties]), "
            f'V =:= {_binary(vhost)}, {{<<"connection_name">>, _, Name}} <- Properties])))'
        )
        named: dict[str, int] = json.loads(text.strip(chr(34)))
        return named

    def blocked_connections(self, vhost: str) -> int:
        """Return the number of connections that the broker has blocked."""
        found = self.evaluate(
            "length([I || I <- rabbit_networking:connection_info_all([vhost, state]), "
            f"I =:= [{{vhost, {_binary(vhost)}}}, {{state, blocked}}]])"
        )
        return int(found)

    def close_connections(self) -> None:
        """Close every client's connection from the broker's side, as an operator can."""
        self.evaluate(
            '[rabbit_networking:close_connection(C, "by a test") || C <- rabbit_networking:connections()], ok'
        )


def _binary(text: str) -> str:
    return f"<<{json.dumps(text)}>>"
