"""Shared by the collection codecs: string sequences and packed strings."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from ...extensions import is_compiled
from ...values.packs import LONGEST_MAX, ROWS_MAX, Pack, adopt
from .faults import EmptyValue, Short
from .packing import Packing
from .primitives import read_length, read_string

if is_compiled(".large_loader", __package__):
    from . import large_loader
else:
    large_loader = None  # type: ignore[assignment]  # then the codecs read every element

if TYPE_CHECKING:
    from ...config import Config

#: ``decode(data, at, config)``: the value after the type, and where it ends.
type Decode = Callable[[bytes, int, Config], tuple[Any, int]]
#: ``encode(value, out, packing)``: appends the value's body and returns its type.
type Encode = Callable[[Any, list[bytes], Packing], int]
#: From a packed string to its elements.
type Unpack = Callable[[bytes], list[bytes]]
#: ``is_large(rows, longest, total, config)``: whether a collection whose strings have at least these sizes is large.
type IsLarge = Callable[[int, int, int, Config], bool]


def read_large(kind: int, data: bytes, at: int, is_large: IsLarge, config: Config) -> tuple[Any, Any, int] | None:
    """A set, hash or sorted set in compiled code: its ``Elements``, its ``Order`` or None, and the position after it.
    None leaves the value to the caller: it is small, incomplete or invalid, or the code is not compiled."""
    return None if large_loader is None else large_loader.read_large(kind, data, at, is_large, config)


def read_list_nodes(data: bytes, at: int) -> tuple[list[Pack], int] | None:
    """As ``read_large``, for a list whose nodes are all listpacks that can be used as they are."""
    return None if large_loader is None else large_loader.read_list_nodes(data, at)


def measure_shortfall(kind: int, data: bytes, at: int) -> int:
    """How many bytes a collection is known to lack, without decoding it."""
    return 0 if large_loader is None else large_loader.measure_shortfall(kind, data, at)


def find_last_id(first: int, blob: bytes) -> int | None:
    """The last ID in a stream's node, if compiled code finds the whole listpack valid."""
    return None if large_loader is None else large_loader.find_last_id(first, blob)


def read_strings(data: bytes, at: int, count: int) -> tuple[list[bytes], int]:
    """Read a number of strings. The count is untrusted, so nothing is preallocated."""
    found: list[bytes] = []
    append = found.append
    for _ in range(count):
        length = data[at]
        if length < 64:
            end = at + 1 + length
            append(data[at + 1 : end])
            at = end
        else:
            text, at = read_string(data, at)
            append(text)
    if at > len(data):
        raise Short(at)
    return found, at


def read_count(data: bytes, at: int) -> tuple[int, int]:
    """A number of elements, which is not zero."""
    count, at = read_length(data, at)
    if not count:
        raise EmptyValue(at)
    return count, at


def read_adopted(data: bytes, at: int, kind: int, most: int, longest: int) -> tuple[Pack | None, int]:
    """A listpack, if a collection with these limits can hold it as it is."""
    blob, at = read_string(data, at)
    return adopt(kind, blob, min(most, ROWS_MAX), min(longest, LONGEST_MAX)), at


def read_packed(data: bytes, at: int, unpack: Unpack) -> tuple[list[bytes], int]:
    """The elements of a packed string, which must not be empty."""
    blob, at = read_string(data, at)
    elements = unpack(blob)
    if not elements:
        raise EmptyValue(at)
    return elements, at
