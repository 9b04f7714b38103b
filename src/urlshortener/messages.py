"""Marks English texts that pages show in the language of the reader. `web/translation.py` translates them."""

import re
from collections.abc import Mapping
from datetime import datetime
from functools import cache
from typing import Self

_PERCENT_SIGN = re.compile(r"%(?!\(\w+\)s)")


class Message(str):
    """An English text that remembers its template and values, so that it can be translated later.

    The template contains placeholders such as `%(code)s`. It must be a literal, so that `make translations` finds it.
    """

    template: str
    plural_template: str | None = None
    values: Mapping[str, object]

    def __new__(cls, template: str, /, **values: object) -> Self:
        text = fill(template, {name: _in_english(value) for name, value in values.items()}) if values else template
        message = super().__new__(cls, text)
        message.template, message.values = template, values
        return message


def plural(one: str, many: str, num: int, /, **values: object) -> Message:
    """Return a message whose form depends on a number. The placeholder for the number is `%(num)s`."""
    message = Message(one if num == 1 else many, **{"num": num, **values})
    message.template, message.plural_template = one, many
    return message


def without_full_stop(sentence: str) -> str:
    """Remove the full stop from an English sentence. A Message keeps its translations."""
    if not isinstance(sentence, Message):
        return sentence.rstrip(".")
    message = Message(sentence.rstrip("."))
    vars(message).update(vars(sentence))
    return message


def fill(template: str, values: Mapping[str, object]) -> str:
    """Replace the placeholders of a template. Any other `%` is an ordinary character."""
    return _escape_percent_signs(template) % values


def with_plain_numbers(text: object) -> str:
    """Return a text in English. If it is a Message, its numbers have no thousands separators."""
    if isinstance(text, datetime):
        return str(_in_english(text))
    if not isinstance(text, Message) or not text.values:
        return str(text)
    template = text.plural_template if text.plural_template and text.values["num"] != 1 else text.template
    return fill(template, {name: with_plain_numbers(value) for name, value in text.values.items()})


@cache
def _escape_percent_signs(template: str) -> str:
    return _PERCENT_SIGN.sub("%%", template)


def _in_english(value: object) -> object:
    if isinstance(value, datetime):
        return f"{value:%Y-%m-%d %H:%M}"
    return f"{value:,}" if isinstance(value, int) else value
