"""Chunks and compaction rules in Redis's snapshots. Version 8 is written; versions 0 to 9 are read.

Nothing that is read is trusted: chunks are decoded with bounds checks and encoded again.
"""

from itertools import pairwise
from typing import Any, Final

from ...module import Malformed, Reader, Writer
from .aggregation import AVG, COUNTS, FIRST, LAST, MAX, MIN, NAMES, NEVER, RANGE, SUM, TWA, Aggregator
from .chunks import Chunk, bits_of, decompress
from .samples import MAX_TIME, WIDTH, is_ascending, pack, unpack
from .timeline import Timeline

NEWEST: Final = 9
#: Late samples grow a chunk beyond the largest CHUNK_SIZE, but never this far.
_LARGEST_CHUNK: Final = 4 << 20
_LARGEST_COUNT: Final = 2**53
_NO_BUCKET: Final = 2**64 - 1


def write(out: Writer, layout: str, *fields: Any) -> None:
    """Writes fields, each of the type that its letter names: ``u`` unsigned, ``d`` double, ``s`` string."""
    for letter, field in zip(layout, fields, strict=True):
        (out.number if letter == "u" else out.real if letter == "d" else out.text)(field)


def read(source: Reader, layout: str) -> list[Any]:
    """Reads fields as ``write`` names them. A ``u`` must fit 63 bits; a ``b`` is any 64 bits."""
    fields: list[Any] = []
    for letter in layout:
        fields.append(source.real() if letter == "d" else source.text() if letter == "s" else source.number())
        _require(letter != "u" or fields[-1] <= MAX_TIME, "a number out of range")
    return fields


def _require(condition: bool, fault: str) -> None:
    if not condition:
        raise Malformed(f"a time series with {fault}")


# ---- samples


def save_chunks(out: Writer, chunks: list[Chunk]) -> None:
    """Writes the number of chunks and each chunk."""
    out.number(len(chunks))
    for chunk in chunks:
        if chunk.compressed:
            write(out, "uuuuu", chunk.size, chunk.count, chunk.bits, bits_of(chunk.first_value), chunk.first_time)
            write(out, "uuuuu", chunk.last_time, chunk.step, bits_of(chunk.last_value), chunk.leading, chunk.trailing)
        else:
            write(out, "uuu", chunk.first_time, chunk.count, chunk.size)
        out.text(chunk.data())


def _load_chunk(source: Reader, compressed: bool) -> Chunk:
    if compressed:
        size, count, _, first_value, first_time, last_time, *_, data = read(source, "uuubuubbuus")
    else:
        _, count, size, data = read(source, "buus")
    _require(size == len(data) <= _LARGEST_CHUNK, "a chunk of the wrong size")
    try:
        run = decompress(data, count, first_time, first_value) if compressed else data[: count * WIDTH]
    except ValueError as error:
        raise Malformed(f"a time series with {error}") from None
    _require(len(run) == count * WIDTH and is_ascending(run), "a damaged chunk")
    chunk = Chunk(size if count else max(size, WIDTH), compressed)
    chunk.extend(run)
    _require(not (compressed and count) or chunk.last_time == last_time, "a damaged chunk")
    return chunk


def load_timeline(source: Reader, version: int, chunk_size: int, compressed: bool) -> Timeline:
    """Reads the samples of a series."""
    if version < 2:
        chunk_size *= WIDTH
    _require(0 < chunk_size <= _LARGEST_CHUNK, "an invalid chunk size")
    if version < 2:
        return _load_samples(source, chunk_size, compressed)
    chunks = [_load_chunk(source, compressed) for _ in range(source.number())]
    chunks = [chunk for chunk in chunks if chunk.count] or chunks[:1]
    _require(bool(chunks), "no chunk")
    _require(all(early.last_time < late.first_time for early, late in pairwise(chunks)), "overlapping chunks")
    return Timeline(chunks, chunk_size, 0)


