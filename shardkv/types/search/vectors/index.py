"""The index of a VECTOR field."""

from array import array
from collections.abc import Iterator, Mapping
from typing import Any, Final

from pyroaring import BitMap

from ....errors import ReplyError
from ...json.api import compile_path
from ..arguments import Steps
from ..fields.field_index import FieldIndex, Unindexable
from ..schema import Field
from .attributes import Tuning, read_attributes
from .elements import pack
from .store import VectorStore

_NUMBERS: Final = {int, float}
_BAD_QUERY: Final = "Error parsing vector similarity query"


class VectorIndex(FieldIndex):
    """Validates vectors and queries, and replaces the store once most of its slots belong to removed documents."""

    def __init__(self, field: Field, on_json: bool) -> None:
        super().__init__(field, on_json)
        assert field.vector is not None
        self.spec = field.vector
        self._size = self.spec.size
        self._default_tuning = read_attributes(self.spec, {}, ranged=False, filtered=False)
        self._store = VectorStore(self.spec)
        self._successor: VectorStore | None = None

    def prepare(self, values: list[Any]) -> list[bytes] | None:
        """See FieldIndex."""
        if not self.on_json:
            if len(values[0]) != self._size:
                raise Unindexable(f"Could not add vector with blob size {len(values[0])} (expected size {self._size})")
            return [bytes(values[0])]
        return [self._packed(value) for value in values if value is not None] or None

    def _packed(self, value: object) -> bytes:
        if not isinstance(value, list):
            raise Unindexable("Invalid JSON type: a vector must be an array of numbers")
        if len(value) != self.spec["DIM"]:
            raise Unindexable(f"Invalid vector length. Expected {self.spec['DIM']}, got {len(value)}")
        if not _NUMBERS.issuperset(map(type, value)):
            at = next(at for at, item in enumerate(value) if type(item) not in _NUMBERS)
            raise Unindexable(f"Invalid vector element at index {at}")
        try:
            return pack(self.spec["TYPE"], value)
        except ValueError as error:
            raise Unindexable(f"Invalid vector element: {error}") from None

    def add(self, doc: int, prepared: list[bytes]) -> None:
        """See FieldIndex."""
        self._store.add(doc, prepared)
        self.records = len(self._store.live)
        if self._successor is not None:
            self._successor.add(doc, prepared)

    def remove(self, doc: int) -> None:
        """See FieldIndex."""
        self._store.remove(doc)
        self.records = len(self._store.live)
        if self._successor is not None:
            self._successor.remove(doc)

    def sweep(self, dead: BitMap) -> Iterator[None]:
        """Copy the live vectors into a new store. The old one answers queries meanwhile; writes go to both."""
        store = self._store
        if self._successor is not None or len(store.owners) <= 2 * len(store.live):
            return
        successor = self._successor = VectorStore(self.spec)
        try:
            for doc in store.documents.copy():
                if blobs := store.vectors_of(doc):
                    successor.add(doc, blobs)
                yield
            self._store = successor
        finally:
            self._successor = None

    def memory(self) -> int:
        """See FieldIndex."""
        return self._store.memory() + (self._successor.memory() if self._successor else 0)

    @property
    def deleted(self) -> int:
        """The vectors of removed documents that are still stored."""
        return len(self._store.owners) - len(self._store.live)

    def summary(self) -> dict[str, object]:
        """What FT.DEBUG VECSIM_INFO shows."""
        store = self._store
        return {
            "ALGORITHM": "FLAT" if store.graph is None else "HNSW",
            "TYPE": self.spec["TYPE"],
            "DIMENSION": self.spec["DIM"],
            "METRIC": self.spec["DISTANCE_METRIC"],
            "IS_MULTI_VALUE": int(self.on_json and not compile_path(self.field.path).is_single),
            "INDEX_SIZE": len(store.live),
            "INDEX_LABEL_COUNT": len(store.documents),
            "MEMORY": self.memory(),
            "LAST_SEARCH_MODE": store.last_search,
        }

    def nearest(
        self, blob: bytes, k: int, allowed: BitMap | None, attributes: Mapping[bytes, bytes]
    ) -> Steps[dict[int, float]]:
        """The distances of the ``k`` nearest documents among ``allowed`` (None: all)."""
        self._check_size(blob)
        tuning = self._default_tuning
        if attributes:
            tuning = read_attributes(self.spec, attributes, ranged=False, filtered=allowed is not None)
        return self._store.nearest(blob, k, allowed, tuning)

    def nearest_at_once(self, blob: bytes, k: int, tuning: Tuning) -> dict[int, float] | None:
        """``nearest`` among all documents, if the vector is valid and the search is short."""
        return self._store.nearest_at_once(blob, k, tuning) if len(blob) == self._size else None

    def within(self, blob: bytes, radius: float, attributes: Mapping[bytes, bytes]) -> Steps[dict[int, float]]:
        """The distances of the documents that are at most ``radius`` away."""
        self._check_size(blob)
        if radius < 0:
            raise ReplyError(f"{_BAD_QUERY}: negative radius ({radius:g}) given in a range query")
        if self.spec["TYPE"] != "FLOAT64":
            radius = array("f", (radius,))[0]  # as distances are rounded
        return self._store.within(blob, radius, read_attributes(self.spec, attributes, ranged=True, filtered=False))

    def _check_size(self, blob: bytes) -> None:
        if len(blob) != self._size:
            raise ReplyError(
                f"{_BAD_QUERY}: query vector blob size ({len(blob)}) does not match index's expected size "
                f"({self._size})."
            )
