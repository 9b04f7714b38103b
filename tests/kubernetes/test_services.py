"""Deployments of shortener-service and analytics-service: settings, probes, rollouts and shutdown."""

import re
from pathlib import Path

import pytest

from tests.kubernetes.manifests import Manifests, Object, pod_of, quantity
from urlshortener.database.postgresql import MAX_CONNECTIONS
from urlshortener.settings import TABLE, Settings

_SECRETS = {"shortener-service": {"ADMIN_TOKEN", "VISITOR_SECRET"}, "analytics-service": {"ADMIN_TOKEN"}}

# Connections of the operator and its exporter, and the three that PostgreSQL reserves for superusers.
OTHER_CONNECTIONS = 6


@pytest.fixture
def pod(manifests: Manifests, service: str) -> Object:
    return pod_of(manifests.deployment(service))


@pytest.fixture
def settings(manifests: Manifests, service: str) -> Settings:
    """The settings, read by the same code as in the service. An invalid value fails all tests that use them."""
    return manifests.settings(service)


def test_every_environment_variable_is_a_setting(manifests: Manifests, service: str, pod: Object) -> None:
    own = {each["name"] for container in pod["containers"] for each in container["env"]}
    expanded = set(re.findall(r"\$\((\w+)\)", str(pod["containers"])))
    assert expanded <= own
    assert (own | set(manifests.variables(service))) - expanded <= {setting.name for setting in TABLE}


def test_secrets_come_from_kubernetes_secrets(service: str, pod: Object) -> None:
    from_secrets = {each["name"] for each in pod["containers"][0]["env"] if "valueFrom" in each}
    assert {*_SECRETS[service], "LINKS_PASSWORD", "EVENTS_PASSWORD"} <= from_secrets


def test_ports_of_the_container_listen_on_all_addresses(pod: Object, settings: Settings) -> None:
    """The Ingress controller, the kubelet and Prometheus connect from outside the pod."""
    hosts = {"http": settings.host, "ops": settings.ops_host}
    assert {hosts[port["name"]] for port in pod["containers"][0]["ports"]} == {"0.0.0.0"}


def test_the_ingress_provides_visitor_addresses_and_the_host_of_short_urls(
    manifests: Manifests, settings: Settings
) -> None:
    assert settings.trusted_proxies, "every visitor would have the address of the Ingress controller"
    assert settings.public_url == f"https://{manifests.ingress['spec']['rules'][0]['host']}"


def test_every_backend_in_the_settings_exists(manifests: Manifests, settings: Settings) -> None:
    database, cache = manifests.postgresql["metadata"]["name"], manifests.redis["metadata"]["name"]
    known = {(f"{database}-{role}", 5432) for role in ("rw", "ro", "r")}
    known |= {(each["metadata"]["name"], 5432) for each in manifests.of_kind("Pooler")}
    known |= {(manifests.rabbitmq["metadata"]["name"], 5672), (f"rfs-{cache}", 26379), (f"rfr-{cache}", 6379)}
    urls = (settings.links_url, settings.links_read_url, settings.events_url, settings.stats_url)
    assert {host for url in urls if url for host in url.hosts} <= known
    collector = re.fullmatch(r"http://([\w-]+):(\d+)", settings.otel_exporter_otlp_endpoint)
    assert collector
    assert int(collector[2]) in {port["port"] for port in manifests.get("Service", collector[1])["spec"]["ports"]}


def test_links_are_written_on_the_primary_and_read_from_a_standby(manifests: Manifests, settings: Settings) -> None:
    """Migrations, writes and LISTEN do not work through the pooler, because they need a session of their own."""
    database = manifests.postgresql
    assert settings.links_url.hosts == ((f"{database['metadata']['name']}-rw", 5432),)
    owner = database["spec"]["bootstrap"]["initdb"]
    for url in filter(None, (settings.links_url, settings.links_read_url)):
        assert (url.user, url.path) == (owner["owner"], owner["database"])
    if database["spec"]["instances"] > 1:
        readers = {
            f"{database['metadata']['name']}-ro",
            *(each["metadata"]["name"] for each in manifests.of_kind("Pooler")),
        }
        assert settings.links_read_url
        assert settings.links_read_url.hosts[0][0] in readers


