"""The hash value: fields with values and optional expiry times.

A hash has one of four forms. *Packed* is one bytes object (``packing``), used for new small hashes and, through
``rest``, for idle ones. *Kept* is the undecoded listpack that it was loaded from. *Live* is a dict or, when large,
``Buckets``. OBJECT ENCODING is tracked separately: ``listpack`` until a limit is exceeded, then always ``hashtable``.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from sys import getsizeof
from typing import TYPE_CHECKING, ClassVar, Final, Protocol, TypeAlias

from .buckets import Elements
from .corruption import DamagedValue, Malformed
from .deadlines import Deadlines
from .listpack import Listpack, elements_of, keep
from .memory_account import Accounted
from .packing import TINY, WIDE_MAP, pack_map, pack_wide_map, packed_length, unpack_map
from .random_picks import LARGE, pick, sample, walk

if TYPE_CHECKING:
    from random import Random

Packed: TypeAlias = "bytes | Listpack"
Fields: TypeAlias = "dict[bytes, bytes] | Elements[bytes]"

#: A ``hashtable`` is packed up to this many fields, and bytes of fields and values: a record with a longer value.
RECORD_FIELDS_MAX: Final = 64
RECORD_BYTES_MAX: Final = 8192

_OBJECT: Final = 56  #: bytes of the object itself


class HashLimits(Protocol):
    """The configured size limits of the ``listpack`` encoding."""

    @property
    def hash_max_listpack_entries(self) -> int:
        """The maximum number of fields."""

    @property
    def hash_max_listpack_value(self) -> int:
        """The longest field or value, in bytes."""


def _unpack(data: Packed) -> dict[bytes, bytes]:
    """Decode a packed or kept hash into a new dict. Raises DamagedValue."""
    if type(data) is bytes:
        return unpack_map(data)
    words = elements_of(data)  # type: ignore[arg-type]  # a Listpack then
    fields = dict(zip(words[::2], words[1::2], strict=True)) if len(words) % 2 == 0 else {}
    if 2 * len(fields) != len(words):
        raise DamagedValue("a field without a value, or a duplicate field")
    return fields


def _is_record(fields: dict[bytes, bytes]) -> bool:
    if len(fields) > RECORD_FIELDS_MAX:
        return False
    return sum(map(len, fields)) + sum(map(len, fields.values())) <= RECORD_BYTES_MAX


class HashValue(Accounted):
    """A hash. Methods that change it take the current limits."""

    __slots__ = ("_data", "_table", "times")

    type_name: ClassVar[str] = "hash"

    def __init__(self, fields: dict[bytes, bytes] | None = None) -> None:
        self._data: Packed | Fields = fields if fields is not None else {}
        self._table = False
        self.times: Deadlines | None = None  #: None until the first field was given a time

    @classmethod
    def of(cls, pairs: Sequence[bytes], limits: HashLimits) -> HashValue:
        """A new hash from field, value, field, value ..."""
        made = cls()
        made.update(pairs, limits)
        made.rest()  # pack at once, to avoid fragmenting memory
        return made

    @classmethod
    def resting(cls, pairs: list[bytes], limits: HashLimits) -> HashValue:
        """A new hash from field, value, field, value ..., packed at once. Raises Malformed if they are invalid."""
        words = iter(pairs)
        try:
            fields = dict(zip(words, words, strict=True))
        except ValueError:
            raise Malformed("a field without a value") from None
        if 2 * len(fields) != len(pairs):
            raise Malformed("a duplicate field")
        if len(fields) > limits.hash_max_listpack_entries or max(map(len, pairs)) > limits.hash_max_listpack_value:
            return cls.of(pairs, limits)
        made = cls()
        made._data = pack_map(fields)
        return made

    @classmethod
    def kept(cls, blob: bytes, limits: HashLimits) -> HashValue | None:
        """A hash that decodes this listpack on first access; None if the listpack is unsuitable."""
        pack = keep(blob, 2 * limits.hash_max_listpack_entries)
        if pack is None or pack.elements % 2:
            return None
        made = cls.__new__(cls)
        made._data = pack
        made._table = False
        made.times = None
        return made

    # ---- reading

    @property
    def listpack(self) -> Listpack | None:
        """The listpack that it was loaded from, if not yet decoded."""
        data = self._data
        return data if type(data) is Listpack else None

    def unfold(self) -> None:
        """Decode a kept listpack now. Raises DamagedValue."""
        if self.listpack is not None:
            self._data = pack_map(self.as_dict())

    @property
    def encoding(self) -> str:
        """The name for OBJECT ENCODING."""
        if self._table:
            return "hashtable"
        return "listpack" if self.times is None else "listpackex"

    @property
    def fields(self) -> Fields:
        """The live mapping; a packed hash is unpacked."""
        data = self._data
        if isinstance(data, bytes):
            data = self._data = _unpack(data)
        return data

    def __len__(self) -> int:
        data = self._data
        if isinstance(data, bytes):
            return data.elements // 2 if type(data) is Listpack else packed_length(data)
        return len(data)

    def __contains__(self, field: bytes) -> bool:
        return self.get(field) is not None

    def get(self, field: bytes) -> bytes | None:
        """The value of a field, or None."""
        data = self._data
        if isinstance(data, bytes):
            if type(data) is bytes and packed_length(data) <= TINY:
                return unpack_map(data).get(field)
            return self.fields.get(field)
        return data.get(field)

    def get_many(self, fields: Sequence[bytes]) -> list[bytes | None]:
        """The values of some fields, None for each that is not there."""
        data = self._data
        if isinstance(data, bytes):
            tiny = type(data) is bytes and packed_length(data) <= TINY
            data = unpack_map(data) if tiny else self.fields
        return [data.get(field) for field in fields]

    def plain_fields(self) -> dict[bytes, bytes] | None:
        """All fields, to be read only; None if the hash is large or has field expiry. A packed hash stays packed."""
        data = self._data
        if self.times is not None:
            return None
        return data if type(data) is dict else _unpack(data) if isinstance(data, bytes) else None

    def as_dict(self) -> dict[bytes, bytes]:
        """A new dict with everything."""
        data = self._data
        if type(data) is dict:
            return data.copy()
        if isinstance(data, bytes):
            return _unpack(data)
        return dict(data.items())

    def items(self) -> Iterable[tuple[bytes, bytes]]:
        """All pairs, without a copy of a large hash. The hash must not change meanwhile."""
        data = self._data
        return (_unpack(data) if isinstance(data, bytes) else data).items()

    def pick(self, rng: Random) -> bytes:
        """A random field. The hash must not be empty."""
        return pick(self.fields, rng)

    def sample(self, rng: Random, count: int) -> list[bytes]:
        """``count`` different random fields, ``count`` being at most the length."""
        return sample(self.fields, rng, count)

    def scan(self, cursor: int, count: int) -> tuple[int, dict[bytes, bytes]]:
        """One scan step: the next cursor (0: the end) and about ``count`` read-only pairs."""
        return walk(self.fields, cursor, count)

    # ---- changing

    def update(self, pairs: Sequence[bytes], limits: HashLimits, *, keep_times: bool = False) -> int:
        """Set field, value, field, value ...; how many fields are new. They lose their TTLs unless ``keep_times``."""
        data = self._data
        if type(data) is Elements and self.times is None and self._table and len(pairs) == 2:
            return int(data.put(pairs[0], pairs[1]))
        if isinstance(data, bytes):
            data = self.fields
        before = len(data)
        if len(pairs) == 2:
            field, value = pairs
            data[field] = value
            size = max(len(field), len(value))
        else:
            size = len(max(pairs, key=len))
            words = iter(pairs)
            for field, value in zip(words, words, strict=True):
                data[field] = value
        after = len(data)
        if not self._table:
            most, longest = limits.hash_max_listpack_entries, limits.hash_max_listpack_value
            # A long argument list converts to a hashtable even if it repeats fields.
            self._table = after > most or len(pairs) > 2 * most or size > longest
        if after > LARGE and type(data) is dict:
            self._data = Elements(data)
        if self.times is not None and not keep_times:
            for field in pairs[::2]:
                self.times.drop(field)
        return after - before

    def delete(self, field: bytes) -> bool:
        """Remove a field; whether it existed."""
        if self.fields.pop(field, None) is None:
            return False
        if self.times is not None:
            self.times.drop(field)
        return True

    @property
    def rests(self) -> bool:
        """Whether it is in the packed form."""
        return isinstance(self._data, bytes)

    def rest(self) -> bool:
        """Pack the hash if it is eligible; whether it was packed."""
        data = self._data
        if type(data) is not dict or not data or (self._table and not _is_record(data)):
            return False
        self._data = pack_wide_map(data) if self._table else pack_map(data)
        return True

    # ---- field expiration

    def expiry(self, field: bytes) -> int | None:
        """When a field expires, or None."""
        return None if self.times is None else self.times.get(field)

    @property
    def next_expiry(self) -> int | None:
        """When the next field expires, or None."""
        return None if self.times is None else self.times.next

    def make_room_for_times(self) -> Deadlines:
        """Get or create the table of field expiry times."""
        if self.times is None:
            self.times = Deadlines()
        return self.times

    def expire_at(self, field: bytes, at: int) -> None:
        """Set the expiry time of an existing field."""
        self.make_room_for_times().set(field, at)

    def persist(self, field: bytes) -> bool:
        """Remove a field's expiry time; whether it had one."""
        return self.times is not None and self.times.drop(field)

    def expire_fields(self, now: int, limit: int) -> list[bytes]:
        """Remove up to ``limit`` fields that expired before ``now``, and return their names, earliest first."""
        if self.times is None:
            return []
        due = self.times.due(now, limit)
        if due:
            fields = self.fields
            for field in due:
                del fields[field]
        return due

    def expire_among(self, now: int, fields: Iterable[bytes]) -> list[bytes]:
        """Remove those of ``fields`` that expired before ``now``, and return their names."""
        gone: list[bytes] = []
        for field in fields:
            at = self.expiry(field)
            if at is not None and at < now:
                self.delete(field)
                gone.append(field)
        return gone

    def among(self, now: int, fields: Iterable[bytes]) -> HashValue:
        """A new hash with those of ``fields`` that exist and have not expired at ``now``."""
        made = HashValue({})
        for field in fields:
            text, at = self.get(field), self.expiry(field)
            if text is not None and (at is None or at >= now):
                made.fields[field] = text
                if at is not None:
                    made.expire_at(field, at)
        return made

    # ---- for the keyspace

    def copy(self) -> HashValue:
        """An independent copy."""
        made = HashValue()
        data = self._data
        if isinstance(data, bytes):
            made._data = data
        else:
            made._data = Elements(data) if len(data) > LARGE else self.as_dict()
        made._table = self._table
        made.times = None if self.times is None else self.times.copy()
        return made

    def take_apart(self) -> Iterator[object]:
        """Free the hash incrementally, one batch per iteration. It must not be used afterwards."""
        if isinstance(self._data, Elements):
            yield from self._data.take_apart()
        if self.times is not None:
            yield from self.times.take_apart()

    def digest_items(self) -> Iterator[tuple[bytes, bytes]]:
        """All pairs, for DEBUG DIGEST."""
        return iter(self.items())

    def memory(self, samples: int | None = 8) -> int:
        """The approximate size in bytes. A live hash is estimated from a sample of fields (None: all)."""
        data = self._data
        times = 0 if self.times is None else self.times.memory()
        if isinstance(data, bytes):
            return _OBJECT + getsizeof(data) + times
        if isinstance(data, Elements):
            return _OBJECT + data.memory(samples) + times
        size = len(data)
        if not size:
            return _OBJECT + getsizeof(data) + times
        pairs = list(islice(data.items(), samples))
        each = sum(getsizeof(field) + getsizeof(value) for field, value in pairs) / len(pairs)
        return _OBJECT + getsizeof(data) + int(each * size) + times

    def check(self) -> None:
        """Assert the invariants."""
        data = self._data
        if isinstance(data, bytes):
            assert self._table == (type(data) is bytes and data[0] == WIDE_MAP)
            assert len(self) == len(_unpack(data))
        elif isinstance(data, Elements):
            data.check()
        else:
            assert type(data) is dict
            assert len(data) <= LARGE
        if self.times is not None:
            self.times.check()
            held = self.as_dict()
            assert all(field in held for field, _ in self.times.items())
