"""Sets to bytes and back."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...resp.numbers import integer_of
from ...values import listpack
from ...values.corruption import Malformed
from ...values.packs import SET, IntSet
from ...values.sets import SetValue
from . import intset, opcodes
from .faults import EmptyValue
from .packing import Packing
from .primitives import length_bytes, read_string
from .rows import read_adopted, read_count, read_large, read_packed, read_strings

if TYPE_CHECKING:
    from ...config import Config


def encode_set(value: SetValue, out: list[bytes], packing: Packing) -> int:
    """An intset or a sequence of strings."""
    if isinstance(small := value.small, IntSet):
        out.append(packing.blob(bytes(small)))
        return opcodes.SET_INTSET
    out.append(length_bytes(len(value)))
    out += map(packing.text, value)
    return opcodes.SET


def decode_set(data: bytes, at: int, config: Config) -> tuple[SetValue, int]:
    """Type 2: a sequence of strings."""
    count, first = read_count(data, at)
    may_be_intset = count <= config.set_max_intset_entries and integer_of(read_string(data, first)[0]) is not None
    if not may_be_intset and (large := read_large(opcodes.SET, data, at, SetValue.is_large, config)):
        elements, _, end = large
        return SetValue(elements), end
    members, at = read_strings(data, first, count)
    return SetValue.loaded(members, config), at


def decode_intset(data: bytes, at: int, config: Config) -> tuple[SetValue, int]:
    """Type 11: integers."""
    blob, at = read_string(data, at)
    numbers = intset.decode(blob)
    if not numbers:
        raise EmptyValue(at)
    value = SetValue(numbers)
    value.expect(len(numbers), config)
    return value, at


def decode_set_listpack(data: bytes, at: int, config: Config) -> tuple[SetValue, int]:
    """Type 20: one listpack."""
    pack, end = read_adopted(data, at, SET, config.set_max_listpack_entries, config.set_max_listpack_value)
    if pack is not None:
        return SetValue(pack), end
    members, at = read_packed(data, at, listpack.decode)
    if len(set(members)) != len(members):
        raise Malformed("a duplicate element")
    return SetValue.packed(members, config), at
