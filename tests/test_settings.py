"""Reading the settings, and the errors for invalid values."""

import os
import stat
from datetime import timedelta
from pathlib import Path

import pytest

from scripts.configuration_page import PAGE, page
from urlshortener import settings as settings_module
from urlshortener.bootstrap.backends import ALLOWED_SCHEMES, check_urls
from urlshortener.cli import main as cli
from urlshortener.errors import ConfigError
from urlshortener.settings import TABLE, Settings, find_misspelled, find_variables

CHECKOUT = Path(__file__).parents[1]


def test_by_default_no_other_servers_are_needed() -> None:
    settings = Settings.read({})
    assert (settings.links_url.scheme, settings.links_url.path) == ("sqlite", str(CHECKOUT / "data/links.db"))
    assert (settings.stats_url.scheme, settings.stats_url.path) == ("sqlite", str(CHECKOUT / "data/stats.db"))
    assert settings.events_url.scheme == "in-process"
    assert settings.spool_dir == CHECKOUT / "data/spool"
    assert settings.stale_max == timedelta(hours=24)
    assert settings.host == "127.0.0.1"


def test_data_dir_changes_the_default_paths_below_it() -> None:
    settings = Settings.read({"DATA_DIR": "/srv/100%25 #1?"})
    assert settings.links_url.path == "/srv/100%25 #1?/links.db"
    assert settings.spool_dir == Path("/srv/100%25 #1?/spool")


@pytest.mark.parametrize(
    ("uid", "may_write", "environ", "expected"),
    [
        (0, False, {}, "/system"),
        (1000, True, {"XDG_DATA_HOME": "/srv/ana"}, "/system"),  # the user of a service
        (1000, False, {"XDG_DATA_HOME": "/srv/ana"}, "/srv/ana/urlshortener"),
        (1000, False, {"XDG_DATA_HOME": "relative"}, "/home/ana/.local/share/urlshortener"),
        (1000, False, {}, "/home/ana/.local/share/urlshortener"),
    ],
)
def test_an_installed_program_keeps_its_data_in_one_place(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, uid: int, may_write: bool, environ: dict[str, str], expected: str
) -> None:
    monkeypatch.setattr(settings_module, "_CHECKOUT", tmp_path)  # without pyproject.toml
    monkeypatch.setattr(settings_module, "_SYSTEM_DATA_DIR", Path("/system"))
    monkeypatch.setattr(os, "geteuid", lambda: uid)
    monkeypatch.setattr(os, "access", lambda path, mode: may_write)
    monkeypatch.setenv("HOME", "/home/ana")
    assert Settings.read(environ).data_dir == Path(expected)


def test_urls_may_contain_several_hosts() -> None:
    settings = Settings.read({"EVENTS_URL": "amqp://app:p%40ss@mq1,mq2:5673,[::1]:5674/%2F"})
    assert settings.events_url.hosts == (("mq1", 5672), ("mq2", 5673), ("::1", 5674))
    assert (settings.events_url.user, settings.events_url.password) == ("app", "p@ss")
    assert settings.events_url.path == "/"


def test_sentinel_urls_contain_the_name_of_the_master_and_the_database() -> None:
    address = Settings.read({"STATS_URL": "redis+sentinel://:pw@s1,s2:26380/mymaster/0"}).stats_url
    assert address.hosts == (("s1", 26379), ("s2", 26380))
    assert address.path == "mymaster/0"


def test_passwords_may_be_separate_from_the_url() -> None:
    settings = Settings.read({"LINKS_URL": "postgresql://app@db/links", "LINKS_PASSWORD": "a/b:c@d%"})
    assert settings.links_url.password == "a/b:c@d%"


def test_secrets_may_be_read_from_a_file(tmp_path: Path) -> None:
    path = tmp_path / "token"
    path.write_text("0123456789abcdef\n")
    path.chmod(stat.S_IRUSR)
    assert Settings.read({"ADMIN_TOKEN_FILE": str(path)}).admin_token == "0123456789abcdef"


def test_a_secret_must_not_be_set_twice(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="ADMIN_TOKEN and ADMIN_TOKEN_FILE"):
        Settings.read({"ADMIN_TOKEN": "0123456789abcdef", "ADMIN_TOKEN_FILE": str(tmp_path / "token")})


def test_a_missing_secret_file_is_an_error() -> None:
    with pytest.raises(ConfigError, match="ADMIN_TOKEN_FILE: /nowhere/token cannot be read"):
        Settings.read({"ADMIN_TOKEN_FILE": "/nowhere/token"})


