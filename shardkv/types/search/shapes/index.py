"""The index of a GEOSHAPE field."""

import math
from collections.abc import Iterator
from itertools import islice
from typing import Any, Final

from pyroaring import BitMap
from sortedcontainers import SortedList

from ....errors import ReplyError
from ..arguments import Steps
from ..fields.field_index import FieldIndex, Unindexable
from ..schema import Field
from ..tables.column import Column
from .geometry import Box, Point, Shape, intersects, within
from .wkt import BadShape, read_shape

_PAGE: Final = 512
_BYTES_PER_SHAPE: Final = 330
_BYTES_PER_POINT: Final = 112


class ShapeIndex(FieldIndex):
    """Bounding boxes in classes of similar width, each sorted by west side: a query reads one range of each class."""

    def __init__(self, field: Field, on_json: bool) -> None:
        super().__init__(field, on_json)
        self._spherical = not field.flat
        self._rings: Column[tuple[list[list[Point]], tuple[float, ...]]] = Column()  #: and the entry in ``_boxes``
        self._boxes: dict[float, SortedList] = {}
        self.documents = BitMap()
        self._points = 0

    def prepare(self, values: list[Any]) -> Steps[Shape] | None:
        """See FieldIndex."""
        if len(values) > 1:
            raise Unindexable("GEOSHAPE field does not support multiple values")
        text = values[0].encode(errors="replace") if isinstance(values[0], str) else values[0]
        if text is None:
            return None
        if not isinstance(text, bytes):
            raise Unindexable("Invalid JSON type: a GEOSHAPE must be a string")
        return self._read(text)

    def _read(self, text: bytes) -> Steps[Shape]:
        try:
            shape = yield from read_shape(text, self._spherical)
        except BadShape as error:
            raise Unindexable(f"Error indexing geoshape: {error}") from None
        yield from shape.take_apart()
        return shape

    def add(self, doc: int, prepared: Shape) -> None:
        """See FieldIndex."""
        entry = (*prepared.box, doc)
        self._rings.add(doc, (prepared.rings, entry))
        self._boxes.setdefault(_width_class(prepared.box), SortedList()).add(entry)
        self.documents.add(doc)
        self._points += sum(map(len, prepared.rings))

    def remove(self, doc: int) -> None:
        """See FieldIndex."""
        if held := self._rings.pop(doc):
            rings, entry = held
            self._boxes[_width_class(entry)].remove(entry)
            self.documents.discard(doc)
            self._points -= sum(map(len, rings))

    def take_apart(self) -> Iterator[None]:
        """See FieldIndex."""
        yield from self._rings.take_apart()
        for boxes in self._boxes.values():
            while boxes:
                del boxes[-_PAGE:]
                yield

    def memory(self) -> int:
        """See FieldIndex."""
        return len(self._rings) * _BYTES_PER_SHAPE + self._points * _BYTES_PER_POINT

    def matching(self, relation: str, wkt: bytes) -> Steps[BitMap]:
        """The documents whose shape is WITHIN, CONTAINS, INTERSECTS or is DISJOINT from this one."""
        try:
            shape = yield from read_shape(wkt, self._spherical)
        except BadShape as error:
            raise ReplyError(f"Error querying geoshape index: {error}") from None
        holds = within if relation in ("WITHIN", "CONTAINS") else intersects
        everything, found = self.documents.copy(), BitMap()
        west, south, east, north = shape.box
        for shift in (0, -360, 360) if self._spherical else (0,):
            query = None
            for docs in self._candidates((west + shift, south, east + shift, north)):
                for doc in docs:
                    if held := self._rings.get(doc):
                        query = query or (yield from shape.shifted(shift))
                        stored = yield from Shape.of(held[0])
                        pair = (query, stored) if relation == "CONTAINS" else (stored, query)
                        if (yield from holds(*pair)):
                            found.add(doc)
                        yield from stored.take_apart()
                    yield
                yield
        yield from shape.take_apart()
        return everything - found if relation == "DISJOINT" else found

    def _candidates(self, box: Box) -> Iterator[list[int]]:
        """Pages of the documents whose bounding boxes meet ``box``. The index may change between pages."""
        west, south, east, north = box
        for width, boxes in list(self._boxes.items()):
            after: tuple[float, ...] = (west - width,)
            while page := list(islice(boxes.irange(after, (east, math.inf), (False, True)), _PAGE)):
                yield [doc for _, low, right, high, doc in page if right >= west and low <= north and high >= south]
                after = page[-1]


def _width_class(box: tuple[float, ...]) -> float:
    """The next power of two above the width of a box."""
    width = box[2] - box[0]
    return math.ldexp(1, math.frexp(width)[1]) if width else 0.0
