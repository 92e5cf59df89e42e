"""Sorted set values: a score for each member, and the members in the order of their scores.

The order is a sorted sequence of ``(score, member)``: a plain list while it is short, where ``bisect.insort`` is
fastest, and an ``Order`` above. A short one that is idle is packed into one bytes object by ``rest``.

As in Redis a sorted set is a ``listpack`` until it has too many members or too long a one, and a ``skiplist`` from then
on.
"""

from __future__ import annotations

import re
from bisect import bisect_left, insort
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from math import copysign, inf, nextafter
from operator import lt
from typing import TYPE_CHECKING, Any, Final, Self, TypeAlias

from ..extensions import is_compiled
from .buckets import Elements
from .corruption import DamagedValue, Malformed
from .listpack import Listpack, elements_of, keep
from .memory_account import Accounted
from .packing import pack_list, packed_length, unpack_list
from .random_picks import FEW, walk

if is_compiled(".order", __package__):
    from .order import Order
else:
    from .order_pure import PlainOrder as Order

if TYPE_CHECKING:
    from random import Random

    from ..config import Config

Entry: TypeAlias = tuple[float, bytes]
Scores: TypeAlias = "dict[bytes, float] | Elements[float]"
#: A lexicographic bound: just before or after (True) a member. With None, before or after all members.
Cut: TypeAlias = tuple["bytes | None", bool]

#: Up to this many members the order is a plain list.
PLAIN_MAX: Final = 1024
#: Idle sorted sets are packed up to this many members and this packed size.
REST_MAX: Final = 256
PACKED_MAX: Final = 32 * 1024

_SHORT: Final = float(2**32)

#: The characters allowed in scores. They cannot form nan or any float syntax that Redis rejects.
_SCORE_TEXTS: Final = re.compile(rb"[-+0-9.einfEINF]*")

_NO_SCORES: Final[dict[bytes, float]] = {}  # placeholders while packed; never changed
_NO_ORDER: Final[list[Entry]] = []


def flatten(entries: Iterable[Entry]) -> list[Any]:
    """Member, score, member ... for packing. Short integral scores become integers, which take fewer bytes."""
    flat: list[Any] = []
    for score, member in entries:
        # As an integer, a negative zero would lose its sign.
        whole = -_SHORT < score < _SHORT and score.is_integer() and (score or copysign(1.0, score) > 0)
        flat += member, int(score) if whole else score
    return flat


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import flatten


def parse_scores(texts: list[bytes]) -> list[float]:
    """Scores as listpacks and old files hold them. Raises Malformed."""
    if _SCORE_TEXTS.fullmatch(b"".join(texts)) is not None:
        try:
            return list(map(float, texts))
        except ValueError:
            pass
    raise Malformed("a score that is not a number")


