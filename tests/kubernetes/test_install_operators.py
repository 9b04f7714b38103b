"""Tests of k8s/helm/install-operators.sh with fake helm and kubectl programs that record their calls."""

import os
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.kubernetes.manifests import OPERATORS, ROOT
from tests.project.markdown_tables import tables

_SCRIPT = ROOT / "k8s" / "helm" / "install-operators.sh"


# Replaces helm, kubectl and sleep. Calls whose arguments contain $FAIL_ON fail: all of them, or the first $FAILURES.
# Other calls succeed, as if all objects existed. $INGRESS_CLASS is the ingress class that exists, if any. If $ANSWER is
# set, creating an object fails with this error.
_FAKE_PROGRAM = """#!/bin/sh
[ "$#" -gt 0 ] && echo "$(basename "$0") $*" >>"$CALLS"
case "$*" in
*"${FAIL_ON:-nothing fails}"*)
    if [ "$(grep -c -- "$FAIL_ON" "$CALLS")" -le "${FAILURES:-1000000}" ]; then
        echo "fake: refused" >&2
        exit 1
    fi ;;
"get ingressclass"*) echo "$INGRESS_CLASS" ;;
"status ingress-nginx"*) exit 1 ;;
"config current-context") echo test-cluster ;;
"create --dry-run=server"*)
    cat >/dev/null
    [ -z "$ANSWER" ] || { echo "$ANSWER" >&2; exit 1; } ;;
esac
"""


class Script:
    """Runs the script with the fake programs. `calls` lists what the last run called."""

    def __init__(self, folder: Path) -> None:
        self._programs = folder / "bin"
        self._calls = folder / "calls"
        self._programs.mkdir()
        for program in ("helm", "kubectl", "sleep"):
            (self._programs / program).write_text(_FAKE_PROGRAM)
            (self._programs / program).chmod(0o755)

    def remove(self, program: str) -> None:
        """Make a program unavailable in runs with `isolated`. Their PATH has only the fake programs and basic tools."""
        (self._programs / program).unlink()
        for needed in ("bash", "sed", "mktemp", "rm", "cat", "grep", "basename", "env", "sh"):
            (self._programs / needed).symlink_to(str(shutil.which(needed)))

    def run(self, *arguments: str, isolated: bool = False, **environment: str) -> subprocess.CompletedProcess[str]:
        path = str(self._programs) if isolated else f"{self._programs}:{os.environ['PATH']}"
        self._calls.write_text("")
        given = {"PATH": path, "CALLS": str(self._calls), "INGRESS_CLASS": "", "ANSWER": "", **environment}
        return subprocess.run(
            [str(shutil.which("bash")), str(_SCRIPT), *arguments],
            capture_output=True,
            text=True,
            check=False,
            env=given,
            timeout=60,
        )

    @property
    def calls(self) -> list[str]:
        return self._calls.read_text().splitlines()


@pytest.fixture
def script(tmp_path: Path) -> Script:
    return Script(tmp_path)


def test_a_dry_run_lists_every_operator_with_its_namespace_without_calling_anything(script: Script) -> None:
    plan = script.run("--dry-run").stdout
    assert script.calls == []
    for operator, namespace in OPERATORS.items():
        assert re.search(rf"^{operator}.*→ namespace {namespace}$", plan, re.MULTILINE | re.IGNORECASE), operator


def _changes(lines: list[str]) -> list[str]:
    return [line.strip() for line in lines if re.match(r" *(helm upgrade|kubectl (apply|wait|--namespace))", line)]


def test_a_run_executes_exactly_the_commands_that_the_dry_run_lists(script: Script) -> None:
    plan = script.run("--dry-run").stdout.splitlines()
    planned = [" ".join(shlex.split(line)) for line in _changes(plan)]  # each line can be pasted into a shell
    done = script.run()
    assert done.returncode == 0, done.stderr
    assert _changes(script.calls) == planned
    assert len(planned) > 20


def test_the_script_can_be_run_repeatedly(script: Script) -> None:
    script.run()
    first = script.calls
    assert script.run().returncode == 0
    assert script.calls == first
    repeatable = ("upgrade --install", "--server-side", "--dry-run=server", "status")
    for call in first:
        if call.startswith(("helm ", "kubectl apply", "kubectl create")):
            assert any(option in call for option in repeatable), call


def test_every_version_is_pinned(script: Script) -> None:
    script.run()
    for call in script.calls:
        assert "latest" not in call
        if "upgrade --install" in call:
            assert re.search(r"--version v?\d+\.\d+\.\d+ ", call), call
        if "https://" in call and "apply" in call:
            assert re.search(r"/(v|Chart-)\d+\.\d+\.\d+/", call), call


