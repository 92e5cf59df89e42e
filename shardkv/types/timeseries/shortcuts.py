"""The work per series of common queries, in single calls: a query over thousands of series is mostly this."""

from typing import TYPE_CHECKING, Any

from ...extensions import is_compiled
from ...keyspace.slots import key_slot
from ...resp.encoder import encode
from ...resp.replies import Named
from .filters import Found
from .range_query import RangeQuery
from .ranges import evaluate
from .samples import SAMPLE, WIDTH, render
from .timeline import Timeline


def short_range(query: RangeQuery, timeline: Timeline, most: int) -> bytes | None:
    """The result of a simple query whose start is within the last ``most`` samples or so. None for any other."""
    start = max(query.start, timeline.horizon)
    for chunk in reversed(timeline.chunks):
        if chunk.last_time < start or (most := most - chunk.count) < 0:
            break
    return b"".join(evaluate(query, timeline, None)) if query.simple and most >= 0 else None


def render_array(run: bytes, resp3: bool, shift: int) -> bytes:
    return b"*%d\r\n%b" % (len(run) // WIDTH, render(run, resp3, shift))


def render_last(timeline: Timeline, resp3: bool) -> bytes:
    """The last sample as TS.GET returns it."""
    tail = timeline.tail
    return render(SAMPLE.pack(tail.last_time, tail.last_value), resp3, 0) if tail.count else b"*0\r\n"


def render_labels(labels: tuple[tuple[bytes, bytes | None], ...], resp3: bool) -> bytes:
    return encode(Named(labels), resp3)


def render_entry(frame: tuple[bytes, bytes, bytes], key: bytes, labels: bytes, data: bytes) -> bytes:
    """A series in a reply. ``frame`` has what comes before the key, the encoded labels and the encoded data."""
    return b"".join((frame[0], b"$%d\r\n%b\r\n" % (len(key), key), frame[1], labels, frame[2], data))


def last_entries(
    frame: tuple[bytes, bytes, bytes], found: Found, labels: list[bytes], resp3: bool
) -> dict[bytes, bytes]:
    """``render_entry`` of each series with its last sample."""
    return {
        key: render_entry(frame, key, shown, render_last(series.timeline, resp3))
        for (key, series), shown in zip(found, labels, strict=True)
    }


def stored_of_type(slots: Any, keys: list[bytes], kind: type) -> list[tuple[bytes, Any]]:
    """Those of the keys whose values have this type, with the values."""
    return [(key, value) for key in keys if type(value := slots[key_slot(key)].get(key)) is kind]


if not TYPE_CHECKING and is_compiled(".shortcut_kernels", __package__):
    from .shortcut_kernels import last_entries as last_entries
    from .shortcut_kernels import render_array as render_array
    from .shortcut_kernels import render_entry as render_entry
    from .shortcut_kernels import render_labels as render_labels
    from .shortcut_kernels import render_last as render_last
    from .shortcut_kernels import short_range as short_range
    from .shortcut_kernels import stored_of_type as stored_of_type
