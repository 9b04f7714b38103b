"""`make dist` builds a wheel, which runs without a checkout on each supported Python, and a source distribution."""

import os
import shutil
import subprocess
import sys
import tarfile
import zipfile
from collections.abc import Sequence
from pathlib import Path

import httpx
import pytest

from tests.end_to_end.systems import WITH_KEY, Process
from tests.local_servers.waiting import wait_until

ROOT = Path(__file__).parents[2]
UVX = str(Path(sys.executable).with_name("uvx"))

# Includes all versions of pyenv. The commands that pyenv itself adds to PATH start only the selected versions.
_PATH = os.pathsep.join([*map(str, Path.home().glob(".pyenv/versions/*/bin")), os.environ["PATH"]])


@pytest.fixture(scope="module")
def dist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the files that `make dist` builds."""
    folder = tmp_path_factory.mktemp("dist")
    build = [sys.executable, "-m", "hatchling", "build", "--directory", str(folder)]
    subprocess.run(build, cwd=ROOT, check=True, capture_output=True, timeout=60)
    return folder


@pytest.fixture(scope="module")
def wheel(dist: Path) -> Path:
    (built,) = dist.glob("*.whl")
    return built


def test_the_wheel_contains_every_file_of_the_package(wheel: Path) -> None:
    files = {path for path in (ROOT / "src").rglob("*") if path.is_file() and "__pycache__" not in path.parts}
    assert {str(path.relative_to(ROOT / "src")) for path in files} <= set(zipfile.ZipFile(wheel).namelist())


def test_the_source_distribution_contains_only_what_the_wheel_is_built_from(dist: Path) -> None:
    (built,) = dist.glob("*.tar.gz")
    with tarfile.open(built) as archive:
        top = {name.split("/")[1] for name in archive.getnames()}
    assert top == {"src", "LICENSE", "README.md", "PKG-INFO", "pyproject.toml", ".gitignore"}


class _Installed(Process):
    """`urlshortener run`, where `program` is the command that starts the installed program."""

    start_seconds = 200.0  # it may download the dependencies

    def __init__(self, *program: str) -> None:
        # uv reads the address of the package registry from the environment. The code must come only from the wheel.
        super().__init__("run", {**os.environ, "PYTHONPATH": ""})
        self._run_wheel = [*program, "run"]

    def _command(self) -> Sequence[str]:
        return self._run_wheel


def _count(url: str) -> int:
    return int(httpx.get(f"{url}/api/v1/analytics/cat", headers=WITH_KEY).json()["access_count"])


@pytest.mark.timeout(300)
@pytest.mark.parametrize("version", ["3.11", "3.12", "3.13", "3.14"])
def test_an_installed_program_counts_clicks_and_keeps_its_data(wheel: Path, version: str) -> None:
    python = shutil.which(f"python{version}", path=_PATH)
    if python is None:
        pytest.skip(f"Python {version} is not installed")
    _check_program(UVX, "--python", python, "--from", str(wheel), "urlshortener")


@pytest.mark.timeout(600)
def test_pipx_installs_a_working_program(wheel: Path, tmp_path: Path) -> None:
    folders = {f"PIPX_{name}": str(tmp_path / name) for name in ("HOME", "BIN_DIR", "MAN_DIR", "COMPLETION_DIR")}
    install = [sys.executable, "-m", "pipx", "install", "--backend", "pip", str(wheel)]
    subprocess.run(install, env=os.environ | folders | {"PIP_COMPILE": "no"}, check=True, timeout=500)
    _check_program(f"{folders['PIPX_BIN_DIR']}/urlshortener")


def _check_program(*program: str) -> None:
    with _Installed(*program) as process:
        process.start()
        url = process.urls[0]
        assert "Sign in" in httpx.get(f"{url}/ui", follow_redirects=True).text
        link = {"url": "https://example.com/", "code": "cat"}
        assert httpx.post(f"{url}/api/v1/urls", json=link, headers=WITH_KEY).status_code == 201
        assert httpx.get(f"{url}/cat").headers["location"] == link["url"]
        process.stop()
        assert process.log.read_text().count("(new, empty)") == 1
        process.start()
        wait_until(lambda: _count(url) == 1, "the click is counted", within_seconds=20)
        assert process.log.read_text().count("(new, empty)") == 1  # only at the first start
