"""Sorted set values: a score for each member, and the members in the order of their scores.

A small sorted set is a ``Pack`` in that order. With too many members or too long a one it becomes a ``skiplist``, as
Redis calls it: ``Elements`` with the scores, and an ``Order``.
"""

import re
from collections.abc import Iterator, Mapping
from math import inf, nextafter
from typing import TYPE_CHECKING, Final, Self

from ..extensions import SharedField, is_compiled
from .buckets import Elements
from .corruption import Malformed
from .packs import OBJECT_BYTES, ZSET, Collection, Pack, fits, score_text

if is_compiled(".order", __package__):
    from .order import Order
else:
    from .order_pure import PlainOrder as Order

if TYPE_CHECKING:
    from random import Random

    from ..config import Config
    from .heap import Movable

type Entry = tuple[float, bytes]
#: A lexicographic bound: just before or after (True) a member. With None, before or after all members.
type Cut = tuple[bytes | None, bool]

#: Up to this many members with different scores are scanned for a lexicographic range.
_SCANNED_MAX: Final = 1024

#: The characters allowed in scores. They cannot form nan or any float syntax that Redis rejects.
_SCORE_TEXTS: Final = re.compile(rb"[-+0-9.einfEINF]*")


def parse_scores(texts: list[bytes]) -> list[float]:
    """Scores as listpacks and old files hold them. Raises Malformed."""
    if _SCORE_TEXTS.fullmatch(b"".join(texts)) is not None:
        try:
            return list(map(float, texts))
        except ValueError:
            pass
    raise Malformed("a score that is not a number")


def _fits(count: int, length: int, config: Config) -> bool:
    return fits(count, length, config.zset_max_listpack_entries, config.zset_max_listpack_value)


