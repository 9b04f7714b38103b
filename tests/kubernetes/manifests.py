"""Renders the Kubernetes manifests with kustomize, and finds objects in them."""

import copy
import functools
import math
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]

from tests.conftest import installed
from tests.local_servers.server import ServerMissing
from urlshortener.settings import Settings

OPERATORS = {
    "Longhorn": "longhorn-system",
    "CloudNativePG": "cnpg-system",
    "Redis operator": "redis-operator",
    "RabbitMQ cluster operator": "rabbitmq-system",
    "SealedSecrets": "kube-system",
    "Jaeger operator": "observability",
}

Object = dict[str, Any]

ROOT = Path(__file__).parents[2]
ENVIRONMENTS = ("dev", "staging", "prod")
COMPONENTS = tuple(sorted(path.parent.name for path in (ROOT / "k8s" / "components").glob("*/kustomization.yaml")))

_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # the C version is ten times as fast


@functools.cache
def _renderer() -> tuple[str, ...]:
    """The command that renders a folder. `scripts/setup servers` builds kustomize if it is missing."""
    if found := shutil.which("kustomize", path=f"{sys.prefix}/bin:{os.environ['PATH']}"):
        return found, "build"
    if shutil.which("kubectl"):
        version = subprocess.run(["kubectl", "version", "--client"], capture_output=True, text=True, check=False).stdout
        if re.search(r"^Kustomize Version: v[5-9]", version, re.M):
            return "kubectl", "kustomize"
    raise ServerMissing("golang-go")


def render(folder: Path) -> str:
    """Render an overlay. Warnings are errors, because deprecated features will be removed."""
    with installed():
        command = [*_renderer(), str(folder)]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert done.returncode == 0 and not done.stderr.strip(), f"{folder} does not render: {done.stderr.strip()}"
    return done.stdout


@functools.cache
def _objects(environment: str, components: tuple[str, ...]) -> list[Object]:
    if not components:
        return documents(render(ROOT / "k8s" / "overlays" / environment))
    with tempfile.TemporaryDirectory() as name:
        overlay = shutil.copytree(ROOT / "k8s", Path(name) / "k8s") / "overlays" / environment
        with (overlay / "kustomization.yaml").open("a") as kustomization:
            kustomization.write("\ncomponents:\n" + "".join(f"  - ../../components/{each}\n" for each in components))
        return documents(render(overlay))


def documents(text: str) -> list[Any]:
    return [each for each in yaml.load_all(text, Loader=_LOADER) if each]


class Manifests:
    """The rendered objects of one environment. All tests share them, so a test must only change those of a `copy`."""

    def __init__(self, environment: str, objects: Sequence[Object]) -> None:
        self.environment = environment
        self.objects = list(objects)

    @classmethod
    def rendered(cls, environment: str, *components: str) -> "Manifests":
        """Render the overlay of an environment, with these optional components."""
        return cls(environment, _objects(environment, components))

    def copy(self) -> "Manifests":
        return Manifests(self.environment, copy.deepcopy(self.objects))

    def of_kind(self, kind: str) -> list[Object]:
        return [each for each in self.objects if each["kind"] == kind]

    def has(self, kind: str, name: str) -> bool:
        return any(each["metadata"]["name"] == name for each in self.of_kind(kind))

    def get(self, kind: str, name: str) -> Object:
        for each in self.of_kind(kind):
            if each["metadata"]["name"] == name:
                return each
        raise AssertionError(f"{self.environment} has no {kind} {name}")

    @property
    def postgresql(self) -> Object:
        return self.get("Cluster", "url-shortener-db")

    @property
    def rabbitmq(self) -> Object:
        return self.get("RabbitmqCluster", "url-shortener-rabbitmq")

    @property
    def redis(self) -> Object:
        return self.get("RedisFailover", "url-shortener-redis")

    @property
    def jaeger(self) -> Object:
        return self.get("Jaeger", "jaeger")

    @property
    def elasticsearch(self) -> Object:
        return self.get("StatefulSet", "elasticsearch")

    @property
    def ingress(self) -> Object:
        return self.get("Ingress", "url-shortener")

    def deployment(self, name: str) -> Object:
        return self.get("Deployment", name)

    def workloads(self) -> list[Object]:
        return self.of_kind("Deployment") + self.of_kind("StatefulSet")

    def replicas(self, deployment: str) -> tuple[int, int]:
        """Return the lowest and the highest number of pods. During a rollout, there can be one more."""
        for each in self.of_kind("HorizontalPodAutoscaler"):
            if each["spec"]["scaleTargetRef"]["name"] == deployment:
                return each["spec"]["minReplicas"], each["spec"]["maxReplicas"]
        replicas = self.deployment(deployment)["spec"]["replicas"]
        return replicas, replicas

    def variables(self, deployment: str) -> dict[str, str]:
        """Return the environment variables of the first container, without those that come from secrets."""
        container = pod_of(self.deployment(deployment))["containers"][0]
        found: dict[str, str] = {}
        for source in container.get("envFrom", []):
            if "configMapRef" in source:
                found |= self.get("ConfigMap", source["configMapRef"]["name"])["data"]
        for each in container.get("env", []):
            if "value" in each:
                found[each["name"]] = re.sub(r"\$\((\w+)\)", lambda name: found.get(name[1], name[0]), each["value"])
            elif reference := each["valueFrom"].get("configMapKeyRef"):
                found[each["name"]] = self.get("ConfigMap", reference["name"])["data"][reference["key"]]
        return found

    def settings(self, deployment: str) -> Settings:
        return Settings.read(self.variables(deployment))

    def images(self) -> set[str]:
        """Return every image, including those in custom resources."""
        named = (each.get(key) for each in mappings(self.objects) for key in ("image", "imageName"))
        return {image for image in named if isinstance(image, str)}

    def pod_labels(self) -> dict[str, dict[str, str]]:
        """Return the labels of each kind of pod, including pods that operators create."""
        name, component = "app.kubernetes.io/name", "app.kubernetes.io/component"
        database, broker, cache, traces = (
            each["metadata"]["name"] for each in (self.postgresql, self.rabbitmq, self.redis, self.jaeger)
        )
        poolers = [each["metadata"]["name"] for each in self.of_kind("Pooler")]
        return {
            **{each["metadata"]["name"]: each["spec"]["template"]["metadata"]["labels"] for each in self.workloads()},
            **{pooler: {"cnpg.io/poolerName": pooler, "cnpg.io/podRole": "pooler"} for pooler in poolers},
            "PostgreSQL": {"cnpg.io/cluster": database, "cnpg.io/podRole": "instance"},
            "RabbitMQ": {name: broker, component: "rabbitmq"},
            "Redis": {name: cache, component: "redis"},
            "Sentinel": {name: cache, component: "sentinel"},
            "Jaeger collector": {"app": "jaeger", component: "collector", name: f"{traces}-collector"},
            "Jaeger query": {"app": "jaeger", component: "query", name: f"{traces}-query"},
            "Jaeger index cleaner": {"app": "jaeger", component: "cronjob-es-index-cleaner"},
        }


