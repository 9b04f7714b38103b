"""Rules for imports: which package may import which, and which modules may import a driver."""

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

_SOURCE = Path(__file__).parents[2] / "src"
_PACKAGE = "urlshortener"
_OPEN_TO_ALL = {"errors", "telemetry", "backoff", "clock", "link_key", "system_user", "messages", "garbage_collection"}

# What each package may import, in addition to itself and _OPEN_TO_ALL.
_MAY_IMPORT = {
    "messages": set[str](),
    "errors": {"messages"},
    "backoff": set[str](),
    "clock": set[str](),
    "garbage_collection": set[str](),
    "system_user": set[str](),
    "principal": set[str](),
    "field_synonyms": set[str](),
    "findings": set[str](),
    "link_key": {"errors", "messages"},
    "telemetry": {"errors"},
    "settings": {"errors", "principal", "branding"},
    "database": set[str](),
    "accounts": {"principal", "database"},
    "branding": {"principal", "database", "accounts"},
    "links": {"principal", "database"},
    "blocklist": {"principal", "database", "accounts", "links"},
    "transfer": {"field_synonyms", "principal", "links"},
    "events": set[str](),
    "analytics": {"principal", "events", "database"},
    "server": set[str](),
    "web": {
        "principal",
        "field_synonyms",
        "findings",
        "accounts",
        "blocklist",
        "branding",
        "links",
        "transfer",
        "events",
        "analytics",
        "server",
    },
    "bootstrap": {
        "settings",
        "findings",
        "database",
        "accounts",
        "blocklist",
        "branding",
        "links",
        "events",
        "analytics",
        "server",
        "web",
    },
    "cli": {
        "bootstrap",
        "settings",
        "principal",
        "findings",
        "database",
        "accounts",
        "links",
        "transfer",
        "events",
        "analytics",
        "server",
    },
    "__init__": set[str](),
    "__main__": {"cli"},
}

# Each driver, with the packages and modules that may import it.
_DRIVERS = {
    "aiormq": ("events.amqp",),
    "pamqp": ("events.amqp",),
    "asyncpg": ("database",),
    "aiosqlite": ("database",),
    "sqlite3": ("database.sqlite", "database.sqlite_copy", "analytics.sqlite"),
    "redis": ("analytics.redis",),
    "sqlalchemy": (
        "database",
        "analytics.day_archive",
        "analytics.delayed_clicks",
        "analytics.link_clicks",
        "analytics.link_spaces",
        "analytics.tag_sums",
        "accounts.api_keys",
        "accounts.history",
        "accounts.last_uses",
        "accounts.people",
        "accounts.sessions",
        "blocklist.store",
        "branding.store",
        "links.sql_changes",
        "links.sql_creates",
        "links.sql_history",
        "links.sql_lists",
        "links.sql_orders",
        "links.sql_repository",
        "links.sql_rows",
        "links.sql_selection",
        "links.sql_tags",
    ),
    "alembic": ("database.migrations",),
    "argon2": ("accounts.passwords",),
}


def _modules() -> dict[str, Path]:
    """Return the path of every module, by its name without `urlshortener.`, for example `links.repository`."""
    root = _SOURCE / _PACKAGE
    return {".".join(path.relative_to(root).with_suffix("").parts): path for path in sorted(root.rglob("*.py"))}


def _imports(module: str, tree: ast.Module) -> Iterator[str]:
    """Yield the absolute names of everything that a module imports, also inside functions."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            above = [_PACKAGE, *module.split(".")][: -node.level] if node.level else []
            source = ".".join([*above, *([node.module] if node.module else [])])
            yield from (f"{source}.{alias.name}" for alias in node.names)


def _inside(name: str, package: str) -> bool:
    return name == package or name.startswith(f"{package}.")


def _violations(module: str, code: str) -> list[str]:
    package = module.split(".", maxsplit=1)[0]
    allowed = {package, *_MAY_IMPORT[package], *(set() if package in _OPEN_TO_ALL else _OPEN_TO_ALL)}
    found = []
    for name in _imports(module, ast.parse(code)):
        if _inside(name, _PACKAGE):
            target = name.removeprefix(_PACKAGE).lstrip(".")
            if target.split(".")[0] in _MAY_IMPORT and not any(_inside(target, each) for each in allowed):
                found.append(f"{module} imports {target}")
        elif (driver := name.split(".")[0]) in _DRIVERS and not any(_inside(module, at) for at in _DRIVERS[driver]):
            found.append(f"{module} imports {driver}")
    return found


@pytest.mark.parametrize("module", _modules())
def test_a_module_imports_only_what_its_package_may_import(module: str) -> None:
    assert _violations(module, _modules()[module].read_text()) == []


def test_every_package_has_a_rule() -> None:
    assert {module.split(".")[0] for module in _modules()} == _MAY_IMPORT.keys()


@pytest.mark.parametrize(
    ("module", "code"),
    [
        ("links.repository", "from urlshortener.settings import Settings"),
        ("links.repository", "from urlshortener import settings"),
        ("links.repository", "from ..events import event"),
        ("links.repository", "def later():\n    import urlshortener.web.problems"),
        ("events.event", "from urlshortener.analytics.repository import AnalyticsRepository"),
        ("cli.doctor", "from urlshortener.web import problems"),
        ("errors", "from urlshortener.telemetry import LOG"),
        ("links.service", "import asyncpg"),
        ("analytics.repository", "from redis.asyncio import Redis"),
        ("bootstrap.backends", "if True:\n    import aiormq"),
    ],
)
def test_violations_are_detected(module: str, code: str) -> None:
    assert len(_violations(module, code)) == 1


@pytest.mark.parametrize("module", [module for module in _modules() if module.startswith("web.redirect.")])
def test_redirects_do_not_depend_on_analytics(module: str) -> None:
    imports = _imports(module, ast.parse(_modules()[module].read_text()))
    assert not [name for name in imports if _inside(name, f"{_PACKAGE}.analytics")]


def test_no_test_file_is_imported() -> None:
    """Otherwise, moving or deleting a test could break other files."""
    imported = [
        (path.name, name)
        for path in Path(__file__).parents[1].rglob("*.py")
        for name in _imports("tests", ast.parse(path.read_text()))
        if name.startswith("tests.") and ".test_" in name
    ]
    assert imported == []