@pytest.mark.parametrize(
    ("name", "value", "expected"),
    [
        ("SHORTENER_PORT", "eighty", "a whole number from 0 to 65535"),
        ("SHORTENER_PORT", "65536", "a whole number from 0 to 65535"),
        ("LINKS_URL", "mysql://db/links", "sqlite:// or postgresql://"),
        ("EVENTS_URL", "amqp://host:99999/", "hosts such as name"),
        ("STATS_URL", "redis//host", "redis://"),
        ("STALE_MAX", "24", "a number with a unit"),
        ("SPOOL_MAX_BYTES", "4GB", "a whole number of bytes"),
        ("TRUSTED_PROXIES", "10.0.0.0/33", "comma-separated list of networks"),
        ("PUBLIC_URL", "s.example", "http:// or https://"),
        ("ADMIN_TOKEN", "short", "16 to 256 printable"),
        ("KEEP_FULL_ADDRESS", "true", "yes or no"),
        ("OTEL_TRACES_SAMPLER_ARG", "1.5", "a number from 0 to 1"),
        ("REFERRER_POLICY", "none", "no-referrer"),
    ],
)
def test_errors_describe_valid_values(name: str, value: str, expected: str) -> None:
    with pytest.raises(ConfigError) as error:
        Settings.read({name: value})
    assert str(error.value).startswith(f"{name}: ")
    assert expected in str(error.value)


@pytest.mark.parametrize(
    "value",
    [
        "https://s.example/x",
        "https://s.example/?a=b",
        "https://s.example/?",
        "https://s.example/#top",
        "https://user@s.example",
        "https://user:secret@s.example",
        "s.example:8080",
        "//s.example",
        "ftp://s.example",
        "https://",
        "https://s.example:99999",
        "https://s.example,https://go.example",
    ],
)
def test_public_url_must_consist_of_scheme_host_and_optional_port(value: str) -> None:
    with pytest.raises(ConfigError, match=r"^PUBLIC_URL: .* such as https://s\.example"):
        Settings.read({"PUBLIC_URL": value})


def test_public_url_is_normalized() -> None:
    for value in ("https://S.example", "https://s.example/", "https://s.example:443"):
        assert Settings.read({"PUBLIC_URL": value}).public_url == "https://s.example"
    assert Settings.read({"PUBLIC_URL": "http://[::1]:8080"}).public_url == "http://[::1]:8080"


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("PUBLC_URL", "PUBLIC_URL"),
        ("PUBLIC_URI", "PUBLIC_URL"),
        ("public_url", "PUBLIC_URL"),
        ("TRUSTED_PROXY", "TRUSTED_PROXIES"),
        ("ADMINTOKEN", "ADMIN_TOKEN"),
        ("ADMIN_TOKEN_FIEL", "ADMIN_TOKEN_FILE"),
        ("DATADIR", "DATA_DIR"),
        ("LINK_URL", "LINKS_URL"),
        ("SHORTENER_PROT", "SHORTENER_PORT"),
        ("LOGLEVEL", "LOG_LEVEL"),
        ("REFERER_POLICY", "REFERRER_POLICY"),
    ],
)
def test_misspelled_settings_are_found(name: str, meant: str) -> None:
    assert find_misspelled({name: "x", meant: "y"}) == {name: meant}


ORDINARY = """
HOSTNAME HOSTS HOME HOSTTYPE PATH PWD SHELL TERM LANG LC_ALL TZ USER LOGNAME MAIL TMPDIR EDITOR DISPLAY PYTHONPATH
LOG_DIR LOG_FILE CACHE_DIR XDG_DATA_DIRS XDG_DATA_HOME XDG_CACHE_HOME PGDATA PGHOST DATABASE_URL REDIS_URL REDIS_PORT
ADMIN_PASSWORD ADMIN_EMAIL ACCESS_TOKEN ACCESS_KEY SESSION_SECRET API_URL SITE_URL HTTP_PROXY HTTPS_PROXY NO_PROXY
no_proxy PORT DOCKER_HOST PUBLIC_IP PUBLIC_KEY NODE_ENV RUST_LOG STATE_DIRECTORY LOGS_DIRECTORY CACHE_DIRECTORY
CREDENTIALS_DIRECTORY INVOCATION_ID JOURNAL_STREAM REQUESTS_CA_BUNDLE SSL_CERT_FILE OTEL_SERVICE_NAME
OTEL_TRACES_SAMPLER OTEL_EXPORTER_OTLP_PROTOCOL OTEL_EXPORTER_OTLP_TRACES_ENDPOINT OTEL_RESOURCE_ATTRIBUTES
KUBERNETES_PORT KUBERNETES_SERVICE_HOST KUBERNETES_PORT_443_TCP_ADDR SHORTENER_SERVICE_PORT SHORTENER_SERVICE_HOST
SHORTENER_SERVICE_PORT_8080_TCP SHORTENER_SERVICE_SERVICE_PORT SHORTENER_SERVICE_SERVICE_PORT_HTTP
ANALYTICS_SERVICE_PORT ANALYTICS_SERVICE_SERVICE_HOST ANALYTICS_SERVICE_PORT_8081_TCP_PROTO RABBITMQ_PORT_5672_TCP
"""


