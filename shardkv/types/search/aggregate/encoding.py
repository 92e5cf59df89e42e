"""Rows as RESP, in small pieces, so that neither many rows nor a long list in one of them holds up other clients."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from itertools import repeat

from shardkv.module import Simple
from shardkv.resp.encoder import encode
from shardkv.resp.replies import EncodedParts, Reply

from ..arguments import number_text
from ..expressions.values import NULL, Value
from ..results.reply import marked_sort_key
from ..slicing import pieces_of
from . import loops
from .batches import ALL_FIELDS, Batch, displayed
from .collecting import Entry
from .plan import Layout


def labelled(**fields: Reply) -> dict[Simple, Reply]:
    """A map whose keys are simple strings."""
    return {Simple(name): value for name, value in fields.items()}


def joined(count: int, pieces: Sequence[bytes]) -> EncodedParts:
    """An array of ``count`` elements that are already encoded."""
    return EncodedParts((b"*%d\r\n" % count, *pieces))


class RowEncoder:
    """Encodes each row as a map of its properties. ``wrapped``: inside ``extra_attributes``, as FT.AGGREGATE does."""

    def __init__(self, names: list[bytes], layout: Layout, *, resp3: bool, expand: bool, wrapped: bool) -> None:
        self._names, self._resp3, self._expand = names, resp3, expand
        self._layout = layout
        self._start = self._sort_label = self._content_label = self._end = b""
        if wrapped:
            self._start = self._map_header(1 + layout.with_sort_keys + layout.content)
            self._sort_label, self._content_label = b"+sortkey\r\n", b"+extra_attributes\r\n"
            self._end = b"+values\r\n*0\r\n"

    def pieces(self, batch: Batch) -> Iterator[bytes]:
        """The bytes of a batch."""
        starts = self._starts(batch)
        if not self._layout.content:
            return (start + self._end for start in starts)
        columns = [batch.columns.get(displayed(name)) or batch.column(name) for name in self._names]
        plain = (loops.all_of_type(column, bytes) or loops.all_of_type(column, float) for column in columns)
        if ALL_FIELDS not in batch.columns and not self._expand and all(plain):
            return self._uniform_rows(starts, columns)
        return self._rows(starts, batch.column(ALL_FIELDS), columns)

    def _starts(self, batch: Batch) -> Iterator[bytes]:
        """What precedes the properties of each row."""
        if not self._layout.with_sort_keys:
            return repeat(self._start, batch.size)
        name, start = self._layout.sort_by, self._start + self._sort_label
        values = [None] * batch.size if name is None else batch.column(name)
        return (start + encode(marked_sort_key(value), self._resp3) for value in values)

    def _map_header(self, size: int) -> bytes:
        return b"%%%d\r\n" % size if self._resp3 else b"*%d\r\n" % (2 * size)

    def _uniform_rows(self, starts: Iterator[bytes], columns: list[Sequence[Value]]) -> Iterator[bytes]:
        parts: list[Iterator[bytes]] = [starts, repeat(self._content_label + self._map_header(len(columns)))]
        for name, column in zip(self._names, columns, strict=True):
            texts = column if loops.all_of_type(column, bytes) else map(_text, column)
            parts += (repeat(encode(name, self._resp3)), map(encode, texts, repeat(self._resp3)))
        return map(b"".join, zip(*parts, repeat(self._end), strict=False))

    def _rows(
        self, starts: Iterator[bytes], documents: Sequence[Value], columns: list[Sequence[Value]]
    ) -> Iterator[bytes]:
        for start, document, *values in zip(starts, documents, *columns, strict=True):
            row = {name: value for name, value in zip(self._names, values, strict=True) if value is not None}
            row = row | document | row if document else row
            piece = [start, self._content_label, self._map_header(len(row))]
            for name, value in row.items():
                piece.append(encode(name, self._resp3))
                if isinstance(value, tuple):
                    yield b"".join(piece)
                    yield from pieces_of(value, self._resp3, self._shown, Entry)
                    piece = []
                else:
                    piece.append(encode(self._shown(value), self._resp3))
            yield b"".join((*piece, self._end))

    def _shown(self, value: Value) -> Reply:
        kind = type(value)
        if kind is float and self._expand:
            return int(value) if value.is_integer() and abs(value) < 1 << 63 else value
        if kind is float:
            return _text(value)
        return None if value is NULL else value


def _text(number: float) -> bytes:
    return b"-nan" if number != number and math.copysign(1, number) < 0 else number_text(number)
