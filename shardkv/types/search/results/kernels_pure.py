"""The loops over the rows of a reply. ``kernels.pyx`` is the same, compiled."""

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

from shardkv.resp.encoder import encode

from ..arguments import number_text, to_number

if TYPE_CHECKING:
    from ..text.analysis import Variants

#: A word of a text that matches the query: its start, its end, its position, and the term that it matches.
type Occurrence = tuple[int, int, int, bytes]

_WORD: Final = re.compile(rb"[^\0]+")


def number_texts(numbers: Sequence[float]) -> list[bytes]:
    """``number_text`` of each."""
    return list(map(number_text, numbers))


def pick_fields(
    docs: Sequence[int], hashes: list[dict[bytes, bytes]], picks: list[tuple[bytes, Any, bool]], whole: bool
) -> list[dict[bytes, bytes]]:
    """The fields of each row: those of ``picks`` that have a value and, with ``whole``, all of its hash.

    A pick is a name, where its value is (a field of the hash, or a dict by document), and whether that is a number.
    """
    rows = []
    for doc, fields in zip(docs, hashes, strict=True):
        row = {}
        for name, place, numeric in picks:
            value: Any = fields.get(place) if type(place) is bytes else place.get(doc)
            if numeric and type(value) is bytes:
                value = to_number(value)
            if value is not None:
                row[name] = number_text(value) if numeric else value
        rows.append(row | fields if whole else row)
    return rows


def find_words(
    layout: bytes,
    start: int,
    end: int,
    position: int,
    variants: Variants,
    wanted: dict[bytes, int],
    found: list[Occurrence],
) -> int:
    """Append the words between NUL bytes that have a wanted term to ``found``. Returns the position of the last word,
    counted on from ``position`` without stop words."""
    for word in _WORD.finditer(layout, start, end):
        terms = variants[word[0]]
        position += bool(terms)
        for term in terms:
            if term in wanted:
                found.append((word.start(), word.end(), position, term))
                break
    return position


def encode_rows(labels: list[bytes], columns: list[Sequence[Any]], end: bytes, resp3: bool) -> bytes:
    """Row by row: each value in RESP after the label of its column, and then ``end``."""
    return b"".join(
        b"".join(label + encode(value, resp3) for label, value in zip(labels, row, strict=True)) + end
        for row in zip(*columns, strict=True)
    )
