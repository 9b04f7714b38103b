"""The commands of docs/one-server.md work as written on a fresh Debian: `make test-one-server`.

systemd, apt, pip and all servers are real. Only Let's Encrypt is replaced. DEBIAN_RELEASE selects another release.
"""

import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.installation.debian import Machine, bootstrap

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs" / "one-server.md"

_BACKUPS = "/var/backups/urlshortener"
_MAX_SECONDS_TO_FIRST_CLICK = 600
_COMMANDS = re.compile(r"^```bash\n(.*?)^```", re.S | re.M)

_followed = set[str]()  # blocks of commands


def _commands(heading: str) -> list[str]:
    """Return the commands below a heading of the page, block by block."""
    section = re.search(rf"^## {re.escape(heading)}\n(.*?)(?=^## |\Z)", PAGE.read_text(), re.S | re.M)
    assert section, heading
    return _COMMANDS.findall(section[1])


def _build_wheel(folder: Path, version: str) -> None:
    """Build a wheel of the current code with this version."""
    source = folder / version
    shutil.copytree(ROOT / "src", source / "src", ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("README.md", "LICENSE"):
        shutil.copy(ROOT / name, source)
    project = (ROOT / "pyproject.toml").read_text()
    (source / "pyproject.toml").write_text(re.sub(r'(?m)^version = ".*"', f'version = "{version}"', project))
    build = f"from hatchling.build import build_wheel; build_wheel({str(folder)!r})"
    subprocess.run([sys.executable, "-c", build], cwd=source, check=True, capture_output=True, timeout=60)
    shutil.rmtree(source)


@pytest.fixture
def image() -> Iterator[Path]:
    """A minimal Debian with two versions of the wheel in /root."""
    assert os.geteuid() == 0, "only root can boot a container"
    with TemporaryDirectory(prefix="one-server-", dir="/var/tmp") as folder:  # /tmp may be small, and forbid devices
        root = Path(folder, "image")
        bootstrap(root, os.environ.get("DEBIAN_RELEASE", "bookworm"))
        for version in ("0.1.0", "0.2.0"):
            _build_wheel(root / "root", version)
        yield root


@contextmanager
def _server(image: Path, name: str) -> Iterator[Machine]:
    machine = Machine(image, image.with_name(name))
    try:
        machine.boot()
        machine.run(Path(__file__).with_name("certificate_authority.sh").read_text())
        yield machine
    except AssertionError:
        print(machine.logs())
        raise
    finally:
        machine.kill()


def _follow(server: Machine, *headings: str) -> str:
    print(time.strftime("%X"), "; ".join(headings))
    blocks = [block for heading in headings for block in _commands(heading)]
    _followed.update(blocks)
    return server.run(*blocks)


def _click(server: Machine, *, expected_count: int) -> None:
    """Follow the link, always with the same request ID. The click is counted only if the proxy replaces this ID."""
    forged = "X-Edge-Request-Id: 0123456789abcdef0123456789abcdef"
    assert "location: https://example.com/" in server.run(f"curl -sSi -H '{forged}' https://$domain/cat").lower()
    count = 'curl -sS -H "X-Api-Key: $key" https://$domain/api/v1/analytics/cat | grep -o \'"access_count":[0-9]*\''
    server.wait_for(f"(($({count} | cut -d: -f2) >= {expected_count}))")
    assert server.run(count).strip() == f'"access_count":{expected_count}'


def _install(server: Machine) -> None:
    started_at = time.monotonic()
    _follow(server, "Install the program", "Start the service")
    server.run("curl --fail http://127.0.0.1:8090/ready")  # systemctl has waited for this
    output = _follow(server, "Set up TLS with Caddy", "Count the first click")
    seconds = time.monotonic() - started_at
    assert '"access_count":1,' in output
    assert "PUBLIC_URL https://s.example: leads to this service" in output
    assert re.search(r"https://s\.example/ui/sign-in/\S+", output)
    print(f"The first click was counted after {seconds:.0f} s")
    assert seconds < _MAX_SECONDS_TO_FIRST_CLICK


def _check_hardening(server: Machine) -> None:
    """In a container, systemd silently omits the restrictions that it cannot apply."""
    status = server.run("pid=$(systemctl show --value -p MainPID urlshortener)", "cat /proc/$pid/status")
    assert {"NoNewPrivs:\t1", "Seccomp:\t2", "CapBnd:\t0000000000000000"} <= set(status.splitlines())
    assert "Read-only file system" in server.run("! touch /proc/$pid/root/opt/file")


def _monitor(server: Machine) -> None:
    assert "(new, empty)" in _follow(server, "Logs")
    server.run("apt-get install --yes --no-install-recommends prometheus")
    server.wait_for("curl -sf http://127.0.0.1:9090/-/ready")
    _follow(server, "Monitoring")
    server.wait_for("promtool query instant http://127.0.0.1:9090 'sum(up{job=\"url-shortener\"})' | grep '=> 2 '")


def _miss_a_night(server: Machine) -> bytes:
    """Reboot as if the machine had been off at midnight. Return the backup that the timer then creates."""
    server.run(
        f"touch {_BACKUPS}/urlshortener-200001{{01..14}}T000000Z.tar.gz",
        "touch --date='2 days ago' /var/lib/systemd/timers/stamp-urlshortener-backup.timer",
    )
    server.reboot()
    server.wait_for(f"[ $(ls {_BACKUPS} | wc -l) = 14 ]")
    return server.read(server.run(f"ls {_BACKUPS}/*").split()[-1])


def _upgrade_and_roll_back(server: Machine) -> None:
    server.run("mv urlshortener-0.2.0-py3-none-any.whl wheel")
    _follow(server, "Upgrade")
    assert "urlshortener 0.1.0" in server.run("urlshortener --version")  # because the wheel is missing
    server.run("mv wheel urlshortener-0.2.0-py3-none-any.whl")
    for heading, version, count in (("Upgrade", "0.2.0", 4), ("Rollback", "0.1.0", 5)):
        _follow(server, heading)
        assert re.findall(r"url-shortener (\d\S+)", server.run("journalctl --unit urlshortener"))[-1] == version
        _click(server, expected_count=count)


def _restore(server: Machine, backup: bytes) -> None:
    server.write("/root/backup.tar.gz", backup)
    _follow(server, "Restore a backup")


def _move_to_database_servers(server: Machine) -> None:
    assert re.search(r"^ +1  links with clicks$", _follow(server, "Move to PostgreSQL and Redis"), re.M)
    assert "Permission denied" in server.run("! runuser -u nobody cat /etc/urlshortener.env")
    assert "NOAUTH" in server.run("redis-cli dbsize")
    assert "failed" in server.run("! systemctl start urlshortener-backup")  # instead of saving the outdated files
    server.run("rm /var/lib/urlshortener/*.db*")


@pytest.mark.timeout(3600)
def test_the_page_leads_from_a_fresh_debian_to_postgresql_and_redis_on_another_one(image: Path) -> None:
    with _server(image, "old") as old:
        _install(old)
        _check_hardening(old)
        key = old.run("urlshortener keys create newsletter").strip()
        assert "https://s.example/ui/invitation/" in old.run("urlshortener invite you@example.org --role admin")
        _monitor(old)
        _follow(old, "Daily backups")
        _click(old, expected_count=2)
        nightly_backup = _miss_a_night(old)
        _click(old, expected_count=3)
        _upgrade_and_roll_back(old)
        old.run("systemctl kill --signal=KILL urlshortener")
        old.wait_for("curl -sf https://$domain/ready")
        _click(old, expected_count=6)
        _follow(old, "Move to another machine")
        last_backup = old.read("/root/backup.tar.gz")

    with _server(image, "new") as new:
        _follow(new, "Install the program", "Start the service", "Daily backups")
        _restore(new, nightly_backup)
        _follow(new, "nginx instead of Caddy")
        assert "Location: https://s.example/cat" in new.run("curl -i http://$domain/cat")
        new.run("certbot renew --force-renewal --no-random-sleep-on-renew", f"key={key}")
        _click(new, expected_count=3)
        _restore(new, last_backup)
        _click(new, expected_count=7)
        _move_to_database_servers(new)
        _click(new, expected_count=8)
        new.reboot()
        _click(new, expected_count=9)
        new.run("PATH=/usr/bin:/bin /usr/local/bin/urlshortener doctor")  # as cron runs it
    assert _followed == set(_COMMANDS.findall(PAGE.read_text()))
