"""The hash value: fields with values and optional expiry times.

A small hash is a ``Pack`` in the order of insertion, and a large one is ``Elements``. As in Redis it is a ``listpack``
until it has too many fields or too long a value, and a ``hashtable`` from then on. A *record*, a ``hashtable`` with few
fields such as a job or a session, still has the compact encoding.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from typing import TYPE_CHECKING, ClassVar, Final, Protocol

from .buckets import Elements
from .corruption import Malformed
from .deadlines import Deadlines
from .listpack import EMPTY
from .packs import HASH, RECORD, TIMED_HASH, Pack, fits
from .random_picks import pick, sample
from .timed import TimedCollection, Wording

if TYPE_CHECKING:
    from random import Random


#: The most fields of a record, and the most bytes that it may have together with the text that is added to it.
RECORD_FIELDS_MAX: Final = 64
RECORD_BYTES_MAX: Final = 8192
#: A hash with more fields is not copied for a search.
_COPIED_MAX: Final = 1024


class HashLimits(Protocol):
    """The configured size limits of the ``listpack`` encoding."""

    @property
    def hash_max_listpack_entries(self) -> int:
        """The maximum number of fields."""

    @property
    def hash_max_listpack_value(self) -> int:
        """The longest field or value, in bytes."""


def _fits(fields: int, length: int, limits: HashLimits) -> bool:
    return fits(fields, length, limits.hash_max_listpack_entries, limits.hash_max_listpack_value)


def _fits_record(fields: int, total: int) -> bool:
    return fields <= RECORD_FIELDS_MAX and EMPTY + total <= RECORD_BYTES_MAX


def _paired(pairs: Sequence[bytes]) -> Iterator[tuple[bytes, bytes]]:
    words = iter(pairs)
    return zip(words, words, strict=True)


class HashValue(TimedCollection):
    """A hash. Methods that change it take the current limits."""

    __slots__ = ()

    type_name: ClassVar[str] = "hash"
    wording: ClassVar[Wording] = Wording("h", "fields", "hdel")

    def __init__(self, data: Pack | Elements[bytes] | None = None) -> None:
        self._data: Pack | Elements[bytes] = Pack(HASH) if data is None else data
        self._times = None

    @classmethod
    def of(cls, pairs: Sequence[bytes], limits: HashLimits) -> HashValue:
        """A new hash from field, value, field, value ... A later value of a field replaces an earlier one."""
        fields = dict(_paired(pairs))
        if _fits(len(pairs) // 2, max(map(len, pairs), default=0), limits):
            kind = HASH
        elif _fits_record(len(pairs) // 2, sum(map(len, pairs))):
            kind = RECORD
        else:
            return cls(Elements(fields))
        return cls(Pack(kind, pairs if 2 * len(fields) == len(pairs) else list(chain.from_iterable(fields.items()))))

    @classmethod
    def loaded(cls, pairs: list[bytes], limits: HashLimits) -> HashValue:
        """Like ``of``, for stored data. Raises Malformed."""
        if len(pairs) % 2:
            raise Malformed("a field without a value")
        made = cls.of(pairs, limits)
        if 2 * len(made) != len(pairs):
            raise Malformed("a duplicate field")
        return made

    @staticmethod
    def is_large(fields: int, longest: int, total: int, limits: HashLimits) -> bool:
        """Whether ``of`` gives the large encoding to so many fields, with names and values of these sizes."""
        return not _fits(fields, longest, limits) and not _fits_record(fields, total)

    # ---- reading

    @property
    def encoding(self) -> str:
        """The name for OBJECT ENCODING."""
        data = self._data
        if not isinstance(data, Pack) or data.kind == RECORD:
            return "hashtable"
        return "listpack" if data.kind == HASH else "listpackex"

    def __contains__(self, field: bytes) -> bool:
        return field in self._data

    def get(self, field: bytes) -> bytes | None:
        """The value of a field, or None."""
        return self._data.get(field)

    def get_many(self, fields: Sequence[bytes]) -> list[bytes | None]:
        """The values of some fields, None for each that is not there."""
        return list(map(self._data.get, fields))

    def plain_fields(self) -> dict[bytes, bytes] | None:
        """``as_dict``, or None if the hash has very many fields, or field expiry."""
        return None if self.timed or len(self) > _COPIED_MAX else self.as_dict()

    def as_dict(self) -> dict[bytes, bytes]:
        """A new dict with everything."""
        return dict(self.items())

    def items(self) -> Iterable[tuple[bytes, bytes]]:
        """All pairs, without a copy of a large hash. The hash must not change meanwhile."""
        data = self._data
        return zip(data.column(0), data.column(1), strict=True) if isinstance(data, Pack) else data.items()

    def pick(self, rng: Random) -> bytes:
        """A random field. The hash must not be empty."""
        return pick(self._data, rng)

    def sample(self, rng: Random, count: int) -> list[bytes]:
        """``count`` different random fields, ``count`` being at most the length."""
        return sample(self._data, rng, count)

    def scan(self, cursor: int, count: int) -> tuple[int, dict[bytes, bytes]]:
        """One scan step: the next cursor (0: the end) and about ``count`` pairs. A listpack is returned whole."""
        data = self._data
        if not isinstance(data, Pack):
            return data.page(cursor, count)
        return Elements(self.as_dict()).page(cursor, count) if data.kind == RECORD else (0, self.as_dict())

    # ---- changing

    def update(self, pairs: Sequence[bytes], limits: HashLimits, *, keep_times: bool = False) -> int:
        """Set field, value, field, value ...; how many fields are new. They lose their TTLs unless ``keep_times``."""
        data = self._data
        # As in Redis, a long argument list converts to a hashtable even if it repeats fields.
        if isinstance(data, Pack) and (data.kind == RECORD or not _fits(len(pairs) // 2, max(map(len, pairs)), limits)):
            data = self._become_table(data, pairs)
        before = len(data)
        if isinstance(data, Pack):
            for pair in _paired(pairs):
                _put(data, pair, keep_times)
            if data.kind != RECORD and not _fits(len(data), 0, limits):
                self._become_table(data, ())
        else:
            for field, value in _paired(pairs):
                data.put(field, value)
                if self._times is not None and not keep_times:
                    self._times.drop(field)
        return len(data) - before

    def _become_table(self, data: Pack, added: Sequence[bytes]) -> Pack | Elements[bytes]:
        """Take the form of a ``hashtable`` that has room for these pairs."""
        few = len(data) + len(added) // 2 <= RECORD_FIELDS_MAX
        if few and data.kind != TIMED_HASH and data.size + sum(map(len, added)) <= RECORD_BYTES_MAX:
            data.become_record()
        else:
            self.enlarge()
        return self._data

    def enlarge(self) -> None:
        """Change from the compact encoding to the large one."""
        self._times = Deadlines(self.expiries()) if self.timed else None
        self._data = Elements(self.as_dict())

    # ---- field expiration

    def make_room_for_times(self) -> None:
        """Become ``timed``."""
        data = self._data
        if isinstance(data, Pack) and data.kind == HASH:
            self._data = Pack(TIMED_HASH, [word for pair in self.items() for word in (*pair, b"0")])
        elif not self.timed:
            if isinstance(data, Pack):
                self.enlarge()
            self._times = Deadlines()

    def among(self, now: int, fields: Iterable[bytes]) -> HashValue:
        """A new hash with those of ``fields`` that exist and have not expired at ``now``."""
        found: Elements[bytes] = Elements({})
        made = HashValue(found)
        for field in fields:
            text, at = self.get(field), self.expiry(field)
            if text is not None and (at is None or at >= now):
                found.put(field, text)
                if at is not None:
                    made.expire_at(field, at)
        return made

    # ---- for the keyspace

    def check(self) -> None:
        """Assert the invariants."""
        self._data.check()
        held = self.as_dict()
        assert len(held) == len(self)
        assert self.expiries().keys() <= held.keys()
        if self._times is not None:
            assert isinstance(self._data, Elements)
            self._times.check()


def _put(data: Pack, pair: tuple[bytes, bytes], keep_time: bool) -> None:
    row = data.find(pair[0])
    words: tuple[bytes, ...] = pair
    if data.kind == TIMED_HASH:
        words = (*pair, data.slice(row, row + 1)[2] if keep_time and row >= 0 else b"0")
    if row < 0:
        data.splice(len(data), len(data), words)
    else:
        data.splice(row, row + 1, words)