def test_cert_manager_is_ready_before_the_operators_that_need_certificates(script: Script) -> None:
    script.run()
    text = "\n".join(script.calls)
    ready = text.index("deployment/cert-manager-webhook")
    assert ready < text.index("cluster-operator.yml")
    assert ready < text.index("install jaeger-operator")


def test_the_script_waits_for_each_custom_resource_definition(script: Script) -> None:
    script.run()
    waits = " ".join(call for call in script.calls if "condition=Established" in call)
    for kind in ("clusters.postgresql", "redisfailovers", "rabbitmqclusters", "sealedsecrets", "jaegers"):
        assert f"crd/{kind}" in waits


def test_the_script_retries_until_a_custom_resource_definition_exists(script: Script) -> None:
    done = script.run(FAIL_ON="crd/redisfailovers", FAILURES="3")
    assert done.returncode == 0, done.stderr
    waits = [number for number, call in enumerate(script.calls) if "crd/redisfailovers" in call]
    assert len(waits) == 4
    [installed] = [number for number, call in enumerate(script.calls) if "install redis-operator" in call]
    assert waits[-1] < installed


def test_the_script_names_a_missing_custom_resource_definition_after_the_timeout(script: Script) -> None:
    done = script.run(FAIL_ON="crd/redisfailovers", TIMEOUT="1s")
    assert done.returncode == 1
    assert "redisfailovers.databases.spotahome.com" in done.stderr
    assert "fake: refused" in done.stderr
    assert not any("install redis-operator" in call for call in script.calls)


def test_a_webhook_is_considered_ready_when_it_rejects_an_object(script: Script) -> None:
    done = script.run(ANSWER='admission webhook "vcluster.cnpg.io" denied the request: spec.instances')
    assert done.returncode == 0
    assert sum("create --dry-run=server" in call for call in script.calls) == 3
    assert not any(call.startswith("sleep") for call in script.calls)


@pytest.mark.parametrize(
    "error",
    [
        'Internal error: failed calling webhook "x": no endpoints',
        "no matches for kind Cluster",
        "dial tcp: i/o timeout",
    ],
)
def test_the_script_names_a_webhook_that_does_not_respond_after_many_retries(script: Script, error: str) -> None:
    done = script.run(ANSWER=error)
    assert done.returncode == 1
    assert "Cluster/postgresql.cnpg.io/v1" in done.stderr
    assert error in done.stderr
    assert script.calls.count("sleep 2") == 59


def test_longhorn_keeps_three_replicas_of_each_volume_one_of_them_local_if_possible(script: Script) -> None:
    script.run()
    [call] = [call for call in script.calls if "install longhorn " in call]
    assert "--set persistence.defaultClassReplicaCount=3 " in call
    assert "--set persistence.defaultDataLocality=best-effort " in call


def test_an_existing_ingress_controller_is_not_changed(script: Script) -> None:
    assert script.run(INGRESS_CLASS="ingressclass.networking.k8s.io/nginx").returncode == 0
    assert not any("install ingress-nginx" in call for call in script.calls)


@pytest.mark.parametrize("program", ["helm", "kubectl"])
def test_the_script_names_a_missing_program(script: Script, program: str) -> None:
    script.remove(program)
    done = script.run(isolated=True)
    assert done.returncode == 1
    assert program in done.stderr
    assert not any("upgrade" in call for call in script.calls)


@pytest.mark.parametrize("failing", ["version --request-timeout", "upgrade --install cnpg"])
def test_a_failed_command_ends_the_script(script: Script, failing: str) -> None:
    assert script.run(FAIL_ON=failing).returncode == 1
    assert not any("redis" in call for call in script.calls)


@pytest.mark.parametrize("argument", ["--dryrun", "prod"])
def test_an_unknown_argument_is_an_error(script: Script, argument: str) -> None:
    done = script.run(argument)
    assert done.returncode == 1
    assert argument in done.stderr
    assert script.calls == []


def test_a_timeout_without_a_unit_is_an_error(script: Script) -> None:
    assert "TIMEOUT=10" in script.run(TIMEOUT="10").stderr


def test_help_describes_every_option(script: Script) -> None:
    done = script.run("--help")
    assert done.returncode == 0
    assert all(word in done.stdout for word in ("--dry-run", "--help", "TIMEOUT"))
    assert "set -euo" not in done.stdout


def test_the_end_of_life_page_lists_the_installed_versions() -> None:
    pins = dict(re.findall(r"^(\w+)=(v?\d+\.\d+\.\d+)", _SCRIPT.read_text(), re.MULTILINE))
    page = tables((ROOT / "docs" / "end-of-life.md").read_text())["Pinned"]
    assert {row["name in the script"]: row["version"] for row in page.rows.values()} == pins
