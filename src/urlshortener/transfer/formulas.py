"""Marks text that a spreadsheet program would execute as a formula."""

import re

_FORMULA = re.compile(r"'*[=+\-@\t\r]")
_ESCAPED_FORMULA = re.compile(r"'+[=+\-@\t\r]")

# In many countries, Excel splits rows at semicolons. It then ignores the quotation marks around a cell, so a semicolon
# or a line break in its text begins another cell.
_INNER_FORMULA = re.compile(r"""(?<=[;\r\n])(?=['"\t]*[=+\-@])""")
_ESCAPED_INNER_FORMULA = re.compile(r"""(?<=[;\r\n])'(?=['"\t]*[=+\-@])""")


def escape_formula(text: str) -> str:
    """Add an apostrophe before each part of a text that looks like a formula. `unescape_formula` removes them."""
    return ("'" if _FORMULA.match(text) else "") + _INNER_FORMULA.sub("'", text)


def unescape_formula(text: str) -> str:
    """Remove the apostrophes that `escape_formula` has added."""
    return _ESCAPED_INNER_FORMULA.sub("", text[1:] if _ESCAPED_FORMULA.match(text) else text)
