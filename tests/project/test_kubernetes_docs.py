"""The documentation of the Kubernetes deployment: its commands are valid, and its tables match the manifests."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.kubernetes.manifests import COMPONENTS, ENVIRONMENTS, OPERATORS, ROOT, Manifests, documents, render
from tests.project.markdown_tables import tables

_DOCS = ROOT / "docs"
_DEPLOYMENT = _DOCS / "deployment.md"
_PAGES = [
    _DOCS / f"{name}.md"
    for name in (
        "infrastructure",
        "deployment",
        "high-availability",
        "operations",
        "upgrades",
        "backups",
        "end-of-life",
    )
]
_each_page = pytest.mark.parametrize("page", _PAGES, ids=lambda page: page.stem)


def _commands(page: Path) -> str:
    return "\n".join(re.findall(r"```bash\n(.*?)```", page.read_text(), re.DOTALL))


@_each_page
def test_commands_are_valid_shell(page: Path) -> None:
    done = subprocess.run(["bash", "-n"], input=_commands(page), capture_output=True, text=True, check=False)
    assert done.stderr == ""


@_each_page
def test_commands_refer_to_existing_objects_and_namespaces(page: Path) -> None:
    production, commands = Manifests.rendered("prod"), _commands(page)
    named = re.findall(r"(?:deployment|cluster)[/ ]([a-z][a-z-]*[a-z])(?= |$)", commands, re.MULTILINE)
    assert set(named) <= {each["metadata"]["name"] for each in production.objects} | {"sealed-secrets-controller"}
    namespaces = set(re.findall(r"(?:-n|--namespace) ([a-z-]+)", commands))
    assert namespaces <= {"url-shortener-prod", "kube-system", "ingress-nginx", "nginx-ingress"}


def test_every_server_side_apply_has_the_option_force_conflicts() -> None:
    """Operators, `kubectl scale` and a plain apply write to the same objects.

    Without --force-conflicts, a server-side apply fails if one of them has changed a field that it sets.
    """
    files = [*_PAGES, ROOT / "README.md", *(ROOT / "k8s").rglob("*.sh")]
    applies = [line for file in files for line in file.read_text().splitlines() if "apply --server-side" in line]
    assert applies
    assert [line for line in applies if "--force-conflicts" not in line] == []


def test_the_commands_of_the_deployment_page_set_the_image(tmp_path: Path) -> None:
    k8s = shutil.copytree(ROOT / "k8s", tmp_path / "k8s")
    commands = [line for line in _commands(_DEPLOYMENT).splitlines() if line.startswith(("image=", "sed -i "))]
    subprocess.run(["bash", "-ec", "\n".join(commands)], cwd=tmp_path, check=True)
    images = Manifests("prod", documents(render(k8s / "overlays" / "prod"))).images()
    assert [image for image in images if "url-shortener" in image] == ["registry.example.com/url-shortener:0.1.0"]


def test_the_deployment_page_names_every_file_that_contains_the_host_name() -> None:
    host, text = Manifests.rendered("prod").ingress["spec"]["rules"][0]["host"], _DEPLOYMENT.read_text()
    files = [path for path in (ROOT / "k8s").rglob("*") if path.is_file() and host in path.read_text()]
    assert [path for path in files if str(path.relative_to(ROOT)) not in text] == []


def test_the_deployment_page_describes_every_optional_component() -> None:
    assert set(tables(_DEPLOYMENT.read_text())["Optional parts"].rows) == set(COMPONENTS)


def test_the_infrastructure_page_lists_the_replicas_of_each_environment() -> None:
    table = tables((_DOCS / "infrastructure.md").read_text())["Environments"]
    for environment in ENVIRONMENTS:
        manifests = Manifests.rendered(environment)
        redis = manifests.redis["spec"]
        expected = {
            "pods of shortener-service": manifests.replicas("shortener-service")[0],
            "pods of analytics-service": manifests.replicas("analytics-service")[0],
            "instances of PostgreSQL": manifests.postgresql["spec"]["instances"],
            "nodes of RabbitMQ": manifests.rabbitmq["spec"]["replicas"],
            "Redis": redis["redis"]["replicas"],
            "Sentinel": redis["sentinel"]["replicas"],
        }
        assert {row: int(table[row][environment]) for row in expected} == expected


def test_the_infrastructure_page_lists_every_operator_with_its_namespace() -> None:
    table = tables((_DOCS / "infrastructure.md").read_text())["Operators"]
    listed = {name.partition(" (")[0]: row["namespace"] for name, row in table.rows.items()}
    assert listed == OPERATORS


def test_the_addresses_on_the_infrastructure_page_exist() -> None:
    production = Manifests.rendered("prod")
    services = {
        f"{each['metadata']['name']}:{port['port']}"
        for each in production.of_kind("Service")
        for port in each["spec"].get("ports", [])
    }
    configured = str(production.objects)
    addresses = [row["at"] for row in tables((_DOCS / "infrastructure.md").read_text())["Addresses"].rows.values()]
    assert addresses
    assert [each for each in addresses if each not in services and each not in configured] == []
