"""The queries that select series by label.

Each has two halves: ``rows`` runs on every shard for its series; ``reply`` runs where the client is and
combines the rows. A node without a cluster runs both, so a cluster gives the same result as a single node.
"""

from abc import ABC, abstractmethod
from collections.abc import Generator, Iterable
from itertools import compress, repeat, takewhile
from typing import Any, Final

from ...module import Context
from ...resp.encoder import encode
from ...resp.replies import Encoded, Reply, SetReply
from .aggregation import FIRST, KINDS, LAST, NAMES, TWA
from .arguments import Arguments, refusal, wrong_arity
from .compaction import open_bucket
from .filters import Filter, Found
from .grouping import reduced
from .range_query import RangeQuery
from .ranges import as_array_in_steps, ascending, evaluate, limited
from .reading import last_sample, range_in_steps
from .samples import reverse
from .series import Labels
from .shortcuts import last_entries, render_array, render_entry, render_labels, short_range

type Steps[T] = Generator[Any, Any, T]
type Rows = dict[bytes, Any]

#: Words that end the list of SELECTED_LABELS.
_KEYWORDS: Final = frozenset(
    (
        b"AGGREGATION",
        b"LIMIT",
        b"GROUPBY",
        b"REDUCE",
        b"FILTER",
        b"FILTER_BY_VALUE",
        b"FILTER_BY_TS",
        b"COUNT",
        b"EXCLUDEEMPTY",
    )
)
_MOST_SELECTED: Final = 50
_SAMPLES_WITHOUT_BREAK: Final = 1500  #: per series


class LabelQuery(ABC):
    """A parsed request."""

    filter: Filter | None = None  #: None: all series with labels
    skips_unreadable = False  #: otherwise a series that the user may not read is an error
    series_per_step = 64

    @abstractmethod
    def rows(self, ctx: Context, found: Found) -> Steps[Rows]:
        """What each series contributes, in a form that msgpack can carry. Takes at least one step."""

    @abstractmethod
    def reply(self, rows: Rows) -> Steps[Reply]:
        """The reply, from the rows of all shards by key."""


class KeysQuery(LabelQuery):
    """TS.QUERYINDEX."""

    def __init__(self, words: list[bytes]) -> None:
        self.filter = Filter(words[1:])

    def rows(self, ctx: Context, found: Found) -> Steps[Rows]:
        yield
        return {key: None for key, _ in found}

    def reply(self, rows: Rows) -> Steps[Reply]:
        yield
        return SetReply(sorted(rows))


class LabelsQuery(KeysQuery):
    """TS.QUERYLABELS: the rows are named after labels, or the values of one label, instead of keys."""

    skips_unreadable = True

    def __init__(self, words: list[bytes]) -> None:
        wanted = words[1].upper()
        if wanted not in (b"LABELS", b"VALUES"):
            raise refusal("unknown subtype, must be one of LABELS|VALUES")
        self.label = Arguments(words, 2).word(2) if wanted == b"VALUES" else None
        if rest := words[2 if self.label is None else 3 :]:
            if rest[0].upper() != b"FILTER":
                raise refusal("unknown argument, expected FILTER")
            if len(rest) == 1:
                raise refusal("FILTER given with no filter expressions")
            self.filter = Filter(rest[1:])

    def rows(self, ctx: Context, found: Found) -> Steps[Rows]:
        labels = {label for _, series in found for label in series.labels}
        yield
        if self.label is None:
            return {name: None for name, _ in labels}
        return {value: None for name, value in labels if name == self.label}


class _Listing(LabelQuery):
    """A query whose reply has an entry per series: the key, some labels, and data."""

    def __init__(self, given: Arguments, resp3: bool, *details: Reply) -> None:
        """``details`` stand between the labels and the data in RESP3."""
        self.resp3 = resp3
        self.with_labels = bool(given.find(b"WITHLABELS"))
        self.selected = self._selected_labels(given)
        self._frame = b"*3\r\n", b"", b""
        if resp3:
            self._frame = b"", b"*%d\r\n" % (2 + len(details)), b"".join(encode(detail, True) for detail in details)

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
            return render_labels(labels, self.resp3)
        known = {label[0].lower(): label for label in reversed(labels)}
        return render_labels(tuple([known.get(name.lower()) or (name, None) for name in self.selected]), self.resp3)

    def labels_of(self, found: Found) -> list[bytes]:
        """``labels`` for each series."""
        if self.with_labels:
            return [render_labels(series.labels, self.resp3) for _, series in found]
        return [self.labels(series.labels) for _, series in found] if self.selected else [self._header(0)] * len(found)

    def entries(self, found: Found, data: list[bytes]) -> Rows:
        """The encoded entry of each series."""
        labels = self.labels_of(found)
        keys = [key for key, _ in found]
        return dict(zip(keys, map(render_entry, repeat(self._frame), keys, labels, data), strict=True))

    def reply(self, rows: Rows) -> Steps[Reply]:
        keys = sorted(rows)
        yield
        return Encoded(b"".join([self._header(len(keys)), *map(rows.__getitem__, keys)]))


