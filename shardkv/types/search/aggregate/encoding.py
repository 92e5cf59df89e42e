"""Rows as RESP, in small pieces, so that neither many rows nor a long list in one of them holds up other clients."""

import math
from collections.abc import Iterator, Sequence
from itertools import repeat
from typing import Final

from shardkv.module import Simple
from shardkv.resp.encoder import encode
from shardkv.resp.replies import EncodedParts, Reply

from ..arguments import number_text
from ..documents import WIDE_ROW
from ..expressions.values import NULL, Value
from ..results.loops import encode_rows, number_texts
from ..results.reply import marked_sort_key
from ..slicing import pieces_of
from . import loops
from .batches import ALL_FIELDS, Batch, displayed
from .collecting import Entry
from .plan import Layout

_VALUES_PER_PIECE: Final = 512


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
        """The bytes of a batch. An empty piece is only a chance to take a break."""
        if not self._layout.content:
            yield from (start + self._end for start in self._starts(batch))
            return
        columns: list[Sequence[Value]] = []
        for name in self._names:
            columns.append(batch.columns.get(displayed(name)) or batch.column(name))
            if len(columns) % WIDE_ROW == 0:
                yield b""
        plain = (loops.all_of_type(column, bytes) or loops.all_of_type(column, float) for column in columns)
        if 0 < len(columns) <= WIDE_ROW and ALL_FIELDS not in batch.columns and not self._expand and all(plain):
            yield from self._uniform_rows(batch, columns)
        else:
            yield from self._rows(self._starts(batch), batch.column(ALL_FIELDS), columns)

    def _sort_keys(self, batch: Batch) -> list[bytes | None]:
        name = self._layout.sort_by
        return [None] * batch.size if name is None else list(map(marked_sort_key, batch.column(name)))

    def _starts(self, batch: Batch) -> Iterator[bytes]:
        """What precedes the properties of each row."""
        if not self._layout.with_sort_keys:
            return repeat(self._start, batch.size)
        return (self._start + self._sort_label + encode(key, self._resp3) for key in self._sort_keys(batch))

    def _map_header(self, size: int) -> bytes:
        return b"%%%d\r\n" % size if self._resp3 else b"*%d\r\n" % (2 * size)

    def _uniform_rows(self, batch: Batch, columns: list[Sequence[Value]]) -> Iterator[bytes]:
        labels = [encode(name, self._resp3) for name in self._names]
        labels[0] = self._content_label + self._map_header(len(columns)) + labels[0]
        if self._layout.with_sort_keys:
            labels, columns = [self._sort_label, *labels], [self._sort_keys(batch), *columns]
        labels[0] = self._start + labels[0]
        count = 1 + _VALUES_PER_PIECE // len(columns)
        for at in range(0, batch.size, count):
            yield encode_rows(labels, [_texts(column[at : at + count]) for column in columns], self._end, self._resp3)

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
                if len(piece) > WIDE_ROW:
                    yield b"".join(piece)
                    piece = []
            yield b"".join((*piece, self._end))

    def _shown(self, value: Value) -> Reply:
        kind = type(value)
        if kind is float and self._expand:
            return int(value) if value.is_integer() and abs(value) < 1 << 63 else value
        if kind is float:
            return _text(value)
        return None if value is NULL else value


def _texts(column: Sequence[Value]) -> Sequence[Value]:
    """A column with its numbers as text, if it has numbers."""
    if type(column[0]) is not float:
        return column
    return list(map(_text, column)) if math.isnan(sum(column)) else number_texts(column)


def _text(number: float) -> bytes:
    return b"-nan" if number != number and math.copysign(1, number) < 0 else number_text(number)
