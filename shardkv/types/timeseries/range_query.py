"""The arguments of range queries."""

from itertools import takewhile
from typing import Final

from .aggregation import FIRST, KINDS, LAST, TWA
from .arguments import Arguments, refusal, to_float, to_integer
from .samples import MAX_TIME

_MOST_KINDS: Final = 16


def parse_interval(start: bytes, end: bytes) -> tuple[int, int]:
    return (
        0 if start == b"-" else to_integer(start, "wrong fromTimestamp", 0),
        MAX_TIME if end == b"+" else to_integer(end, "wrong toTimestamp", 0),
    )


def parse_kinds(word: bytes) -> tuple[int, ...]:
    """The kinds of aggregation in a list such as ``MIN,MAX``."""
    if word in KINDS:
        return (KINDS[word],)
    names = word.split(b",")
    if len(names) > _MOST_KINDS:
        raise refusal("Too many aggregation types")
    if word and not all(names):
        raise refusal("Empty aggregation type in list")
    if not KINDS.keys() >= set(names):
        raise refusal("Unknown aggregation type")
    return tuple(KINDS[name] for name in names)


def parse_aggregation(given: Arguments, at: int) -> tuple[tuple[int, ...], int]:
    """The kinds of aggregation and the bucket duration at a position."""
    duration = given.integer(at + 1, "Couldn't parse AGGREGATION")
    kinds = parse_kinds(given.upper[at])
    if duration <= 0:
        raise refusal("bucketDuration must be greater than zero")
    return kinds, duration


class EmptyBuckets:
    """Counts the buckets that EMPTY adds in a request: two samples are enough to ask for a reply of any size."""

    MOST: Final = 5_000_000
    count = 0

    def add(self, count: int) -> None:
        """Raises ReplyError beyond the limit."""
        self.count += count
        if self.count > self.MOST:
            raise refusal(f"EMPTY would add more than {self.MOST} buckets: use COUNT or a longer bucketDuration")


class RangeQuery:
    """What TS.RANGE and its relatives ask of each series."""

    count = 0  #: 0: no limit
    latest = False
    times: list[int] | None = None  #: FILTER_BY_TS, ascending
    values: tuple[float, float] | None = None  #: FILTER_BY_VALUE
    kinds: tuple[int, ...] = ()  #: of aggregation
    kind = 0  #: the one that is evaluated; 0: none
    duration = 1
    alignment = 0
    shift = 0  #: from the start of a bucket to the timestamp that is reported for it
    empty: EmptyBuckets | None = None
    simple = True  #: it needs nothing but the stored samples of the range, and uses them all

    def __init__(self, words: list[bytes], at: int, reverse: bool) -> None:
        """``at`` is the position of ``fromTimestamp``. Raises ReplyError."""
        self.start, self.end = parse_interval(words[at], words[at + 1])
        self.reverse = reverse
        if len(words) == at + 2:
            return
        given = Arguments(words, at + 2)
        present = set(given.upper)
        self.latest = b"LATEST" in present
        if b"COUNT" in present:
            self._read_count(given)
        if b"AGGREGATION" in present:
            behind = given.find(b"AGGREGATION")
            self.kinds, self.duration = parse_aggregation(given, behind)
            self.kind = self.kinds[0]
            if b"EMPTY" in present or b"BUCKETTIMESTAMP" in present:
                self._read_bucket_options(given, behind)
        if b"ALIGN" in present:
            self._read_alignment(given.word(given.find(b"ALIGN")).lower(), words[at], words[at + 1])
        if b"FILTER_BY_VALUE" in present:
            self._read_values(given, given.find(b"FILTER_BY_VALUE"))
        if b"FILTER_BY_TS" in present:
            self._read_times(words[given.find(b"FILTER_BY_TS") :])
        self.simple = not (self.latest or self.times or self.values or self.empty or self.kind == TWA or self.kinds[1:])

    @property
    def kind_in_order(self) -> int:
        """``kind`` for an aggregator that gets the samples in the query's order."""
        return FIRST + LAST - self.kind if self.reverse and self.kind in (FIRST, LAST) else self.kind

    def _read_count(self, given: Arguments) -> None:
        for at, word in enumerate(given.upper):
            if word == b"COUNT" and given.upper[at - 1] not in (b"AGGREGATION", b"REDUCE", b"GROUPBY"):
                self.count = to_integer(given.word(at + 1, "COUNT argument is missing"), "Couldn't parse COUNT")
                if self.count < 1:
                    raise refusal("Invalid COUNT value")
                return

    def _read_bucket_options(self, given: Arguments, at: int) -> None:
        if empty_at := given.find(b"EMPTY"):
            if empty_at - at not in (3, 5):
                raise refusal("EMPTY flag should be the 3rd or 5th flag after AGGREGATION flag")
            self.empty = EmptyBuckets()
        if stamp_at := given.find(b"BUCKETTIMESTAMP"):
            if stamp_at - at not in (3, 4):
                raise refusal("BUCKETTIMESTAMP flag should be the 3rd or 4th flag after AGGREGATION flag")
            halves = {b"-": 0, b"start": 0, b"~": 1, b"mid": 1, b"+": 2, b"end": 2}
            if (word := given.word(stamp_at).lower()) not in halves:
                raise refusal("unknown BUCKETTIMESTAMP parameter")
            self.shift = self.duration * halves[word] // 2

    def _read_alignment(self, word: bytes, start: bytes, end: bytes) -> None:
        if word in (b"start", b"-"):
            self.alignment, unbounded = self.start, "start" if start == b"-" else ""
        elif word in (b"end", b"+"):
            self.alignment, unbounded = self.end, "end" if end == b"+" else ""
        else:
            self.alignment, unbounded = to_integer(word, "unknown ALIGN parameter", 0), ""
        if not self.kind:
            raise refusal("ALIGN parameter can only be used with AGGREGATION")
        if unbounded:
            raise refusal(f"{unbounded} alignment can only be used with explicit {unbounded} timestamp")

    def _read_values(self, given: Arguments, at: int) -> None:
        most = given.word(at + 1, "FILTER_BY_VALUE one or more arguments are missing")
        self.values = to_float(given.words[at], "Couldn't parse MIN"), to_float(most, "Couldn't parse MAX")

    def _read_times(self, words: list[bytes]) -> None:
        self.times = sorted({to_integer(word, "invalid timestamp") for word in takewhile(bytes.isdigit, words)})
        if not self.times:
            raise refusal("FILTER_BY_TS one or more arguments are missing")
