"""The index of a TAG field."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Final

from pyroaring import BitMap

from ..tables.split_dict import SplitDict
from ..text.vocabulary import Vocabulary
from ..text.words import fold
from .field_index import FieldIndex, strings

if TYPE_CHECKING:
    from ..schema import Field

_TAG_OVERHEAD: Final = 90
_BITMAP_OVERHEAD: Final = 220
_BYTES_PER_RECORD: Final = 2


class TagIndex(FieldIndex):
    """The documents of each tag: a bitmap, or just the id while there is only one, as with unique identifiers."""

    def __init__(self, field: Field, on_json: bool) -> None:
        super().__init__(field, on_json)
        self._documents: SplitDict[int | BitMap] = SplitDict()
        self._overhead = 0
        self.tags = Vocabulary()

    def normalize(self, tag: bytes) -> bytes:
        return tag if self.field.case_sensitive else fold(tag)

    def prepare(self, values: list[Any]) -> set[bytes] | None:
        separator = self.field.separator
        tags: set[bytes] = set()
        for value in strings(values, "TAG") if self.on_json else values:
            tags.update(map(self.normalize, map(bytes.strip, value.split(separator)) if separator else (value,)))
        if not self.field.index_empty:
            tags.discard(b"")
        return tags or None

    def add(self, doc: int, prepared: set[bytes]) -> None:
        self.records += len(prepared)
        for tag in prepared:
            held = self._documents.get(tag)
            if held is None:
                self._documents[tag] = doc
                self.tags.add(tag)
                self._overhead += _TAG_OVERHEAD + len(tag)
            elif isinstance(held, int):
                self._documents[tag] = BitMap((held, doc))
                self._overhead += _BITMAP_OVERHEAD
            else:
                held.add(doc)

    def documents(self, tag: bytes) -> BitMap:
        """The documents with a tag in its normal form. The caller must not change the bitmap."""
        held = self._documents.get(tag)
        return held if isinstance(held, BitMap) else BitMap(() if held is None else (held,))

    def sweep(self, dead: BitMap) -> Iterator[None]:
        for batch in self.tags.starting():
            for count, tag in enumerate(batch):
                self._sweep_tag(tag, dead)
                if count % 64 == 0:
                    yield

    def _sweep_tag(self, tag: bytes, dead: BitMap) -> None:
        held = self.documents(tag)
        kept = held - dead
        self.records -= len(held) - len(kept)
        if len(held) > 1 >= len(kept):
            self._overhead -= _BITMAP_OVERHEAD
        if not kept:
            self._documents.pop(tag)
            self.tags.remove(tag)
            self._overhead -= _TAG_OVERHEAD + len(tag)
        elif len(kept) < len(held):
            self._documents[tag] = kept if len(kept) > 1 else kept.min()

    def take_apart(self) -> Iterator[None]:
        yield from self.tags.take_apart()
        yield from self._documents.take_apart()

    @property
    def posting_bytes(self) -> int:
        return _BYTES_PER_RECORD * self.records

    def memory(self) -> int:
        return self._overhead + self.posting_bytes