def _load_samples(source: Reader, chunk_size: int, compressed: bool) -> Timeline:
    """The oldest versions have single samples instead of chunks."""
    run = pack(tuple(read(source, "ud")) for _ in range(source.number()))
    _require(is_ascending(run), "samples out of order")
    timeline = Timeline([Chunk(chunk_size, compressed)], chunk_size, 0)
    for sample in unpack(run):
        timeline.append(*sample)
    return timeline


# ---- rules


def save_rules(out: Writer, rules: dict[bytes, Aggregator]) -> None:
    """Writes the number of rules and each rule with its open bucket."""
    out.number(len(rules))
    for name, rule in rules.items():
        # Version 8 cannot mark every kind of open bucket as empty, which one with only NaN values is.
        start = rule.start if rule.count or rule.previous_time != NEVER else _NO_BUCKET
        write(out, "suuuu", name, rule.duration, rule.alignment, rule.kind, start)
        _save_bucket(out, rule)


def _save_bucket(out: Writer, rule: Aggregator) -> None:
    if rule.kind in (MIN, MAX, RANGE):
        write(out, "dd", rule.most, rule.least)
    elif rule.kind in (SUM, LAST, *COUNTS):
        out.real(rule.count if rule.kind in COUNTS else rule.total)
    elif rule.kind == AVG:
        write(out, "ddu", rule.total, rule.count, int(rule.scaled))
    elif rule.kind == FIRST:
        write(out, "du", rule.total, int(not rule.count))
    elif rule.kind == TWA:
        is_first = rule.area_from != rule.start if rule.count else rule.previous_time == NEVER
        previous = max(rule.previous_time, 0)
        write(out, "duduu", rule.total, previous, rule.previous_value, max(rule.start, 0), rule.end + 1)
        write(out, "uuuuu", rule.area_from, previous, int(is_first), rule.count, 0)
    else:
        write(out, "ddu", rule.total, rule.squares, rule.count)


def load_rules(source: Reader, version: int) -> dict[bytes, Aggregator]:
    """Reads what ``save_rules`` writes."""
    rules = {}
    for _ in range(source.number()):
        name, duration = read(source, "su")
        [alignment] = read(source, "u") if version >= 6 else [0]
        kind, start = read(source, "ub")
        _require(kind in NAMES, f"a rule of the unsupported aggregation {kind}")
        _require(duration > 0 and (start <= MAX_TIME or start == _NO_BUCKET), "an invalid rule")
        has_samples = version < 9 or source.number()
        rules[name] = rule = Aggregator(kind, duration, alignment)
        if start == _NO_BUCKET:
            _load_bucket(source, version, Aggregator(kind, duration, alignment))
        else:
            rule.open(start)
            count = _load_bucket(source, version, rule)
            _require(0 <= count <= _LARGEST_COUNT, "an invalid rule")
            rule.count = int(count) if has_samples else 0
    return rules


def _load_bucket(source: Reader, version: int, rule: Aggregator) -> float:
    """Reads the state of an open bucket. Returns its number of samples, or 1 where that is not stored."""
    count: float = 1
    if rule.kind in (MIN, MAX, RANGE):
        rule.most, rule.least, *_ = read(source, "dd" if version >= 6 else "dds")
    elif rule.kind in (SUM, LAST, *COUNTS):
        rule.total, *_ = read(source, "db" if 3 <= version < 7 else "d")
        count = rule.total if rule.kind in COUNTS else 1
    elif rule.kind == AVG:
        rule.total, count = read(source, "dd")
        rule.scaled = version >= 4 and bool(source.number())
    elif rule.kind == FIRST:
        rule.total = source.real()
        count = version < 3 or not source.number()
    elif rule.kind == TWA:
        rule.total, previous, rule.previous_value, _, _, rule.area_from, _, is_first, count, _ = read(
            source, "dudbbubbub"
        )
        rule.previous_time = NEVER if is_first and not count else previous
    else:
        rule.total, rule.squares, count = read(source, "ddu")
    return count