class LastQuery(_Listing):
    """TS.MGET."""

    series_per_step = 256

    def __init__(self, words: list[bytes], resp3: bool) -> None:
        given = Arguments(words, 1)
        if not (at := given.find(b"FILTER")):
            raise wrong_arity(words)
        super().__init__(given, resp3)
        self.filter = Filter(words[at:])
        self.latest = bool(given.find(b"LATEST"))

    def rows(self, ctx: Context, found: Found) -> Steps[Rows]:
        if self.latest:
            rows = self.entries(found, [last_sample(ctx, key, series, True, self.resp3) for key, series in found])
        else:
            rows = last_entries(self._frame, found, self.labels_of(found), self.resp3)
        yield
        return rows


class RangesQuery(_Listing):
    """TS.MRANGE and TS.MREVRANGE without GROUPBY."""

    def __init__(self, given: Arguments, resp3: bool, backwards: bool) -> None:
        self.range = RangeQuery(given.words, 1, backwards)
        if not (at := given.find(b"FILTER")):
            raise refusal("missing FILTER argument")
        super().__init__(given, resp3, {b"aggregators": [NAMES[kind].lower() for kind in self.range.kinds]})
        group_at = given.find(b"GROUPBY")
        if 0 < group_at < at:
            raise refusal("GROUPBY should always come after filter")
        self.exclude_empty = given.find(b"EXCLUDEEMPTY") not in (0, group_at + 1)
        behind = given.words[at : group_at - 1 if group_at else None]
        expressions = [word for word in behind if word.upper() != b"EXCLUDEEMPTY"]
        if not expressions:
            raise refusal("missing labels for filter argument")
        self.filter = Filter(expressions)

    def rows(self, ctx: Context, found: Found) -> Steps[Rows]:
        query, resp3 = self.range, self.resp3
        begun = [
            range_in_steps(ctx, key, series, query, resp3)
            if (run := short_range(query, series.timeline, _SAMPLES_WITHOUT_BREAK)) is None
            else render_array(run, resp3, query.shift)
            for key, series in found
        ]
        data = []
        for result in begun:
            data.append(result if isinstance(result, bytes) else (yield from result))
        yield
        rows = self.entries(found, data)
        return dict(compress(rows.items(), (own != b"*0\r\n" for own in data))) if self.exclude_empty else rows


class GroupsQuery(RangesQuery):
    """TS.MRANGE and TS.MREVRANGE with GROUPBY. A row is the value of the label and the samples, ascending."""

    def __init__(self, given: Arguments, resp3: bool, backwards: bool) -> None:
        super().__init__(given, resp3, backwards)
        if self.exclude_empty:
            raise refusal("EXCLUDEEMPTY is not allowed with GROUPBY")
        if len(self.range.kinds) > 1:
            raise refusal("GROUPBY is not allowed when multiple aggregators are specified")
        if given.find(b"GROUPBY") != len(given.words) - 3 or given.upper[-2] != b"REDUCE":
            raise wrong_arity(given.words)
        self.label, self.reducer = given.words[-3], KINDS.get(given.upper[-1], 0)
        if self.reducer in (0, FIRST, LAST, TWA):
            raise refusal("Invalid reducer type")
        self.backwards, self.count = backwards, self.range.count
        if backwards and self.range.kind:  # the members of a group are always aggregated from oldest to newest
            self.range.reverse, self.range.count = False, 0

    def rows(self, ctx: Context, found: Found) -> Steps[Rows]:
        query, rows, begun = self.range, {}, []
        for key, series in found:
            for name, value in series.labels:
                if name != self.label:
                    continue
                if (run := short_range(query, series.timeline, _SAMPLES_WITHOUT_BREAK)) is not None:
                    rows[key] = value, reverse(run) if query.reverse else run
                else:
                    latest = open_bucket(ctx, key, series) if query.latest else None
                    begun.append((key, value, evaluate(query, series.timeline, latest)))
                break
        for key, value, runs in begun:
            rows[key] = value, (yield from ascending(query, runs))
        yield
        return rows

    def reply(self, rows: Rows) -> Steps[Reply]:
        groups: dict[bytes, dict[bytes, bytes]] = {}
        for key in sorted(rows):
            value, run = rows[key]
            groups.setdefault(value, {})[key] = run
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
            return render_entry(self._frame, name, self.labels(labels), data)
        shown = Encoded(self.labels(labels[:1] if self.with_labels else labels))
        return encode(name, True) + encode(
            [shown, {b"reducers": [reducer]}, {b"sources": sources}, Encoded(data)], True
        )


def parse_query(name: bytes, words: list[bytes], resp3: bool) -> LabelQuery:
    """The query of a request to the command ``name``. Raises ReplyError."""
    if name == b"TS.QUERYINDEX":
        return KeysQuery(words)
    if name == b"TS.QUERYLABELS":
        return LabelsQuery(words)
    if name == b"TS.MGET":
        return LastQuery(words, resp3)
    if len(words) < 4:
        raise wrong_arity(words)
    given = Arguments(words, 3)
    return (GroupsQuery if given.find(b"GROUPBY") else RangesQuery)(given, resp3, name == b"TS.MREVRANGE")
