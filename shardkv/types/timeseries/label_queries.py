"""The queries that select series by label.

Each has two halves: ``row`` runs on every shard for each series; ``reply`` runs where the client is and
combines the rows. A node without a cluster runs both, so a cluster gives the same result as a single node.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Generator, Iterable
from itertools import takewhile
from typing import Any, Final, TypeAlias, TypeVar

from ...module import Context
from ...resp.encoder import encode
from ...resp.replies import Encoded, Named, Reply, SetReply
from .aggregation import FIRST, KINDS, LAST, NAMES, TWA
from .arguments import Arguments, refusal, wrong_arity
from .compaction import open_bucket
from .filters import Filter
from .grouping import reduced
from .range_query import RangeQuery
from .ranges import as_array, as_array_in_steps, evaluate, is_short, limited
from .reading import last_sample
from .samples import reverse
from .series import Labels, Series

T = TypeVar("T")
Steps: TypeAlias = Generator[Any, Any, T]
Rows: TypeAlias = dict[bytes, Any]

#: Words that end the list of SELECTED_LABELS.
_KEYWORDS: Final = frozenset(
    (b"AGGREGATION", b"LIMIT", b"GROUPBY", b"REDUCE", b"FILTER", b"FILTER_BY_VALUE", b"FILTER_BY_TS", b"COUNT")
)
_MOST_SELECTED: Final = 50


class LabelQuery(ABC):
    """A parsed request."""

    filter: Filter

    @abstractmethod
    def row(self, ctx: Context, key: bytes, series: Series) -> bytes | Steps[Any]:
        """What a series contributes, or steps that compute it. It must be something that msgpack can carry."""

    @abstractmethod
    def reply(self, rows: Rows) -> Steps[Reply]:
        """The reply, from the rows of all shards by key."""


class KeysQuery(LabelQuery):
    """TS.QUERYINDEX."""

    def __init__(self, words: list[bytes]) -> None:
        self.filter = Filter(words[1:])

    def row(self, ctx: Context, key: bytes, series: Series) -> bytes:
        return b""

    def reply(self, rows: Rows) -> Steps[Reply]:
        yield
        return SetReply(sorted(rows))


class _Listing(LabelQuery):
    """A query whose reply has an entry per series: the key, some labels, and data."""

    def __init__(self, given: Arguments, resp3: bool, *details: Reply) -> None:
        """``details`` stand between the labels and the data in RESP3."""
        self.resp3 = resp3
        self.with_labels = bool(given.find(b"WITHLABELS"))
        self.selected = self._selected_labels(given)
        self._form = b"*3\r\n$%d\r\n%b\r\n%b%b"
        if resp3:
            between = b"".join(encode(detail, True) for detail in details).replace(b"%", b"%%")
            self._form = b"$%%d\r\n%%b\r\n*%d\r\n%%b%b%%b" % (2 + len(details), between)
        self._no_labels = None if self.with_labels or self.selected else self._header(0)

    def _selected_labels(self, given: Arguments) -> list[bytes]:
        if not (at := given.find(b"SELECTED_LABELS")):
            return []
        if self.with_labels:
            raise refusal("cannot accept WITHLABELS and SELECT_LABELS together")
        names = list(takewhile(lambda word: word.upper() not in _KEYWORDS, given.words[at:]))
        if not names:
            raise refusal("SELECT_LABELS should have at least 1 parameter")
        if len(names) > _MOST_SELECTED:
            raise refusal("reached max size for SELECT_LABELS")
        return names

    def _header(self, count: int) -> bytes:
        return (b"%%%d\r\n" if self.resp3 else b"*%d\r\n") % count

    def labels(self, labels: Labels) -> bytes:
        """The labels that were asked for, encoded."""
        if self.with_labels:
            form = b"$%d\r\n%b\r\n$%d\r\n%b\r\n" if self.resp3 else b"*2\r\n$%d\r\n%b\r\n$%d\r\n%b\r\n"
            pairs = [form % (len(name), name, len(value), value) for name, value in labels]
            return self._header(len(pairs)) + b"".join(pairs)
        known = {label[0].lower(): label for label in reversed(labels)}
        return encode(Named([known.get(name.lower(), (name, None)) for name in self.selected]), self.resp3)

    def entry(self, key: bytes, labels: Labels, data: bytes) -> bytes:
        return self._form % (len(key), key, self._no_labels or self.labels(labels), data)

    def reply(self, rows: Rows) -> Steps[Reply]:
        keys = sorted(rows)
        yield
        return Encoded(b"".join([self._header(len(keys)), *map(rows.__getitem__, keys)]))


class LastQuery(_Listing):
    """TS.MGET."""

    def __init__(self, words: list[bytes], resp3: bool) -> None:
        given = Arguments(words, 1)
        if not (at := given.find(b"FILTER")):
            raise wrong_arity(words)
        super().__init__(given, resp3)
        self.filter = Filter(words[at:])
        self.latest = bool(given.find(b"LATEST"))

    def row(self, ctx: Context, key: bytes, series: Series) -> bytes:
        return self.entry(key, series.labels, last_sample(ctx, key, series, self.latest, self.resp3))


class RangesQuery(_Listing):
    """TS.MRANGE and TS.MREVRANGE without GROUPBY."""

    def __init__(self, given: Arguments, resp3: bool, backwards: bool) -> None:
        self.range = RangeQuery(given.words, 1, backwards)
        if not (at := given.find(b"FILTER")):
            raise refusal("missing FILTER argument")
        super().__init__(given, resp3, {b"aggregators": [NAMES[self.range.kind].lower()] if self.range.kind else []})
        group_at = given.find(b"GROUPBY")
        if 0 < group_at < at:
            raise refusal("GROUPBY should always come after filter")
        expressions = given.words[at : group_at - 1 if group_at else None]
        if not expressions:
            raise refusal("missing labels for filter argument")
        self.filter = Filter(expressions)

    def row(self, ctx: Context, key: bytes, series: Series) -> bytes | Steps[Any]:
        query = self.range
        runs = evaluate(query, series.timeline, open_bucket(ctx, key, series) if query.latest else None)
        if is_short(query, series.timeline):
            return self.entry(key, series.labels, as_array(runs, self.resp3, query.shift))
        return self._long_row(key, series.labels, runs)

    def _long_row(self, key: bytes, labels: Labels, runs: Iterable[bytes]) -> Steps[bytes]:
        return self.entry(key, labels, (yield from as_array_in_steps(runs, self.resp3, self.range.shift)))


class GroupsQuery(RangesQuery):
    """TS.MRANGE and TS.MREVRANGE with GROUPBY. A row is the value of the label and the samples, ascending."""

    def __init__(self, given: Arguments, resp3: bool, backwards: bool) -> None:
        super().__init__(given, resp3, backwards)
        if given.find(b"GROUPBY") != len(given.words) - 3 or given.upper[-2] != b"REDUCE":
            raise wrong_arity(given.words)
        self.label, self.reducer = given.words[-3], KINDS.get(given.upper[-1], 0)
        if self.reducer in (0, FIRST, LAST, TWA):
            raise refusal("Invalid reducer type")
        self.backwards, self.count = backwards, self.range.count
        if backwards and self.range.kind:  # the members of a group are always aggregated from oldest to newest
            self.range.reverse, self.range.count = False, 0

    def row(self, ctx: Context, key: bytes, series: Series) -> Steps[Any]:
        query, value = self.range, dict(reversed(series.labels)).get(self.label)
        if value is None:
            return None
        runs: list[bytes] = []
        for run in evaluate(query, series.timeline, open_bucket(ctx, key, series) if query.latest else None):
            runs.append(run)
            if len(runs) > 2:
                yield
        return value, reverse(b"".join(runs)) if query.reverse else b"".join(runs)

    def reply(self, rows: Rows) -> Steps[Reply]:
        groups: dict[bytes, dict[bytes, bytes]] = {}
        for key in sorted(rows):
            if row := rows[key]:
                groups.setdefault(row[0], {})[key] = row[1]
        entries = {}
        for value, members in groups.items():
            ascending = yield from reduced(list(members.values()), self.reducer)
            runs: Iterable[bytes] = map(reverse, reversed(ascending)) if self.backwards else ascending
            runs = limited(runs, self.count) if self.count else runs
            data = yield from as_array_in_steps(runs, self.resp3, self.range.shift)
            entries[value] = self._group_entry(value, list(members), data)
        return (yield from super().reply(entries))

    def _group_entry(self, value: bytes, sources: list[bytes], data: bytes) -> bytes:
        name, reducer = self.label + b"=" + value, NAMES[self.reducer].lower()
        labels = ((self.label, value), (b"__reducer__", reducer), (b"__source__", b",".join(sources)))
        if not self.resp3:
            return self.entry(name, labels, data)
        shown = Encoded(self.labels(labels[:1] if self.with_labels else labels))
        return encode(name, True) + encode(
            [shown, {b"reducers": [reducer]}, {b"sources": sources}, Encoded(data)], True
        )


def parse_query(name: bytes, words: list[bytes], resp3: bool) -> LabelQuery:
    """The query of a request to the command ``name``. Raises ReplyError."""
    if name == b"TS.QUERYINDEX":
        return KeysQuery(words)
    if name == b"TS.MGET":
        return LastQuery(words, resp3)
    if len(words) < 4:
        raise wrong_arity(words)
    given = Arguments(words, 3)
    return (GroupsQuery if given.find(b"GROUPBY") else RangesQuery)(given, resp3, name == b"TS.MREVRANGE")
