"""What the index of one field does, whatever its type."""

from abc import ABC, abstractmethod
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pyroaring import BitMap

    from ..schema import Field


class Unindexable(Exception):
    """A value does not fit its field, which therefore stays out of the index."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.text = text


class FieldIndex(ABC):
    """Finds documents by the values of one field.

    Document ids only grow: a key that is written again gets a new one. Results may contain removed documents,
    because every query is intersected with the live ones.
    """

    def __init__(self, field: Field, on_json: bool) -> None:
        self.field = field
        self.on_json = on_json
        self.records = 0  #: indexed values, for FT.INFO

    @abstractmethod
    def prepare(self, values: list[Any]) -> Any:
        """Convert a hash field's value or a JSONPath's matches for ``add``; None if there is nothing to index.

        Changes nothing. Raises Unindexable. If it would take long, it may return a generator that does it in slices;
        a failure there keeps only this field out.
        """

    @abstractmethod
    def add(self, doc: int, prepared: Any) -> None:
        """Index a document."""

    def remove(self, doc: int) -> None:
        """A document was removed, which may not have had this field. By default that is left to ``sweep``."""
        return

    def sweep(self, dead: BitMap) -> Iterator[None]:
        """Free what removed documents still occupy, in slices."""
        return iter(())

    def take_apart(self) -> Iterator[None]:
        """The index was dropped: free in slices what would take too long at once."""
        return iter(())

    @abstractmethod
    def memory(self) -> int:
        """The approximate size in bytes, in constant time."""


def scalars(values: list[Any]) -> list[Any]:
    """The matches of a JSONPath, or the elements of the array that is its only match; without nulls."""
    elements = values[0] if len(values) == 1 and isinstance(values[0], list) else values
    return [element for element in elements if element is not None]


def strings(values: list[Any], kind: str) -> list[bytes]:
    """The strings among the matches of a JSONPath. Raises Unindexable for other types; a TAG may be one boolean."""
    found = []
    for value in scalars(values):
        if isinstance(value, str):
            found.append(value.encode("utf-8", "surrogatepass"))
        elif values != [value] and kind != "GEO":
            raise Unindexable("TEXT/TAG fields can only contain strings or nulls")
        elif isinstance(value, bool) and kind == "TAG":
            found.append(b"true" if value else b"false")
        else:
            raise wrong_json_type(value)
    return found


def wrong_json_type(value: object) -> Unindexable:
    """The failure for a JSON value that its field cannot hold."""
    if isinstance(value, bool):
        return Unindexable("Invalid JSON type: Boolean type can be represent only TAG field")
    if isinstance(value, str):
        return Unindexable("Invalid JSON type: String type can represent only TEXT, TAG, GEO or GEOMETRY field")
    if isinstance(value, int | float):
        return Unindexable("Invalid JSON type: Numeric type can represent only NUMERIC field")
    if isinstance(value, list):
        return Unindexable("Invalid JSON type: Arrays within arrays cannot be indexed")
    return Unindexable("Invalid JSON type: Object type can represent only GEOMETRY field")
