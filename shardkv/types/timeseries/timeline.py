"""The samples of one series: a list of chunks, with retention."""

from bisect import bisect_left, bisect_right
from collections.abc import Callable
from operator import attrgetter
from typing import Final

from ...extensions import SharedField
from .chunks import Chunk
from .samples import MAX_TIME, SAMPLE, WIDTH, Sample, offset_of, sample_at, without_nan

_FIRST_TIME: Final = attrgetter("first_time")
_LAST_TIME: Final = attrgetter("last_time")
#: A chunk that late samples have grown beyond this multiple of the chunk size is split.
_SPLIT_ABOVE: Final = 1.2
#: The most chunks that one write frees, so that shortening the retention of a long series does not stall the node.
_TRIM_MOST: Final = 2000


class Timeline:
    """There is always a chunk, and it is empty only if it is the only one."""

    __slots__ = ("_sealed", "chunk_size", "chunks", "retention", "size", "tail")

    def __init__(self, chunks: list[Chunk], chunk_size: int, retention: int) -> None:
        self.chunks = chunks
        self.chunk_size = chunk_size
        self.retention = retention
        self.tail: SharedField[Chunk] = chunks[-1]  #: the fast path appends to it directly
        self.size = sum(chunk.size for chunk in chunks)  #: bytes of all chunks
        self._sealed = sum(chunk.count for chunk in chunks) - self.tail.count

    @property
    def count(self) -> int:
        """Stored samples, including those beyond the retention period that are not freed yet."""
        return self._sealed + self.tail.count

    @property
    def horizon(self) -> int:
        """The earliest timestamp within the retention period."""
        return max(self.tail.last_time - self.retention, 0) if self.retention else 0

    def copy(self) -> Timeline:
        """An independent timeline with the same samples."""
        chunks = [self._chunk(chunk.between(0, MAX_TIME), chunk.size) for chunk in self.chunks]
        return Timeline(chunks, self.chunk_size, self.retention)

    # ---- reading

    def _span(self, start: int, end: int) -> slice:
        return slice(bisect_left(self.chunks, start, key=_LAST_TIME), bisect_right(self.chunks, end, key=_FIRST_TIME))

    def overlapping(self, start: int, end: int) -> list[Chunk]:
        """The chunks that may hold samples from ``start`` to ``end``."""
        return self.chunks[self._span(start, end)]

    def before(self, time: int, keep: Callable[[bytes], bytes] = without_nan) -> Sample | None:
        """The last sample before ``time`` that is within the retention period, and that ``keep`` leaves in a run."""
        span = self._span(self.horizon, time - 1)
        for index in reversed(range(span.start, span.stop)):
            if run := keep(self.chunks[index].between(self.horizon, time - 1)):
                return sample_at(run, -WIDTH)
        return None

    def after(self, time: int, keep: Callable[[bytes], bytes] = without_nan) -> Sample | None:
        """The first sample after ``time`` that is within the retention period, and that ``keep`` leaves in a run."""
        start = max(time + 1, self.horizon)
        for index in range(self._span(start, MAX_TIME).start, len(self.chunks)):
            if run := keep(self.chunks[index].between(start, MAX_TIME)):
                return sample_at(run, 0)
        return None

    def first_time(self) -> int:
        """The timestamp of the first sample within the retention period; 0 if there is none."""
        run = self.chunks[self._span(self.horizon, MAX_TIME).start].between(self.horizon, MAX_TIME)
        return sample_at(run, 0)[0] if run else 0

    def count_between(self, start: int, end: int) -> int:
        """Stored samples from ``start`` to ``end``."""
        return sum(
            chunk.count
            if start <= chunk.first_time and chunk.last_time <= end
            else len(chunk.between(start, end)) // WIDTH
            for chunk in self.overlapping(start, end)
        )

    def value_at(self, time: int) -> float | None:
        """The value of the sample at ``time``, if there is one."""
        if self.tail.count and time == self.tail.last_time:
            return self.tail.last_value
        run = self.chunks[self._index_for(time)].between(time, time)
        return sample_at(run, 0)[1] if run else None

    # ---- writing

    def append(self, time: int, value: float) -> None:
        """Adds a sample later than all others. Opening a chunk frees those beyond the retention period."""
        if self.tail.append(time, value):
            return
        self._replace(slice(min(bisect_left(self.chunks, self.horizon, key=_LAST_TIME), _TRIM_MOST)), [])
        self._replace(slice(len(self.chunks), None), [self._chunk(SAMPLE.pack(time, value), self.chunk_size)])

    def put(self, time: int, value: float) -> None:
        """Adds or overwrites a sample at any time."""
        if time > self.tail.last_time or not self.tail.count:
            self.append(time, value)
            return
        self._split_if_large(self._index_for(time))
        index = self._index_for(time)
        chunk = self.chunks[index]
        run = chunk.between(0, MAX_TIME)
        run = b"".join((run[: offset_of(run, time)], SAMPLE.pack(time, value), run[offset_of(run, time + 1) :]))
        self._replace(slice(index, index + 1), [self._chunk(run, chunk.size)])

    def delete(self, start: int, end: int) -> int:
        """Deletes the samples from ``start`` to ``end`` and returns their number."""
        span, before = self._span(start, end), self.count
        if start > end:
            return 0
        affected, kept = self.chunks[span], []
        for chunk in affected:
            if chunk.first_time < start or chunk.last_time > end:
                run = chunk.between(0, MAX_TIME)
                kept.append(self._chunk(run[: offset_of(run, start)] + run[offset_of(run, end + 1) :], chunk.size))
        if not kept and len(affected) == len(self.chunks):
            kept.append(self._chunk(b"", self.tail.size))
        self._replace(span, kept)
        return before - self.count

    def _index_for(self, time: int) -> int:
        return max(bisect_right(self.chunks, time, key=_FIRST_TIME) - 1, 0)

    def _chunk(self, run: bytes, size: int) -> Chunk:
        chunk = Chunk(size, self.tail.compressed)
        chunk.extend(run)
        return chunk

    def _split_if_large(self, index: int) -> None:
        chunk = self.chunks[index]
        if chunk.size > _SPLIT_ABOVE * self.chunk_size and chunk.count > 1:
            run, middle = chunk.between(0, MAX_TIME), (chunk.count + 1) // 2 * WIDTH
            self._replace(slice(index, index + 1), [self._fitted(run[:middle]), self._fitted(run[middle:])])

    def _fitted(self, run: bytes) -> Chunk:
        """A chunk without spare room, of the size that Redis gives it."""
        chunk = self._chunk(run, len(run))
        return self._chunk(run, (chunk.bits + 15) // 64 * 8 + 8) if chunk.compressed else chunk

    def _replace(self, span: slice, new: list[Chunk]) -> None:
        count = self.count
        for sign, chunks in ((-1, self.chunks[span]), (1, new)):
            for chunk in chunks:
                count += sign * chunk.count
                self.size += sign * chunk.size
        self.chunks[span] = new
        self.tail = self.chunks[-1]
        self._sealed = count - self.tail.count