def name_of(thing: Object) -> str:
    return f"{thing['kind']} {thing['metadata']['name']}"


def pod_of(workload: Object) -> Object:
    """The pod specification of a Deployment or StatefulSet."""
    pod: Object = workload["spec"]["template"]["spec"]
    return pod


def containers_of(workload: Object) -> list[Object]:
    pod = pod_of(workload)
    return [*pod["containers"], *pod.get("initContainers", [])]


def selects(selector: Object, labels: Mapping[str, str]) -> bool:
    """Return whether a label selector matches the labels. Only `matchLabels` and the operator `In` are supported."""
    for each in selector.get("matchExpressions", []):
        assert each["operator"] == "In", f"selects() does not support {each['operator']}"
        if labels.get(each["key"]) not in each["values"]:
            return False
    return all(labels.get(key) == value for key, value in selector.get("matchLabels", {}).items())


def mappings(thing: Any) -> Iterator[Mapping[str, Any]]:
    """Yield the given object and every mapping inside it, at any depth."""
    if isinstance(thing, dict):
        yield thing
        for each in thing.values():
            yield from mappings(each)
    elif isinstance(thing, list):
        for each in thing:
            yield from mappings(each)


# --- Quantities

# The size of each unit in billionths (`n`), the largest first.
_DECIMAL = {unit: 1000 ** (8 - place) for place, unit in enumerate(("P", "T", "G", "M", "k", "", "m", "u", "n"))}
_BINARY = {unit: 10**9 * 1024 ** (5 - place) for place, unit in enumerate(("Pi", "Ti", "Gi", "Mi", "Ki", ""))}


def quantity(text: str | int | float) -> float:
    """Convert a quantity such as `250m`, `1Gi` or `2` to a number. Raises ValueError if it is invalid."""
    return _billionths(text)[0] / 10**9


def canonical(text: str | int | float) -> str:
    """Return a quantity as the API server stores it, for example `1` for `1000m`, and `512Mi` for `0.5Gi`.

    Like `resource.Quantity` in k8s.io/apimachinery, it uses the largest unit in which the amount is a whole number.
    """
    amount, unit = _billionths(text)
    binary = unit in _BINARY and unit and amount >= _BINARY["Ki"] and amount % _BINARY[""] == 0
    for unit, size in (_BINARY if binary else _DECIMAL).items():
        if amount and amount % size == 0:
            return f"{amount // size}{unit}"
    return "0"


def _billionths(text: str | int | float) -> tuple[int, str]:
    """Return the amount in billionths, rounded up, and the unit in which it was written."""
    match = re.fullmatch(r"(\d+(?:\.\d+)?)([KMGTP]i|[numkMGTP]|)", str(text))
    if not match:
        raise ValueError(f"{text!r} is not a quantity")
    return math.ceil(Fraction(match[1]) * (_DECIMAL | _BINARY)[match[2]]), match[2]
