"""The settings of a series, as TS.CREATE, TS.ALTER and the commands that create a series implicitly take them."""

from itertools import chain

from ...module import ReplyError
from ...resp.numbers import format_double
from .arguments import Arguments, refusal, to_float
from .chunks import Chunk
from .options import CHUNK_SIZES, POLICIES, SeriesOptions
from .series import Labels, Series
from .timeline import Timeline


def parse_policy(given: Arguments, keyword: bytes) -> str:
    """The duplicate policy behind a keyword; empty without the keyword."""
    if not (at := given.find(keyword)):
        return ""
    name = given.word(at, "Couldn't parse DUPLICATE_POLICY").lower().decode(errors="replace")
    if name not in POLICIES[1:]:
        raise refusal("Unknown DUPLICATE_POLICY")
    return name


def _labels(given: Arguments) -> Labels | None:
    if not (at := given.find(b"LABELS")):
        return None
    labels = tuple(zip(given.words[at::2], given.words[at + 1 :: 2], strict=False))
    if not all(name and value and value.translate(None, b"(),") == value for name, value in labels):
        raise refusal("Couldn't parse LABELS")
    return labels


def _retention(given: Arguments) -> int | None:
    if not (at := given.find(b"RETENTION")):
        return None
    retention = given.integer(at, "Couldn't parse RETENTION")
    if retention < 0:
        raise ReplyError("TSDB: Couldn't parse RETENTION")
    return retention


def _chunk_size(given: Arguments) -> int | None:
    if not (at := given.find(b"CHUNK_SIZE")):
        return None
    size = given.integer(at, "Couldn't parse CHUNK_SIZE")
    if size not in CHUNK_SIZES:
        raise refusal("CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]")
    return size


def _encoding(given: Arguments) -> str | None:
    if not (at := given.find(b"ENCODING")):
        return "uncompressed" if given.find(b"UNCOMPRESSED") else "compressed" if given.find(b"COMPRESSED") else None
    name = given.word(at).lower()
    if name not in (b"compressed", b"uncompressed"):
        raise refusal("unknown ENCODING parameter")
    return name.decode()


def _ignore(given: Arguments) -> tuple[int, float] | None:
    if not (at := given.find(b"IGNORE")):
        return None
    reason = "Couldn't parse IGNORE"
    limits = given.integer(at, reason), to_float(given.word(at + 1, reason), reason)
    if min(limits) < 0:
        raise refusal("IGNORE arguments cannot be negative")
    return limits


class Settings:
    """What a request specifies, checked. None: not specified."""

    __slots__ = ("chunk_size", "encoding", "ignore", "labels", "policy", "retention")

    def __init__(self, given: Arguments) -> None:
        self.labels = _labels(given)
        self.retention = _retention(given)
        self.chunk_size = _chunk_size(given)
        self.encoding = _encoding(given)
        self.policy = parse_policy(given, b"DUPLICATE_POLICY")
        self.ignore = _ignore(given)

    def add_defaults(self, options: SeriesOptions) -> bool:
        """Fills in the options that differ from their built-in defaults. Returns whether there were any."""
        before = self.retention, self.chunk_size, self.ignore
        if self.retention is None:
            self.retention = options.ts_retention_policy or None
        if options.ts_chunk_size_bytes != SeriesOptions.ts_chunk_size_bytes.default:
            self.chunk_size = self.chunk_size or options.ts_chunk_size_bytes
        if any(ignore := (options.ts_ignore_max_time_diff, options.ts_ignore_max_val_diff)):
            self.ignore = self.ignore or ignore
        return before != (self.retention, self.chunk_size, self.ignore)

    def new_series(self) -> Series:
        """An empty series with these settings."""
        size = self.chunk_size or SeriesOptions.ts_chunk_size_bytes.default
        series = Series(Timeline([Chunk(size, self.encoding != "uncompressed")], size, 0))
        self.apply(series)
        return series

    def apply(self, series: Series) -> None:
        """Changes what is specified, except for the encoding, which is fixed."""
        if self.labels is not None:
            series.labels = self.labels
        if self.retention is not None:
            series.timeline.retention = self.retention
        if self.chunk_size:
            series.timeline.chunk_size = self.chunk_size
        if self.policy:
            series.policy = self.policy
        if self.ignore:
            series.ignore_time, series.ignore_value = self.ignore


def create_request(key: bytes, series: Series) -> list[bytes]:
    """A TS.CREATE that spells out the settings of a series."""
    timeline = series.timeline
    return [
        *(b"TS.CREATE", key, b"RETENTION", b"%d" % timeline.retention, b"CHUNK_SIZE", b"%d" % timeline.chunk_size),
        *(b"ENCODING", b"COMPRESSED" if timeline.tail.compressed else b"UNCOMPRESSED"),
        *((b"DUPLICATE_POLICY", series.policy.encode()) if series.policy else ()),
        *(b"IGNORE", b"%d" % series.ignore_time, format_double(series.ignore_value)),
        *(b"LABELS", *chain.from_iterable(series.labels)),
    ]