class ZSetValue(Collection):
    """A sorted set. ``config`` supplies the current ``zset-max-listpack-*`` options."""

    __slots__ = ("_order",)

    type_name: Final = "zset"

    def __init__(self, data: Pack | None = None) -> None:
        self._data: Pack | Elements[float] = Pack(ZSET) if data is None else data
        self._order: SharedField[Pack | Order] = self._data  #: the compact encoding is its own order

    @classmethod
    def of(cls, scores: dict[bytes, float], config: Config) -> Self:
        """A sorted set of these members."""
        if _fits(len(scores), 0, config) and _fits(0, max(map(len, scores), default=0), config):
            order = sorted(zip(scores.values(), scores, strict=True))
            return cls(Pack(ZSET, [word for score, member in order for word in (member, score_text(score))]))
        made = cls()
        made._fill(Elements(scores))
        return made

    @classmethod
    def of_parts(cls, scores: Elements[float], order: Order) -> Self:
        """A large sorted set that takes ownership of its scores and of the order over them."""
        made = cls()
        made._data, made._order = scores, order
        return made

    @staticmethod
    def is_large(count: int, longest: int, _total: int, config: Config) -> bool:
        """Whether ``of`` gives the large encoding to so many members of these sizes."""
        return not _fits(count, longest, config)

    def _fill(self, scores: Elements[float]) -> None:
        self._data, self._order = scores, Order.of(scores)

    def enlarge(self) -> None:
        """Change from the compact encoding to the large one."""
        self._fill(Elements(dict(self.items())))

    @property
    def encoding(self) -> str:
        """The name for OBJECT ENCODING."""
        return "listpack" if self.rests else "skiplist"

    # ---- single members

    def score(self, member: bytes) -> float | None:
        """The score, or None."""
        data = self._data
        return data.score(member) if isinstance(data, Pack) else data.get(member)

    def expect(self, count: int, length: int, config: Config) -> None:
        """Convert to a skiplist if needed for ``count`` new members, the first of them ``length`` bytes long."""
        if isinstance(self._data, Pack) and not _fits(count, 0 if len(self._data) else length, config):
            self.enlarge()

    def add(self, member: bytes, score: float, config: Config) -> None:
        """Add a member, or give it another score."""
        self.add_within(member, score, config.zset_max_listpack_entries, config.zset_max_listpack_value)

    def add_within(self, member: bytes, score: float, most: int, longest: int) -> None:
        """``add``, with these limits of the compact encoding."""
        data = self._data
        if isinstance(data, Pack):
            if self.remove(member) or fits(len(data) + 1, len(member), most, longest):
                rank = data.bisect_left((score, member))
                data.splice(rank, rank, (member, score_text(score)))
                return
            self.enlarge()
        self.add_to_large(member, score)

    def add_to_large(self, member: bytes, score: float) -> None:
        """``add``, for a set that has the large encoding."""
        scores, order = self._large
        old = scores.get(member)
        if old != score:
            if old is not None:
                order.remove((old, member))
            scores.put(member, score)
            order.add((score, member))

    def remove(self, member: bytes) -> bool:
        """Remove a member; whether it existed."""
        data = self._data
        if isinstance(data, Pack):
            if (row := data.find(member)) >= 0:
                data.splice(row, row + 1)
            return row >= 0
        if (score := data.pop(member)) is not None:
            self._large[1].remove((score, member))
        return score is not None

    @property
    def _large(self) -> tuple[Elements[float], Order]:
        return self._data, self._order  # type: ignore[return-value]  # for callers that know the form

    def rank(self, member: bytes) -> int | None:
        """How many members come before this one, or None."""
        score = self.score(member)
        return None if score is None else self._order.bisect_left((score, member))

    # ---- rank ranges

    def score_place(self, score: float, *, after: bool) -> int:
        """How many members have a score below this one, or (``after``) up to and including it."""
        if after:
            if score == inf:
                return len(self)
            score = nextafter(score, inf)
        return self._order.bisect_left((score, b""))

    def score_span(self, low: float, high: float) -> tuple[int, int]:
        """The rank range of the scores in [``low``, ``high``)."""
        return self._order.bisect_left((low, b"")), self._order.bisect_left((high, b""))

    def lex_span(self, low: Cut, high: Cut) -> tuple[int, int]:
        """The rank range between two lexicographic bounds, among members of equal score.

        With different scores the result is unspecified. A short set is scanned from the first member past ``low`` to
        the next past ``high``, as in Redis. A large one is searched as if all scores were equal, to avoid a full scan.
        """
        size = len(self)
        if not size:
            return 0, 0
        score = self.entry(0)[0]
        if score == self.entry(size - 1)[0]:
            return self._lex_place(score, low), self._lex_place(score, high)
        if size > _SCANNED_MAX:
            start = self._searched(low)
            return start, max(start, self._searched(high))
        start = self._scanned(low, 0)
        return start, self._scanned(high, start)

    def _scanned(self, cut: Cut, start: int) -> int:
        """The first rank from ``start`` on whose member is past the bound."""
        if cut[0] is None:
            return len(self) if cut[1] else start
        entries = enumerate(self.entries(start, len(self)), start)
        return next((rank for rank, (_, member) in entries if _is_past(member, cut)), len(self))

    def _searched(self, cut: Cut) -> int:
        """Binary search for a rank whose member is past the bound while its predecessor is not."""
        first, after = 0, len(self)
        while first < after:
            middle = (first + after) // 2
            if _is_past(self.entry(middle)[1], cut):
                after = middle
            else:
                first = middle + 1
        return first

    def _lex_place(self, score: float, cut: Cut) -> int:
        member, after = cut
        if member is None:
            return len(self) if after else 0
        return self._order.bisect_left((score, member + b"\0" if after else member))

    def entry(self, rank: int) -> Entry:
        """The score and the member at a rank."""
        return self._order.entries(rank, rank + 1)[0]

    def entries(self, start: int, end: int) -> list[Entry]:
        """The (score, member) pairs at ranks [``start``, ``end``)."""
        return self._order.entries(start, end)

    def cut(self, start: int, end: int) -> list[Entry]:
        """Remove and return the entries at ranks [``start``, ``end``)."""
        gone = self._order.entries(start, end)
        self.discard_ranks(start, end)
        return gone

    def discard_ranks(self, start: int, end: int) -> None:
        """Remove the entries at ranks [``start``, ``end``)."""
        if isinstance(self._order, Pack):
            self._order.splice(start, end)
        else:
            self._order.discard_ranks(self._data, start, end)

    # ---- all members

    def __iter__(self) -> Iterator[Entry]:
        order = self._order
        return iter(order.entries(0, len(order)) if isinstance(order, Pack) else order)

    def items(self) -> Iterator[tuple[bytes, float]]:
        """Members with their scores, in unspecified order."""
        return iter(self.scores().items())

    def scores(self) -> dict[bytes, float] | Elements[float]:
        """The score of each member, for many lookups. It must not be changed."""
        data = self._data
        return data.scores() if isinstance(data, Pack) else data

    def choose(self, rng: Random) -> Entry:
        """A random entry. The set must not be empty."""
        return self.entry(rng.randrange(len(self)))

    def scan(self, cursor: int, count: int) -> tuple[int, Mapping[bytes, float]]:
        """One scan step: the next cursor (0: the end) and about ``count`` members. A small set is returned whole."""
        data = self._data
        return (0, dict(self.items())) if isinstance(data, Pack) else data.page(cursor, count)

    def copy(self) -> Self:
        """An independent copy."""
        data = self._data
        if isinstance(data, Pack):
            return type(self)(data.copy())
        other = type(self)()
        other._fill(Elements(data))
        return other

    def take_apart(self) -> Iterator[object]:
        """Free the set incrementally, one batch per iteration. It must not be used afterwards."""
        if not self.rests:
            for part in self._large:
                yield from part.take_apart()

    @property
    def parts(self) -> tuple[Movable, ...]:
        """See ``Collection``."""
        return super().parts if self.rests else (*super().parts, self._large[1])

    def memory(self, samples: int | None = None) -> int:
        """The size in bytes, from running totals."""
        return OBJECT_BYTES + self._data.memory(samples) + (0 if self.rests else self._large[1].memory())

    def check(self) -> None:
        """Assert the invariants."""
        order = list(self)
        assert order == sorted(order)
        assert {member: score for score, member in order} == dict(self.items())
        assert len({member for _, member in order}) == len(self)
        self._data.check()
        if not self.rests:
            self._large[1]._check()


def _is_past(member: bytes, cut: Cut) -> bool:
    """Whether a member is past a bound."""
    at, after = cut
    if at is None:
        return not after
    return member > at if after else member >= at
