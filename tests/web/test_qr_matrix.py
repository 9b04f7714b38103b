"""Our QR codes are the same as those of segno."""

import random
import re

import pytest
import segno

from urlshortener.web.qr_code import inline_qr_code
from urlshortener.web.qr_matrix import qr_matrix


@pytest.mark.parametrize("level", "LMQH")
def test_every_module_is_the_same_as_in_segno(level: str) -> None:
    rng = random.Random(level)
    for length in (*range(64), *range(64, 330, 19)):
        text = "?" + "".join(chr(rng.randrange(33, 127)) for _ in range(length))
        expected = segno.make_qr(text, error=level, mask=0).matrix
        assert qr_matrix(text, level) == ["".join(map(str, row)) for row in expected], text


def test_the_image_in_a_page_has_a_line_through_each_dark_module() -> None:
    drawn: set[tuple[int, int]] = set()
    for left, top, strokes in re.findall(r"M(\d+) (\d+)\.5([mh\d ]*)", inline_qr_code("https://s.example", "cat")):
        x = int(left)
        for light, dark in re.findall(r"m(\d+) 0h(\d+)", strokes):
            x += int(light) + int(dark)
            drawn |= {(column, int(top)) for column in range(x - int(dark), x)}
    rows = segno.make_qr("https://s.example/cat?qr", error="M", mask=0).matrix
    assert drawn == {(x, y) for y, row in enumerate(rows, 4) for x, is_dark in enumerate(row, 4) if is_dark}
