"""Sets to bytes and back."""

from typing import TYPE_CHECKING

from ...resp.numbers import integer_of
from ...values import listpack
from ...values.corruption import Malformed
from ...values.packs import SET, TIMED_SET, IntSet
from ...values.sets import SetValue
from ...values.timed_sets import TimedSet
from . import intset, opcodes
from .faults import EmptyValue
from .hash_codec import checked_time
from .packing import Packing
from .primitives import length_bytes, read_length, read_string, read_time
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


# ---- with expiry times


def encode_timed_set(value: TimedSet, out: list[bytes], packing: Packing) -> int:
    """The earliest time, and the members with theirs. A set that has no times left is written as any other."""
    times = value.expiries()
    if not times:
        return encode_set(value, out, packing)
    first = min(times.values())
    out.append(first.to_bytes(8, "little"))
    if value.rests:  # The earliest comes first, as in the listpack of a hash.
        rows = [(member, b"%d" % times[member]) for member in sorted(times, key=times.__getitem__)]
        rows += [(member, b"0") for member in value if member not in times]
        out.append(packing.blob(listpack.encode(word for row in rows for word in row)))
        return opcodes.SET_LISTPACK_TIMES
    out.append(length_bytes(len(value)))
    out += [length_bytes(times.get(member, first - 1) - first + 1) + packing.text(member) for member in value]
    return opcodes.SET_MEMBER_TIMES


def decode_timed_listpack(data: bytes, at: int, config: Config) -> tuple[TimedSet, int]:
    """Type 34: one listpack of members and times."""
    _, at = read_time(data, at)
    pack, end = read_adopted(data, at, TIMED_SET, config.set_max_listpack_entries, config.set_max_listpack_value)
    if pack is not None:
        return TimedSet(pack), end
    pairs, at = read_packed(data, at, listpack.decode)
    members, times = pairs[::2], [time for time in map(integer_of, pairs[1::2]) if time is not None]
    if len(times) != len(members):
        raise Malformed("a member whose expiry time is missing or not a number")
    given = {member: checked_time(time) for member, time in zip(members, times, strict=True) if time}
    return _timed_set_of(members, given, config), at


def decode_timed_set(data: bytes, at: int, config: Config) -> tuple[TimedSet, int]:
    """Type 35: each member after its time."""
    first, at = read_time(data, at)
    count, at = read_count(data, at)
    members: list[bytes] = []
    times: dict[bytes, int] = {}
    for _ in range(count):
        after, at = read_length(data, at)
        member, at = read_string(data, at)
        members.append(member)
        if after:
            times[member] = checked_time(first + after - 1)
    return _timed_set_of(members, times, config), at


def _timed_set_of(members: list[bytes], times: dict[bytes, int], config: Config) -> TimedSet:
    value = TimedSet.replacing(SetValue.loaded(members, config), config)
    value.set_expiries(times)
    return value