def test_an_ordinary_environment_has_no_misspelled_settings() -> None:
    names = [*ORDINARY.split(), *(setting.name for setting in TABLE), "ADMIN_TOKEN_FILE", "LINKS_URL_FILE"]
    assert find_misspelled(dict.fromkeys(names, "x")) == {}


@pytest.mark.parametrize("setting", [setting for setting in TABLE if setting.secret], ids=lambda s: s.name)
def test_errors_do_not_contain_secrets(setting: object) -> None:
    name = setting.name  # type: ignore[attr-defined]
    try:
        Settings.read({name: "hunter2 \x7f"})
    except ConfigError as error:
        assert "hunter2" not in str(error)


def test_urls_hide_their_password() -> None:
    address = Settings.read({"LINKS_URL": "postgresql://app:hunter2@db/links"}).links_url
    assert "hunter2" not in f"{address} {address!r}"


@pytest.mark.parametrize("setting", [s for s in TABLE if s.name != "BRAND_LOGO"], ids=lambda s: s.name)  # needs a file
def test_all_examples_are_valid(setting: object) -> None:
    name, example = setting.name, setting.example  # type: ignore[attr-defined]
    if example in ("…", "a long random word"):
        example = "k3Qv9-a-long-random-word"
    Settings.read({name: example})


_ADDRESSES = {
    "sqlite": "sqlite:///x.db",
    "postgresql": "postgresql://app@db/links",
    "in-process": "in-process://",
    "amqp": "amqp://mq/",
    "redis": "redis://r/0",
    "redis+sentinel": "redis+sentinel://s/mymaster/0",
}
_SCHEMES = {
    "LINKS_URL": ("sqlite", "postgresql"),
    "EVENTS_URL": ("in-process", "amqp"),
    "STATS_URL": ("sqlite", "redis", "redis+sentinel"),
}


@pytest.mark.parametrize("command", ALLOWED_SCHEMES)
def test_each_command_accepts_only_its_url_schemes(command: str) -> None:
    allowed = ALLOWED_SCHEMES[command]
    for links in _SCHEMES["LINKS_URL"]:
        for events in _SCHEMES["EVENTS_URL"]:
            for stats in _SCHEMES["STATS_URL"]:
                chosen = {"LINKS_URL": links, "EVENTS_URL": events, "STATS_URL": stats}
                settings = Settings.read({name: _ADDRESSES[scheme] for name, scheme in chosen.items()})
                wrong = [name for name, schemes in allowed.items() if chosen[name] not in schemes]
                if not wrong:
                    check_urls(command, settings)
                    continue
                with pytest.raises(ConfigError, match=wrong[0]):
                    check_urls(command, settings)


def test_links_read_url_is_only_valid_if_links_url_is_postgresql() -> None:
    with pytest.raises(ConfigError, match="LINKS_READ_URL"):
        check_urls("run", Settings.read({"LINKS_READ_URL": "postgresql://db/links"}))


def test_the_configuration_page_is_up_to_date() -> None:
    assert PAGE.read_text() == page(), "run `make docs`"
    for command, allowed in ALLOWED_SCHEMES.items():
        row = next(line for line in page().splitlines() if line.startswith(f"| `{command}` |"))
        for schemes in allowed.values():
            assert all(f"`{scheme}://`" in row for scheme in schemes)


def test_help_lists_all_settings_and_commands(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        cli.main(["--help"])
    shown = capsys.readouterr().out
    assert ended.value.code == 0
    assert all(f"  {setting.name}" in shown for setting in TABLE)
    assert all(command in shown for command in cli.COMMANDS)


def test_the_variables_in_use_are_found_without_the_values_of_secrets() -> None:
    environ = {"HOST": "::", "TIMEZONE": "", "HOME": "/", "LINKS_URL": "postgresql://a:b@c", "ADMIN_TOKEN_FILE": "/key"}
    assert find_variables(environ) == {"HOST": "::", "LINKS_URL": None, "ADMIN_TOKEN_FILE": "/key"}
