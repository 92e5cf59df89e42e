"""Encodes and decodes hashes, including field expiry times."""

from struct import Struct
from typing import TYPE_CHECKING, Any, Final

from ...values import listpack
from ...values.corruption import Malformed
from ...values.hashes import HashValue
from ...values.packs import HASH, RECORD, TIMED_HASH
from ...values.timed import LATEST_STORED
from . import opcodes
from .packing import Packing
from .primitives import length_bytes, read_length, read_time
from .rows import Decode, Unpack, read_adopted, read_count, read_large, read_packed, read_strings

if TYPE_CHECKING:
    from ...config import Config

_TIME: Final = Struct("<q").pack


def encode_hash(value: HashValue, out: list[bytes], packing: Packing) -> int:
    """A listpack or a sequence of strings, with field expiry times if there are any."""
    if times := value.expiries():
        return (_encode_valkey_hash if packing.valkey else _encode_timed_hash)(value, times, out, packing)
    if (small := value.small) is not None and small.kind != RECORD:
        pairs = (word for pair in value.items() for word in pair)
        out.append(packing.blob(bytes(small) if small.kind == HASH else listpack.encode(pairs)))
        return opcodes.HASH_LISTPACK
    out.append(length_bytes(len(value)))
    text = packing.text
    out += [text(field) + text(held) for field, held in value.items()]
    return opcodes.HASH


def _encode_timed_hash(value: HashValue, times: dict[bytes, int], out: list[bytes], packing: Packing) -> int:
    fields = value.as_dict()
    first = min(times.values())
    out.append(_TIME(first))
    if value.encoding != "hashtable":
        late = max(times.values()) + 1
        flat: list[bytes] = []
        for field in sorted(fields, key=lambda field: times.get(field, late)):
            flat += (field, fields[field], b"%d" % times.get(field, 0))
        out.append(packing.blob(listpack.encode(flat)))
        return opcodes.HASH_LISTPACK_TIMES
    out.append(length_bytes(len(fields)))
    text = packing.text
    for field, held in fields.items():
        at = times.get(field)
        out.append(length_bytes(0 if at is None else at - first + 1) + text(field) + text(held))
    return opcodes.HASH_FIELD_TIMES


def _encode_valkey_hash(value: HashValue, times: dict[bytes, int], out: list[bytes], packing: Packing) -> int:
    fields = value.as_dict()
    text = packing.text
    out.append(length_bytes(len(fields)))
    out += [text(field) + text(held) + _TIME(times.get(field, -1)) for field, held in fields.items()]
    return opcodes.HASH_FIELD_TIMES_OLD


def _timed_hash_of(pairs: list[bytes], times: dict[bytes, int], config: Config) -> HashValue:
    value = HashValue.loaded(pairs, config)
    value.set_expiries(times)
    return value


def decode_hash(data: bytes, at: int, config: Config) -> tuple[HashValue, int]:
    """Type 4: a sequence of strings."""
    if large := read_large(opcodes.HASH, data, at, HashValue.is_large, config):
        fields, _, end = large
        return HashValue(fields), end
    count, at = read_count(data, at)
    pairs, at = read_strings(data, at, 2 * count)
    return HashValue.loaded(pairs, config), at


def packed_hash(unpack: Unpack) -> Decode:
    """Types 9 and 13: one packed string."""

    def decode(data: bytes, at: int, config: Config) -> tuple[HashValue, int]:
        pairs, at = read_packed(data, at, unpack)
        return HashValue.loaded(pairs, config), at

    return decode


def decode_hash_listpack(data: bytes, at: int, config: Config) -> tuple[HashValue, int]:
    """Type 16: one listpack."""
    pack, end = read_adopted(data, at, HASH, config.hash_max_listpack_entries, config.hash_max_listpack_value)
    return packed_hash(listpack.decode)(data, at, config) if pack is None else (HashValue(pack), end)


def decode_timed_hash(data: bytes, at: int, config: Config) -> tuple[HashValue, int]:
    """Type 24: each field after its time."""
    first, at = read_time(data, at)
    count, at = read_count(data, at)
    pairs: list[bytes] = []
    times: dict[bytes, int] = {}
    for _ in range(count):
        after, at = read_length(data, at)
        [field, held], at = read_strings(data, at, 2)
        pairs += (field, held)
        if after:
            times[field] = checked_time(first + after - 1)
    return _timed_hash_of(pairs, times, config), at


def decode_timed_listpack(data: bytes, at: int, config: Config) -> tuple[HashValue, int]:
    """Type 25: one listpack of fields, values and times."""
    _, at = read_time(data, at)
    pack, end = read_adopted(data, at, TIMED_HASH, config.hash_max_listpack_entries, config.hash_max_listpack_value)
    if pack is not None:
        return HashValue(pack), end
    triples, at = read_packed(data, at, listpack.decode)
    if len(triples) % 3:
        raise Malformed("a field without a value and a time")
    pairs: list[bytes] = []
    times: dict[bytes, int] = {}
    for field, held, after in zip(triples[::3], triples[1::3], triples[2::3], strict=True):
        pairs += (field, held)
        if not after.isdigit():
            raise Malformed("a field whose expiry time is not a number")
        if after != b"0":
            times[field] = checked_time(int(after))
    return _timed_hash_of(pairs, times, config), at


def decode_valkey_hash(data: bytes, at: int, config: Config) -> tuple[HashValue, int]:
    """Valkey's type 22: a hash whose fields are each followed by their time, -1 for none."""
    count, at = read_count(data, at)
    pairs: list[bytes] = []
    times: dict[bytes, int] = {}
    for _ in range(count):
        [field, held], at = read_strings(data, at, 2)
        expires_at, at = read_time(data, at)
        pairs += (field, held)
        if expires_at != -1:
            times[field] = checked_time(min(expires_at, LATEST_STORED))  # Valkey accepts any time.
    return _timed_hash_of(pairs, times, config), at


def checked_time(at: int) -> int:
    """The stored expiry time of a hash field or a set member. Raises Malformed."""
    if not 0 <= at <= LATEST_STORED:
        raise Malformed("a field with a time out of range")
    return at


def needs_field_times(value: Any) -> bool:
    """Whether this value needs Redis 7.4's RDB version."""
    return type(value) is HashValue and value.next_expiry is not None