def test_services_find_redis_through_sentinel_if_it_has_replicas(manifests: Manifests, service: str) -> None:
    url, redis = manifests.settings(service).stats_url, manifests.redis
    if redis["spec"]["redis"]["replicas"] > 1:
        assert (url.scheme, url.path) == ("redis+sentinel", "mymaster/0")
    else:
        assert (url.scheme, url.hosts[0][0]) == ("redis", f"rfr-{redis['metadata']['name']}")


def test_migrations_run_before_the_service_with_its_image_and_database(pod: Object) -> None:
    migration, container = pod["initContainers"][0], pod["containers"][0]
    assert migration["args"] == ["migrate"]
    assert (migration["image"], migration["envFrom"]) == (container["image"], container["envFrom"])
    assert "LINKS_PASSWORD" in {each["name"] for each in migration["env"]}


def test_probes_use_the_ops_port_and_no_kubernetes_service_exposes_it(
    manifests: Manifests, service: str, pod: Object, settings: Settings
) -> None:
    container = pod["containers"][0]
    ops_port = settings.shortener_ops_port if service == "shortener-service" else settings.analytics_ops_port
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    for probe, path in (("startupProbe", "/health"), ("livenessProbe", "/health"), ("readinessProbe", "/ready")):
        check = container[probe]["httpGet"]
        assert (check["path"], ports[check["port"]]) == (path, ops_port)
    exposed = {port["port"] for each in manifests.of_kind("Service") for port in each["spec"].get("ports", [])}
    assert ops_port not in exposed


def test_an_unready_pod_gets_no_traffic_after_5_s_and_is_not_killed_before_20_s(pod: Object) -> None:
    ready, alive = pod["containers"][0]["readinessProbe"], pod["containers"][0]["livenessProbe"]
    assert ready["periodSeconds"] * ready["failureThreshold"] <= 5
    assert alive["periodSeconds"] * alive["failureThreshold"] >= 20


def test_a_pod_has_time_to_drain_before_it_is_killed(pod: Object, settings: Settings) -> None:
    pause = pod["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"]
    needed = pause + settings.drain_delay.total_seconds() + settings.stop_timeout.total_seconds()
    assert needed < pod["terminationGracePeriodSeconds"]


def test_a_rollout_starts_a_new_pod_before_it_stops_an_old_one(manifests: Manifests, service: str) -> None:
    assert manifests.deployment(service)["spec"]["strategy"]["rollingUpdate"]["maxUnavailable"] == 0


def test_services_with_several_pods_have_a_disruption_budget(manifests: Manifests, service: str) -> None:
    assert manifests.replicas(service)[0] == 1 or manifests.has("PodDisruptionBudget", service)


def test_kubernetes_adds_no_environment_variables_for_services(pod: Object) -> None:
    assert pod["enableServiceLinks"] is False


def test_the_spool_fits_into_its_volume(production: Manifests) -> None:
    """If the volume exceeds its size limit, Kubernetes evicts the pod, and the events in the spool are lost."""
    pod, settings = pod_of(production.deployment("shortener-service")), production.settings("shortener-service")
    container = pod["containers"][0]
    [name] = [each["name"] for each in container["volumeMounts"] if each["mountPath"] == str(settings.spool_dir)]
    [volume] = [each["emptyDir"] for each in pod["volumes"] if each["name"] == name]
    assert quantity(volume["sizeLimit"]) >= 1.25 * settings.spool_max_bytes
    assert quantity(container["resources"]["requests"]["ephemeral-storage"]) >= quantity(volume["sizeLimit"])


def test_the_link_cache_uses_at_most_half_of_the_memory(pod: Object, settings: Settings) -> None:
    assert settings.cache_max_bytes <= quantity(pod["containers"][0]["resources"]["limits"]["memory"]) / 2


def test_the_database_accepts_the_connections_of_all_pods_during_a_rollout(manifests: Manifests) -> None:
    """This must be true even if all pods are connected to the same instance."""
    needed = OTHER_CONNECTIONS
    for service in ("shortener-service", "analytics-service"):
        surge = manifests.deployment(service)["spec"]["strategy"]["rollingUpdate"]["maxSurge"]
        needed += (manifests.replicas(service)[1] + surge) * MAX_CONNECTIONS
    assert needed <= int(manifests.postgresql["spec"]["postgresql"]["parameters"]["max_connections"])


def test_the_documentation_has_the_number_of_connections() -> None:
    assert f"at most {MAX_CONNECTIONS} connections" in (Path(__file__).parents[2] / "docs" / "sizing.md").read_text()
