"""The catalogues are complete, and templates, findings and errors contain no text that bypasses them."""

import ast
import re
from collections.abc import Iterator
from html.parser import HTMLParser

import pytest
from babel.messages.catalog import Catalog
from jinja2 import Environment

from scripts.translations import CATALOGUES, SOURCE, extract, read_catalogue
from urlshortener import errors

_PLACEHOLDER = re.compile(r"%\(\w+\)s|%|`[^`]*`|`")  # commands between backticks must not change either
_IN_EVERY_LANGUAGE = re.compile(r"url\tcode\ttitle\n.*|url-shortener|SVG|PNG|https://\S+|\S+@example\.org|GET /api/\S+")
_VISIBLE_ATTRIBUTES = {"alt", "aria-label", "placeholder", "title"}
_CAPITALISED_STRING = re.compile(r"""["'] ?(?!Enter\b)[A-Z][a-z]""")

_WORDS = re.compile(r"[A-Za-z]{2}[,:;]? [a-z]{2}|(^| )[a-z]{2,} | [a-z]{2,}\b")
_NOT_FOR_PAGES = re.compile(r"\s*SELECT |GET |count of ")
_FINDINGS = {"Finding", "ok", "note", "error"}
_ERRORS = {
    name
    for name, kind in vars(errors).items()
    if isinstance(kind, type) and issubclass(kind, errors.InvalidRequest | errors.Unavailable)
}


@pytest.fixture(scope="module")
def texts() -> Catalog:
    return extract()


def _forms(text: str | tuple[str, ...] | list[str] | None) -> tuple[str, ...]:
    return (text,) if isinstance(text, str) else tuple(text or [""])


@pytest.mark.parametrize("language", CATALOGUES)
def test_every_text_is_translated_with_the_same_placeholders(language: str, texts: Catalog) -> None:
    catalogue = read_catalogue(language)
    assert {_forms(each.id) for each in catalogue} == {_forms(each.id) for each in texts}, "run `make translations`"
    for message in (each for each in catalogue if each.id):
        assert all(_forms(message.string)) and not message.fuzzy, message.id
        expected = set(_PLACEHOLDER.findall(_forms(message.id)[-1]))
        for form in _forms(message.string):
            assert set(_PLACEHOLDER.findall(form)) == expected, form


class _VisibleTexts(HTMLParser):
    def __init__(self, html: str) -> None:
        super().__init__()
        self.texts: list[str] = []
        self.feed(html)
        self.close()

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        self.texts += [value for name, value in attributes if value and name in _VISIBLE_ATTRIBUTES]

    def handle_data(self, data: str) -> None:
        self.texts.append(data)


def _untranslated(template: str) -> list[str]:
    """Return the words in the HTML of a template, and the capitalised strings in its expressions."""
    template = re.sub(r"<style>.*?</style>|{% block style %}.*?{% endblock %}", "", template, flags=re.DOTALL)
    template = re.sub(r'\b_\("[^"]*"|\bngettext\("[^"]*",\s+"[^"]*"', "_(", template)
    tokens = list(Environment().lex(template))
    html = _VisibleTexts("".join(text for _, kind, text in tokens if kind == "data"))
    words = re.findall("[A-Za-z]+", _IN_EVERY_LANGUAGE.sub("", " ".join(html.texts)))
    return words + [text for _, kind, text in tokens if kind == "string" and _CAPITALISED_STRING.match(text)]


def test_templates_contain_no_untranslated_text() -> None:
    found = {path.name: _untranslated(path.read_text()) for path in SOURCE.rglob("*.html")}
    del found["docs.html"]  # the API is documented in English
    assert {name: words for name, words in found.items() if words} == {}


@pytest.mark.parametrize(
    "template", ["<p>{{ n }} links</p>", '<input aria-label="Tag">', '{{ _("Yes") if a else "No" }}']
)
def test_untranslated_text_is_detected(template: str) -> None:
    assert len(_untranslated(template)) == 1


def _unmarked(node: ast.AST) -> Iterator[str]:
    """Yield the strings that are neither a docstring nor the template of a Message. In f-strings, `{}` is a value."""
    match node:
        case ast.Expr(value=ast.Constant()):
            pass
        case ast.Call(func=ast.Name(id="Message" | "plural"), args=[ast.Constant(), *_]):
            for keyword in node.keywords:
                yield from _unmarked(keyword)
        case ast.Constant(value=str(text)):
            yield text
        case ast.JoinedStr(values=parts):
            yield "".join(str(part.value) if isinstance(part, ast.Constant) else "{}" for part in parts)
        case _:
            for child in ast.iter_child_nodes(node):
                yield from _unmarked(child)


def _calls(module: ast.AST, names: set[str]) -> list[ast.Call]:
    return [node for node in ast.walk(module) if isinstance(node, ast.Call) and getattr(node.func, "id", "") in names]


def _unmarked_texts(source: str) -> set[str]:
    """Return all unmarked phrases, and the single words that are passed to a finding."""
    module = ast.parse(source)
    words = {text for call in _calls(module, _FINDINGS) for text in _unmarked(call) if re.fullmatch("[a-z]+", text)}
    return words | {text for text in _unmarked(module) if _WORDS.search(text) and not _NOT_FOR_PAGES.match(text)}


def _sources(pattern: str) -> list[str]:
    sources = [path.read_text() for path in SOURCE.glob(f"{pattern}.py")]
    assert sources
    return sources


@pytest.mark.parametrize("modules", ["*/*check*", "**/*diagnostics", "cli/doctor", "transfer/*"])
def test_findings_and_errors_of_the_import_can_be_translated(modules: str) -> None:
    assert [text for source in _sources(modules) for text in _unmarked_texts(source)] == []


@pytest.mark.parametrize(
    "modules", ["accounts/*", "analytics/*", "database/postgresql", "database/sqlite", "links/*", "web/dashboard/**/*"]
)
def test_errors_that_pages_may_show_can_be_translated(modules: str) -> None:
    sources = [source for source in _sources(modules) if "urlshortener.errors" in source]
    details = [call.args[0] for source in sources for call in _calls(ast.parse(source), _ERRORS) if call.args]
    assert [text for detail in details for text in _unmarked(detail) if _WORDS.search(text)] == []


@pytest.mark.parametrize(
    "source",
    ['ok(subject, "primary")', 'advice = "Start it."', 'Message(f"{n} files")', 'Message("%(a)s", a="is full")'],
)
def test_unmarked_text_in_python_is_detected(source: str) -> None:
    assert len(_unmarked_texts(source)) == 1


def test_no_message_is_inside_an_f_string() -> None:
    """Babel does not look into f-strings, so such a message would be missing from the catalogues."""
    hidden = [
        f"{path.relative_to(SOURCE)}:{node.lineno}"
        for path in SOURCE.rglob("*.py")
        for node in ast.walk(ast.parse(path.read_bytes()))
        if isinstance(node, ast.JoinedStr) and re.search(r"\b(Message|plural)\(", ast.unparse(node))
    ]
    assert hidden == []