class ZSetValue(Accounted):
    """A sorted set. ``config`` supplies the current ``zset-max-listpack-*`` options."""

    __slots__ = ("_count", "_listpack", "_order", "_packed", "_scores")

    type_name: Final = "zset"

    def __init__(self) -> None:
        self._scores: Scores = {}
        self._order: Any = []
        self._packed: bytes | None = None
        self._count = 0  #: the length, while packed
        self._listpack = True

    @classmethod
    def of(cls, scores: dict[bytes, float], config: Config) -> Self:
        """A sorted set of these members (stores, RDB). It takes ownership of the dict."""
        made = cls()
        made._listpack = len(scores) <= config.zset_max_listpack_entries and (
            max(map(len, scores), default=0) <= config.zset_max_listpack_value
        )
        if made._listpack:
            scores = {member: score + 0.0 for member, score in scores.items()}
        made._fill(scores, sorted(zip(scores.values(), scores, strict=True)))
        if made._listpack:
            made.rest()
        return made

    @classmethod
    def resting(cls, members: list[bytes], scores: list[Any], config: Config) -> Self:
        """A sorted set, packed at once if the members come in their order. The scores are floats, or all of them short
        integers. Raises Malformed."""
        count = len(members)
        if count != len(scores):
            raise Malformed("a member without a score")
        if len(set(members)) != count:
            raise Malformed("a duplicate element")
        entries = list(zip(scores, members, strict=True))
        if (
            count > min(config.zset_max_listpack_entries, REST_MAX)
            or max(map(len, members)) > config.zset_max_listpack_value
            or not all(map(lt, entries, entries[1:]))
        ):
            return cls.of(dict(zip(members, map(float, scores), strict=True)), config)
        flat: list[Any] = members * 2
        flat[::2] = members
        flat[1::2] = scores
        return cls._asleep(pack_list(flat), count)

    @classmethod
    def kept(cls, blob: bytes, config: Config) -> Self | None:
        """A sorted set that decodes this listpack on first access; None if the listpack is unsuitable."""
        pack = keep(blob, 2 * config.zset_max_listpack_entries)
        if pack is None or pack.elements % 2:
            return None
        return cls._asleep(pack, pack.elements // 2)

    @classmethod
    def _asleep(cls, packed: bytes, count: int) -> Self:
        made = cls.__new__(cls)
        made._scores, made._order = _NO_SCORES, _NO_ORDER
        made._packed, made._count = packed, count
        made._listpack = True
        return made

    def _fill(self, scores: Scores, order: list[Entry]) -> None:
        if len(order) <= PLAIN_MAX:
            self._scores, self._order = scores, order
        else:
            self._scores = Elements(scores)
            self._order = Order.over(self._scores, order)

    def __len__(self) -> int:
        return len(self._scores) + self._count

    @property
    def encoding(self) -> str:
        """The name for OBJECT ENCODING."""
        return "listpack" if self._listpack else "skiplist"

    # ---- packing

    def rest(self) -> bool:
        """Pack the set. False if it is already packed or too large."""
        if self._packed is not None or len(self._order) > REST_MAX:
            return False
        packed = pack_list(flatten(self._order))
        if len(packed) > PACKED_MAX:
            return False
        self._packed, self._count = packed, len(self._order)
        self._scores, self._order = _NO_SCORES, _NO_ORDER
        return True

    def _wake(self) -> None:
        """Unpack the set. Required before anything but ``len``. Raises DamagedValue."""
        assert self._packed is not None
        members, values = self._unpacked(self._packed)
        scores = dict(zip(members, values, strict=True))
        order = list(zip(values, members, strict=True))
        if type(self._packed) is Listpack:
            if len(scores) != len(order):
                raise DamagedValue("a duplicate element")
            order.sort()
        self._packed, self._count = None, 0
        self._scores, self._order = scores, order

    @staticmethod
    def _unpacked(packed: bytes) -> tuple[list[bytes], list[float]]:
        """Members and scores. Raises DamagedValue."""
        if type(packed) is not Listpack:
            flat: list[Any] = unpack_list(packed)
            return flat[::2], list(map(float, flat[1::2]))
        words = elements_of(packed)
        try:
            return words[::2], parse_scores(words[1::2])
        except Malformed as malformed:
            raise DamagedValue(str(malformed)) from None

    @property
    def listpack(self) -> Listpack | None:
        """The listpack that it was loaded from, if not yet decoded."""
        packed = self._packed
        return packed if type(packed) is Listpack else None

    def unfold(self) -> None:
        """Decode a kept listpack now. Raises DamagedValue."""
        if self.listpack is not None:
            self._wake()
            self.rest()

    def members_and_scores(self) -> tuple[list[bytes], list[Any]]:
        """Members and scores in order. A packed set stays packed, and may give small integers as scores."""
        if self._packed is not None:
            if type(self._packed) is bytes:
                flat: list[Any] = unpack_list(self._packed)
                return flat[::2], flat[1::2]
            return self._unpacked(self._packed)
        entries = self._order[:]
        return [member for _, member in entries], [score for score, _ in entries]

    @property
    def scores(self) -> Scores:
        """The score of each member (read-only)."""
        if self._packed is not None:
            self._wake()
        return self._scores

    @property
    def order(self) -> Any:
        """The entries in order, as a read-only sequence."""
        if self._packed is not None:
            self._wake()
        return self._order

    # ---- single members

    def score(self, member: bytes) -> float | None:
        """The score, or None."""
        return self.scores.get(member)

    def expect(self, count: int, length: int, config: Config) -> None:
        """Convert to a skiplist if needed for ``count`` new members, the first of them ``length`` bytes long."""
        if count > config.zset_max_listpack_entries or (not len(self) and length > config.zset_max_listpack_value):
            self._listpack = False

    def add(self, member: bytes, score: float, config: Config) -> None:
        """Add a member, or give it another score."""
        scores = self.scores
        old = scores.get(member)
        if old is None:
            if self._listpack and (
                len(scores) >= config.zset_max_listpack_entries or len(member) > config.zset_max_listpack_value
            ):
                self._listpack = False
        elif old == score:
            return
        else:
            self._leave(old, member)
        if self._listpack:
            score += 0.0  # a listpack holds -0 as the integer 0
        scores[member] = score
        order = self._order
        if type(order) is list:
            insort(order, (score, member))
            if len(order) > PLAIN_MAX:
                # Buckets grow without ever copying all, and can be walked at once.
                self._fill(scores, order)
        else:
            order.add((score, member))

    def _leave(self, score: float, member: bytes) -> None:
        order = self._order
        if type(order) is list:
            del order[bisect_left(order, (score, member))]
        else:
            order.remove((score, member))

    def remove(self, member: bytes) -> bool:
        """Remove a member; whether it existed."""
        score = self.scores.pop(member, None)
        if score is None:
            return False
        self._leave(score, member)
        return True

    def rank(self, member: bytes) -> int | None:
        """How many members come before this one, or None."""
        score = self.scores.get(member)
        return None if score is None else self._place((score, member))

    # ---- rank ranges

    def _place(self, entry: Entry) -> int:
        order = self._order
        place: int = bisect_left(order, entry) if type(order) is list else order.bisect_left(entry)
        return place

    def score_place(self, score: float, *, after: bool) -> int:
        """How many members have a score below this one, or (``after``) up to and including it."""
        order = self.order
        if after:
            if score == inf:
                return len(order)
            score = nextafter(score, inf)
        return self._place((score, b""))

    def score_span(self, low: float, high: float) -> tuple[int, int]:
        """The rank range of the scores in [``low``, ``high``)."""
        order = self.order
        if type(order) is list:
            start = bisect_left(order, (low, b""))
            return start, bisect_left(order, (high, b""), start)
        return order.bisect_left((low, b"")), order.bisect_left((high, b""))

    def lex_span(self, low: Cut, high: Cut) -> tuple[int, int]:
        """The rank range between two lexicographic bounds, among members of equal score.

        With different scores the result is unspecified. A short set is scanned from the first member past ``low`` to
        the next past ``high``, as in Redis. A large one is searched as if all scores were equal, to avoid a full scan.
        """
        order = self.order
        size = len(order)
        if not size:
            return 0, 0
        if order[0][0] == order[-1][0]:
            return self._lex_place(low), self._lex_place(high)
        if size > PLAIN_MAX:
            start = self._searched(low)
            return start, max(start, self._searched(high))
        start = next((place for place, (_, member) in enumerate(order) if _is_past(member, low)), size)
        if high == (None, True):
            return start, size
        for place in range(start, size):
            if _is_past(order[place][1], high):
                return start, place
        return start, size

    def _searched(self, cut: Cut) -> int:
        """Binary search for a rank whose member is past the bound while its predecessor is not."""
        order = self._order
        first, after = 0, len(order)
        while first < after:
            middle = (first + after) // 2
            if _is_past(order[middle][1], cut):
                after = middle
            else:
                first = middle + 1
        return first

    def _lex_place(self, cut: Cut) -> int:
        member, after = cut
        if member is None:
            return len(self._order) if after else 0
        return self._place((self._order[0][0], member + b"\0" if after else member))

    def entries(self, start: int, end: int) -> list[Entry]:
        """The (score, member) pairs at ranks [``start``, ``end``)."""
        found: list[Entry] = self.order[start:end]
        return found

    def cut(self, start: int, end: int) -> list[Entry]:
        """Remove and return the entries at ranks [``start``, ``end``)."""
        order = self.order
        if end - start == 1:
            gone: list[Entry] = [order.pop(start)]  # far cheaper than a slice at both ends
        else:
            gone = order[start:end]
            del order[start:end]
        scores = self._scores
        for _, member in gone:
            scores.pop(member)
        return gone

    # ---- all members

    def __iter__(self) -> Iterator[Entry]:
        order: Iterable[Entry] = self.order
        return iter(order)

    def items(self) -> Iterator[tuple[bytes, float]]:
        """Members with their scores, in unspecified order."""
        return iter(self.scores.items())

    def choose(self, rng: Random) -> Entry:
        """A random entry. The set must not be empty."""
        order = self.order
        entry: Entry = order[rng.randrange(len(order))]
        return entry

    def step(self, cursor: int, count: int) -> tuple[int, Mapping[bytes, float]]:
        """Scan about ``count`` members from a cursor (0: start). Returns the next cursor (0: end) and the members.

        A member present throughout a scan is returned at least once. A short set is returned whole, in order.
        """
        if len(self.scores) <= FEW:
            return 0, {member: score for score, member in self._order}
        return walk(self.scores, cursor, count)

    def digest_items(self) -> Iterator[tuple[bytes, float]]:
        """Members with their scores, for DEBUG DIGEST."""
        return self.items()

    def copy(self) -> Self:
        """An independent copy."""
        other = type(self)()
        other._listpack = self._listpack
        if self._packed is not None:
            other._packed, other._count = self._packed, self._count
            other._scores, other._order = _NO_SCORES, _NO_ORDER
        else:
            other._fill(dict(self._scores.items()), list(self._order))
        return other

    def take_apart(self) -> Iterator[object]:
        """Free the set incrementally, one batch per iteration. It must not be used afterwards."""
        if isinstance(self._scores, Elements):
            yield from self._scores.take_apart()
            yield from self._order.take_apart()

    @property
    def rests(self) -> bool:
        """Whether it is in the packed form."""
        return self._packed is not None

    def memory(self, samples: int | None = 16) -> int:
        """The approximate size in bytes, from a sample of members (None: all)."""
        if self._packed is not None:
            return 120 + len(self._packed)
        size = len(self._order)
        if isinstance(self._scores, Elements):
            return 300 + self._scores.memory(samples) + int(self._order.memory())
        some = [len(member) for _, member in islice(self._order, samples)]
        mean = sum(some) // len(some) if some else 0
        return 300 + size * (mean + 33 + 24 + 56 + 8 + 100)

    def check(self) -> None:
        """Assert the invariants."""
        assert not _NO_SCORES
        assert not _NO_ORDER
        if self._packed is not None:
            assert self._scores is _NO_SCORES
            assert self._count == len(self._unpacked(self._packed)[0])
            assert type(self._packed) is Listpack or self._count * 2 == packed_length(self._packed)
            return
        assert self._count == 0
        order = list(self._order)
        assert order == sorted(order)
        assert {member: score for score, member in order} == dict(self._scores.items())
        assert len(order) == len(self._scores)
        if isinstance(self._scores, Elements):
            self._scores.check()
        if not isinstance(self._order, list):
            self._order._check()


def _is_past(member: bytes, cut: Cut) -> bool:
    """Whether a member is past a bound."""
    at, after = cut
    if at is None:
        return not after
    return member > at if after else member >= at
