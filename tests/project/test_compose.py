"""Both compose files, the script that creates their .env, and the configuration of Sentinel."""

import re
import shutil
import subprocess
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml  # type: ignore[import-untyped]

from tests.conftest import installed
from tests.kubernetes.manifests import ROOT, Manifests
from tests.local_servers.ports import free_port
from tests.local_servers.redis import Redis
from tests.local_servers.server import Server, ServerMissing
from urlshortener.settings import TABLE, Settings

_SMALL = ROOT / "compose.yaml"
_FILE = ROOT / "compose.cluster.yaml"
_OUR_SERVICES = ("shortener", "analytics", "migrate")
_SECRETS = {"ADMIN_TOKEN", "VISITOR_SECRET", "PASSWORD", "GRAFANA_PASSWORD"}
_PORTS = {"HTTP_PORT": "8080", "GRAFANA_PORT": "3000", "JAEGER_PORT": "16686", "RABBITMQ_PORT": "15672"}
_ADDRESSES = {**_PORTS, "PUBLIC_URL": "http://127.0.0.1:${HTTP_PORT}"}

# --- make env


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A folder with the script that creates .env."""
    (tmp_path / "scripts").mkdir()
    shutil.copy(ROOT / "scripts" / "create-env", tmp_path / "scripts")
    return tmp_path


def _create_env(folder: Path) -> dict[str, str]:
    subprocess.run([folder / "scripts" / "create-env"], capture_output=True, check=True, timeout=60)
    lines = (folder / ".env").read_text().splitlines()
    return dict(line.split("=", 1) for line in lines if "=" in line)


def test_secrets_are_random_and_only_their_owner_can_read_them(folder: Path) -> None:
    created = _create_env(folder)
    secrets = {name: value for name, value in created.items() if name not in _ADDRESSES}
    assert set(secrets) == _SECRETS
    assert created == secrets | _ADDRESSES
    assert re.fullmatch(r"us_[A-Za-z0-9]{37}", secrets["ADMIN_TOKEN"])
    assert (folder / ".env").stat().st_mode & 0o777 == 0o600
    (folder / ".env").unlink()
    others = _create_env(folder)
    assert not [name for name in secrets if secrets[name] == others[name]]


@pytest.mark.parametrize("end", ["", "\n"])
def test_existing_values_are_kept(folder: Path, end: str) -> None:
    (folder / ".env").write_text(
        f"COMPOSE_PROJECT_NAME=mine\nHTTP_PORT=80\nPASSWORD=\nADMIN_TOKEN='chosen by somebody'{end}"
    )
    (folder / ".env").chmod(0o644)
    secrets = _create_env(folder)
    assert (secrets["COMPOSE_PROJECT_NAME"], secrets["HTTP_PORT"]) == ("mine", "80")
    assert secrets["ADMIN_TOKEN"] == "'chosen by somebody'"
    assert len(secrets["PASSWORD"]) == 40
    assert (folder / ".env").stat().st_mode & 0o777 == 0o600
    assert _create_env(folder) == secrets


def test_git_ignores_the_secrets() -> None:
    assert ".env" in (ROOT / ".gitignore").read_text().splitlines()


# --- compose.yaml


def test_the_small_system_is_one_service_with_one_volume_and_optional_https() -> None:
    # Without .env, each variable has its default.
    text = re.sub(r"\$\{HTTP_PORT:-(\d+)\}", r"\1", _SMALL.read_text())
    services = yaml.safe_load(re.sub(r"\$\{PUBLIC_URL:-([^}]*)\}", r"\1", text))["services"]
    (name,) = [name for name, service in services.items() if "profiles" not in service]
    service = services[name]
    assert service["ports"] == [f"127.0.0.1:{_PORTS['HTTP_PORT']}:8080"]
    assert service["volumes"] == [f"data:{_image_data_dir()}"]
    assert Settings.read(service["environment"]).public_url == "http://127.0.0.1:8080"
    _check_privileges(service)
    assert f"--to={name}:8080" in services["caddy"]["command"]


@pytest.mark.parametrize("port", [8081, 9090])
def test_the_service_listens_on_the_published_port_so_that_public_url_works_in_the_container(port: int) -> None:
    services = yaml.safe_load(re.sub(r"\$\{HTTP_PORT:-\d+\}", str(port), _SMALL.read_text()))["services"]
    settings = Settings.read(services["urlshortener"]["environment"] | {"PUBLIC_URL": ""})
    assert settings.shortener_port == port
    assert port not in (settings.analytics_port, settings.shortener_ops_port, settings.analytics_ops_port)
    assert services["urlshortener"]["ports"] == [f"127.0.0.1:{port}:{port}"]
    assert f"--to=urlshortener:{port}" in services["caddy"]["command"]


def _image_data_dir() -> str:
    (found,) = re.findall(r"DATA_DIR=(\S+)", (ROOT / "docker" / "Dockerfile").read_text())
    return str(found)


# --- compose.cluster.yaml


@pytest.fixture(scope="module")
def services() -> dict[str, Any]:
    """The services, with a value for each variable that compose.cluster.yaml requires."""
    values = {**_PORTS, "PUBLIC_URL": "http://127.0.0.1:8080"}
    text = re.sub(r"\$\{(\w+):\?[^}]*\}", lambda match: values.get(match[1], f"value-of-{match[1]}"), _FILE.read_text())
    return dict(yaml.safe_load(text)["services"])


def test_compose_requires_every_variable_and_refers_to_make_env_if_one_is_missing() -> None:
    variables = re.findall(r"\$\{(\w+)([^}]*)\}", _FILE.read_text())
    assert {name for name, _ in variables} == _SECRETS | set(_ADDRESSES)
    assert {error for _, error in variables} == {":?run make env first"}


def test_images_have_the_same_versions_as_in_kubernetes(services: dict[str, Any]) -> None:
    cluster = {image.rpartition(":")[0]: image.rpartition(":")[2] for image in Manifests.rendered("prod").images()}
    version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    for name, service in services.items():
        image, _, tag = service["image"].rpartition(":")
        assert re.match(r"v?\d+\.\d+", tag), name
        assert cluster.get(image, tag) == tag, name
    assert {services[name]["image"] for name in _OUR_SERVICES} == {f"url-shortener:{version}"}
    assert services["jaeger"]["image"].rpartition(":")[2] == cluster["jaegertracing/jaeger-collector"]
    postgresql = cluster["ghcr.io/cloudnative-pg/postgresql"].partition("-")[0]
    assert services["postgresql"]["image"].startswith(f"postgres:{postgresql}-")


@pytest.mark.parametrize("name", _OUR_SERVICES)
def test_our_services_have_valid_settings_and_use_hosts_that_exist(services: dict[str, Any], name: str) -> None:
    environment = services[name]["environment"]
    assert set(environment) <= {setting.name for setting in TABLE}
    settings = Settings.read(environment)
    for url in (settings.links_url, settings.events_url, settings.stats_url):
        assert {host for host, _ in url.hosts} <= set(services)
    assert settings.otel_exporter_otlp_endpoint.removeprefix("http://").partition(":")[0] in services


@pytest.mark.parametrize("name", _OUR_SERVICES)
def test_our_services_run_without_privileges(services: dict[str, Any], name: str) -> None:
    _check_privileges(services[name])


def _check_privileges(service: dict[str, Any]) -> None:
    assert service["read_only"] is True
    assert service["cap_drop"] == ["ALL"]
    assert service["user"] == "10001:10001"
    assert "no-new-privileges:true" in service["security_opt"]


def test_conditions_in_depends_on_can_be_met(services: dict[str, Any]) -> None:
    for name, service in services.items():
        for dependency, condition in service.get("depends_on", {}).items():
            match condition["condition"]:
                case "service_healthy":
                    in_image = dependency in ("shortener", "analytics")
                    assert in_image or "test" in services[dependency]["healthcheck"], f"{name} → {dependency}"
                case "service_completed_successfully":
                    assert services[dependency]["restart"] == "on-failure", f"{name} → {dependency}"
                case other:
                    raise AssertionError(f"{name} → {dependency}: {other}")


def test_services_start_after_the_backends_that_they_use(services: dict[str, Any]) -> None:
    def dependencies(name: str) -> Iterator[str]:
        for dependency in services[name].get("depends_on", {}):
            yield dependency
            yield from dependencies(dependency)

    assert {"postgresql", "rabbitmq", "migrate"} <= set(dependencies("shortener"))
    assert {"postgresql", "rabbitmq", "migrate", "sentinel", "redis-1", "redis-2"} <= set(dependencies("analytics"))
    assert {"shortener", "analytics"} <= set(dependencies("nginx"))


def test_only_other_services_publish_ports_and_only_on_loopback_addresses(services: dict[str, Any]) -> None:
    published = {name: each["ports"] for name, each in services.items() if "ports" in each}
    assert "nginx" in published
    assert not set(published) & set(_OUR_SERVICES)
    assert all(str(port).startswith("127.0.0.1:") for ports in published.values() for port in ports)


def test_grafana_requires_a_password(services: dict[str, Any]) -> None:
    environment = services["grafana"]["environment"]
    assert environment["GF_SECURITY_ADMIN_PASSWORD"]
    assert not [name for name in environment if name.startswith("GF_AUTH_")]


def test_mounted_files_and_volumes_exist(services: dict[str, Any]) -> None:
    sources = {volume.split(":")[0] for each in services.values() for volume in each.get("volumes", [])}
    files = {source for source in sources if source.startswith("./")}
    assert files
    assert [file for file in files if not (ROOT / file).exists()] == []
    assert sources - files == set(yaml.safe_load(_FILE.read_text())["volumes"])


# --- docker/sentinel.conf


def test_sentinel_finds_the_master_by_host_name(own_redis: Redis) -> None:
    """The IP address of a container can change when it restarts."""
    text = (ROOT / "docker" / "sentinel.conf").read_text()
    with installed(), _Sentinel(text, own_redis) as sentinel:
        sentinel.start()
        assert sentinel.ask("get-master-addr-by-name", "mymaster") == ["localhost", str(own_redis.port)]
        assert sentinel.ask("ckquorum", "mymaster")[0].startswith("OK 1 usable Sentinels")


class _Sentinel(Server):
    def __init__(self, text: str, master: Redis) -> None:
        if not shutil.which("redis-sentinel"):
            raise ServerMissing("redis-sentinel")
        super().__init__("compose-sentinel")
        self.port = free_port()
        self._file = self.folder / "sentinel.conf"
        self._file.write_text(
            text.replace("PASSWORD", master.password)
            .replace("redis-1 6379", f"localhost {master.port}")
            .replace("port 26379", f"bind 127.0.0.1\nport {self.port}")
            .replace("dir /data", f"dir {self.folder}")
        )

    def _command(self) -> list[str]:
        return ["redis-sentinel", str(self._file)]

    def _answers(self) -> bool:
        try:
            return bool(self.ask("ckquorum", "mymaster"))
        except AssertionError:
            return False

    def ask(self, *command: str) -> list[str]:
        return self._run("redis-cli", "-p", str(self.port), "sentinel", *command).splitlines()
