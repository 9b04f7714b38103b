"""Our QR codes are the same as those of segno."""

import random

import pytest
import segno

from urlshortener.web.qr_matrix import qr_matrix


@pytest.mark.parametrize("level", "LMQH")
def test_every_module_is_the_same_as_in_segno(level: str) -> None:
    rng = random.Random(level)
    for length in (*range(64), *range(64, 330, 19)):
        text = "?" + "".join(chr(rng.randrange(33, 127)) for _ in range(length))
        expected = segno.make_qr(text, error=level, mask=0).matrix
        assert qr_matrix(text, level) == ["".join(map(str, row)) for row in expected], text
