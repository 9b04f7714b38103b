"""Computes the modules (the squares) of a QR code, as specified in ISO/IEC 18004.

segno needs milliseconds for each QR code, which is too slow for a page with dozens. But QR codes of the same
size and error correction level differ only in their data modules. So segno provides the layout once, and this module
fills in the data. The result is the same as that of segno.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import chain, islice, zip_longest
from operator import itemgetter
from typing import Any

import segno
import segno.consts
import segno.encoder

# segno has no type hints for these private modules.
_consts: Any = segno.consts
_encoder: Any = segno.encoder

_VERSIONS, _LEVELS = range(1, 41), "LMQH"
_BYTE_MODE = 0b0100
_PADDING = b"\xec\x11"
_UNSET = 2  # in segno's matrices


@dataclass(frozen=True, slots=True)
class _Layout:
    """What all QR codes with one version (size) and error correction level have in common."""

    width: int
    blocks: Sequence[int]  # the number of data bytes in each block
    correction_bytes: int  # in each block
    place: Callable[[str], Sequence[str]]  # returns the bit for each module, or the last bit if it has no data
    empty: int  # a bit for each module if all data is 0: the fixed patterns and the mask


def qr_matrix(text: str, error_correction: str) -> Sequence[str]:
    """Return the rows of a QR code, with `1` for a dark module and `0` for a light one."""
    content = text.encode()
    version = next(version for version in _VERSIONS if _fits(content, version, error_correction))
    level = next(level for level in reversed(_LEVELS) if _fits(content, version, level))  # higher if there is room
    layout = _layout(version, level)
    data = iter(_encode(content, version) + b"\0" + _PADDING * sum(layout.blocks))
    blocks = [bytes(islice(data, size)) for size in layout.blocks]
    corrections = [_correction(block, layout.correction_bytes) for block in blocks]
    message = _interleave(blocks) + _interleave(corrections)
    bits = f"{int.from_bytes(message):0{8 * len(message)}b}0"
    modules = f"{int(''.join(layout.place(bits)), 2) ^ layout.empty:0{layout.width**2}b}"
    return [modules[start : start + layout.width] for start in range(0, len(modules), layout.width)]


def _fits(content: bytes, version: int, level: str) -> bool:
    capacity_bits: int = _consts.SYMBOL_CAPACITY[version][_consts.ERROR_MAPPING[level]]
    return 8 * (1 + _length_bytes(version) + len(content)) <= capacity_bits


def _length_bytes(version: int) -> int:
    return 1 if version < 10 else 2


def _encode(content: bytes, version: int) -> bytes:
    """Return 4 bits for the mode, the length, the content, and 4 bits that end it."""
    body = len(content).to_bytes(_length_bytes(version)) + content
    return ((_BYTE_MODE << 8 * len(body) | int.from_bytes(body)) << 4).to_bytes(len(body) + 1)


def _interleave(blocks: Sequence[bytes]) -> bytes:
    return bytes(byte for byte in chain(*zip_longest(*blocks)) if byte is not None)


def _correction(block: bytes, size: int) -> bytes:
    """Return the Reed-Solomon code of a block: the remainder of its division by the generator polynomial."""
    multiples, highest = _generator_multiples(size), 8 * (size - 1)
    remainder, lower_bytes = 0, (1 << highest) - 1
    for byte in block:
        remainder = (remainder & lower_bytes) << 8 ^ multiples[remainder >> highest ^ byte]
    return remainder.to_bytes(size)


@cache
def _generator_multiples(size: int) -> Sequence[int]:
    """Return the generator polynomial multiplied by 0 to 255. Each byte of a result is a coefficient."""
    products = (
        bytes(_consts.GALIOS_EXP[_consts.GALIOS_LOG[factor] + exponent] for exponent in _consts.GEN_POLY[size])
        for factor in range(1, 256)
    )
    return [0, *map(int.from_bytes, products)]


@cache
def _layout(version: int, level: str) -> _Layout:
    # There are eight masks for a QR code. All are readable, and choosing the best one would take much longer.
    sample = segno.make_qr("", version=version, error=level, boost_error=False, mask=0)
    width = len(sample.matrix)
    groups = _consts.ECC[version][_consts.ERROR_MAPPING[level]]
    message_bits = 8 * sum(group.num_blocks * group.num_total for group in groups)
    patterns = _encoder.make_matrix(width, width)
    _encoder.add_finder_patterns(patterns, width, width)
    _encoder.add_alignment_patterns(patterns, width, width)
    sources, empty = [message_bits] * width**2, [bit for row in sample.matrix for bit in row]
    for position, (x, y) in enumerate((x, y) for x, y in _zigzag(width) if patterns[y][x] == _UNSET):
        sources[y * width + x] = min(position, message_bits)
        empty[y * width + x] = int((x + y) % 2 == 0)  # mask 0
    return _Layout(
        width,
        blocks=[group.num_data for group in groups for _ in range(group.num_blocks)],
        correction_bytes=groups[0].num_total - groups[0].num_data,
        place=itemgetter(*sources),
        empty=int("".join(map(str, empty)), 2),
    )


def _zigzag(width: int) -> Iterator[tuple[int, int]]:
    """Yield x and y in the order of the data: from the right, up and down in pairs of columns. Column 6 has no data."""
    for pair, right in enumerate([*range(width - 1, 6, -2), 5, 3, 1]):
        for y in range(width) if pair % 2 else reversed(range(width)):
            yield from ((right, y), (right - 1, y))
