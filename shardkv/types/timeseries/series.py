"""The value of a time series key."""

from collections.abc import Iterator
from typing import Final, Self

from ...errors import WrongType
from ...extensions import SharedField
from ...module import Context, Malformed, Reader, ReplyError, Value, Writer
from . import payload
from .aggregation import Aggregator
from .arguments import refusal
from .buckets import catch_up, lags, store
from .options import POLICIES
from .timeline import Timeline

type Labels = tuple[tuple[bytes, bytes], ...]

# Bytes of the objects around the data.
_SERIES_BYTES: Final = 400
_CHUNK_BYTES: Final = 160
_LABEL_BYTES: Final = 150
_RULE_BYTES: Final = 280


class Series(Value, name="TSDB-TYPE", version=8):
    """Samples, labels and compaction rules.

    A rule is in force while both ends agree: the source has it in ``rules`` and the destination names the ``source``.
    Deleting or overwriting a key therefore ends its rules without touching the other key, whose half stays behind.
    """

    __slots__ = ("ignore_time", "ignore_value", "labels", "policy", "rules", "source", "timeline")

    ignore_time: SharedField[int]

    dump_version = 12

    def __init__(self, timeline: Timeline) -> None:
        self.timeline: SharedField[Timeline] = timeline
        self.labels: Labels = ()
        self.policy = ""
        self.ignore_time, self.ignore_value = 0, 0.0
        self.source: bytes | None = None
        self.rules: SharedField[dict[bytes, Aggregator]] = {}  #: the open bucket for each destination key

    def __len__(self) -> int:
        return len(self.timeline.chunks)

    def memory(self, samples: int | None = None) -> int:
        labels = sum(_LABEL_BYTES + len(name) + len(value) for name, value in self.labels)
        return _SERIES_BYTES + self.timeline.size + _CHUNK_BYTES * len(self) + _RULE_BYTES * len(self.rules) + labels

    def copy(self) -> Self:
        """A copy without compaction rules."""
        made = type(self)(self.timeline.copy())
        made.labels, made.policy = self.labels, self.policy
        made.ignore_time, made.ignore_value = self.ignore_time, self.ignore_value
        return made

    def take_apart(self) -> Iterator[None]:
        """Frees the chunks in steps."""
        chunks, self.timeline.chunks = self.timeline.chunks, [self.timeline.tail]
        while chunks:
            del chunks[-500:]
            yield

    def linked_keys(self) -> list[bytes]:
        """The other end of each rule."""
        return [*self.rules] if self.source is None else [*self.rules, self.source]

    def migrated(self, ctx: Context, key: bytes) -> None:
        """Resumes the rules whose ends are on one node again."""
        if (source := source_of(ctx, key, self)) is not None and self.source is not None:
            source._resume(ctx, self.source)
        self._resume(ctx, key)

    def _resume(self, ctx: Context, key: bytes) -> None:
        for name, rule in self.rules.items():
            if lags(self.timeline, rule) and (destination := destination_of(ctx, key, name)) is not None:
                store(destination.timeline, catch_up(self.timeline, rule))
                ctx.touch(name, "ts.add:dest")
                ctx.touch(key, None)

    def renamed(self, ctx: Context, old: bytes, new: bytes) -> None:
        """Updates the other end of each rule. Ended rules are dropped: under the new name their halves could match."""
        for name in list(self.rules):
            if (destination := destination_of(ctx, old, name)) is None or destination is self:
                del self.rules[name]
            else:
                destination.source = new
                ctx.touch(name, None, changes=0)
        if (source := source_of(ctx, old, self)) is None or self.source is None:
            self.source = None
        else:
            source.rules = {new if name == old else name: rule for name, rule in source.rules.items() if name != new}
            ctx.touch(self.source, None, changes=0)

    def save(self, out: Writer) -> None:
        """Writes the layout of RedisTimeSeries. DUMP leaves out the rules."""
        timeline = self.timeline
        out.text(out.key)
        payload.write(out, "uuu", timeline.retention, timeline.chunk_size, 2 if timeline.tail.compressed else 1)
        payload.write(out, "udu", timeline.tail.last_time, timeline.tail.last_value, timeline.count)
        out.number(POLICIES.index(self.policy))
        if out.whole and self.source is not None:
            payload.write(out, "us", 1, self.source)
        else:
            out.number(0)
        payload.write(out, "udu", self.ignore_time, self.ignore_value, len(self.labels))
        for label in self.labels:
            payload.write(out, "ss", *label)
        payload.save_rules(out, self.rules if out.whole else {})
        payload.save_chunks(out, timeline.chunks)

    @classmethod
    def load(cls, source: Reader, version: int) -> Self:
        """Reads any version of that layout. Raises Malformed."""
        if version > payload.NEWEST:
            raise Malformed(f"a time series of the unknown version {version}")
        _, retention, chunk_size = payload.read(source, "suu")
        compressed = version >= 1 and not source.number() & 1
        if version >= 2:
            payload.read(source, "udu")  # the last sample and the number of samples, which follow from the chunks
        policy = source.number() if version >= 3 else 0
        if policy >= len(POLICIES):
            raise Malformed("a time series with an unknown duplicate policy")
        source_key = source.text() if version >= 2 and source.number() else None
        ignore = payload.read(source, "ud") if version >= 8 else (0, 0.0)
        labels = tuple((source.text(), source.text()) for _ in range(source.number()))
        rules = payload.load_rules(source, version)
        series = cls(payload.load_timeline(source, version, chunk_size, compressed))
        series.timeline.retention = retention
        series.labels, series.policy, series.source, series.rules = labels, POLICIES[policy], source_key, rules
        series.ignore_time, series.ignore_value = ignore
        return series


def find(ctx: Context, key: bytes, *, writing: bool = False) -> Series | None:
    """The series at a key, or None. Raises ReplyError for another type."""
    try:
        return ctx.edit(key, Series) if writing else ctx.read(key, Series)
    except WrongType as error:
        raise ReplyError(f"ERR {error.text}") from None


def existing(ctx: Context, key: bytes, *, writing: bool = False) -> Series:
    """The series at a key. Raises ReplyError if there is none."""
    series = find(ctx, key, writing=writing)
    if series is None:
        raise refusal("the key does not exist")
    return series


def _linked(ctx: Context, key: bytes) -> Series | None:
    value = ctx.peek(key)
    if value is None:
        ctx.notify(key, "keymiss")
    return value if isinstance(value, Series) else None


def destination_of(ctx: Context, key: bytes, name: bytes) -> Series | None:
    """The series at ``name``, if it is a compaction of ``key``."""
    destination = _linked(ctx, name)
    return destination if destination is not None and destination.source == key != name else None


def source_of(ctx: Context, key: bytes, series: Series) -> Series | None:
    """The series that is compacted into ``series``, whose key is ``key``."""
    source = None if series.source is None else _linked(ctx, series.source)
    return source if source is not None and key in source.rules else None


def rules_in_force(ctx: Context, key: bytes, series: Series) -> dict[bytes, Aggregator]:
    return {name: rule for name, rule in series.rules.items() if destination_of(ctx, key, name) is not None}
