"""The CMS commands."""

from array import array
from math import ceil, log10
from typing import Final

from ....declaration.flags import CHANGE, READ
from ....declaration.grammar import double, integer, key, maybe
from ....module import Context, ReplyError
from ....resp.numbers import parse_int_or
from ....resp.replies import OK, Reply
from .. import requests
from ..declaration import INCREMENTS, ITEMS, READ_KEY, WRITE_KEY, command
from ..limits import MAX_COUNT, MAX_DEPTH, MAX_UINT32
from ..requests import required
from .value import COUNTER_BYTES, TYPECODES, CountMinSketch, new_sketch

_MISSING: Final = "CMS: key does not exist"
_CELL_SIZE: Final = maybe(integer("cell-size", token="CELL_SIZE"))


def _read(ctx: Context, name: bytes) -> CountMinSketch:
    return required(ctx.read(name, CountMinSketch), _MISSING)


def _check_absent(ctx: Context, name: bytes) -> None:
    if ctx.peek(name) is not None:
        raise ReplyError("CMS: key already exists")


def _cell_size(ctx: Context, options: list[bytes]) -> int:
    if not options:
        return COUNTER_BYTES
    if len(options) != 2 or options[0].upper() != b"CELL_SIZE":
        raise ctx.command.arity_error()
    error = "CMS: CELL_SIZE must be 1, 2, 4 or 8"
    if (size := parse_int_or(options[1], error)) not in TYPECODES:
        raise ReplyError(error)
    return size


def _create(ctx: Context, name: bytes, width: int, depth: int, cell_size: int) -> Reply:
    if not 0 < width * depth <= MAX_COUNT:
        raise ReplyError("CMS: invalid init arguments")
    requests.check_size(ctx, "CMS: Insufficient memory to create the key", cell_size * width * depth)
    if depth > MAX_DEPTH:
        raise ReplyError(f"CMS: invalid depth: the maximum is {MAX_DEPTH}")
    return requests.store(ctx, name, new_sketch(width, depth, cell_size))


def _fraction(word: bytes, error: str) -> float:
    number = requests.parse_float_or(word, error)
    if not 0 < number < 1:
        raise ReplyError(error)
    return number


def _single(number: float) -> float:
    """Round to single precision, in which Redis computes the depth."""
    return array("f", [number])[0]


@command("CMS.INITBYDIM", WRITE_KEY, integer("width"), integer("depth"), _CELL_SIZE, complexity="O(N)")
def initbydim(ctx: Context, words: list[bytes]) -> Reply:
    """Creates a count-min sketch with the given counters per row and number of rows."""
    cell_size = _cell_size(ctx, words[4:])
    _check_absent(ctx, words[1])
    width = parse_int_or(words[2], "CMS: invalid width", least=1)
    return _create(ctx, words[1], width, parse_int_or(words[3], "CMS: invalid depth", least=1), cell_size)


@command("CMS.INITBYPROB", WRITE_KEY, double("error"), double("probability"), _CELL_SIZE, complexity="O(N)")
def initbyprob(ctx: Context, words: list[bytes]) -> Reply:
    """Creates a count-min sketch that overestimates by more than a share of the total only with this probability."""
    cell_size = _cell_size(ctx, words[4:])
    _check_absent(ctx, words[1])
    error = _fraction(words[2], "CMS: invalid overestimation value")
    probability = _fraction(words[3], "CMS: invalid prob value")
    depth = ceil(_single(_single(log10(_single(probability) or probability)) / _single(log10(0.5))))
    return _create(ctx, words[1], ceil(min(2 / error, MAX_COUNT)), depth, cell_size)


@command("CMS.INCRBY", WRITE_KEY, INCREMENTS, complexity="O(N)")
def incrby(ctx: Context, words: list[bytes]) -> Reply:
    """Increases or decreases the counts of items in a count-min sketch. Returns their new estimates."""
    if len(words) % 2:
        raise ctx.command.arity_error()
    sketch = ctx.edit(words[1], CountMinSketch) or _read(ctx, words[1])  # Redis counts a missing key as a miss
    increments = [parse_int_or(word, "CMS: Cannot parse number") for word in words[3::2]]
    counts = [_add(sketch, item, increment) for item, increment in zip(words[2::2], increments, strict=True)]
    ctx.touch(words[1], None)
    return counts


def _add(sketch: CountMinSketch, item: bytes, increment: int) -> Reply:
    if increment >= 0 and sketch.cell_size == COUNTER_BYTES:  # AOFs and older replicas rely on the saturation.
        if (estimate := sketch.add(item, increment)) < MAX_UINT32:
            return estimate
    elif (count := sketch.change(item, increment)) is not None:
        return count
    return ReplyError("CMS: INCRBY underflow" if increment < 0 else "CMS: INCRBY overflow")


@command("CMS.QUERY", READ_KEY, ITEMS, complexity="O(N)")
def query(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the estimated counts of items in a count-min sketch. They are never too low."""
    return list(map(_read(ctx, words[1]).count, words[2:]))


def _merge_arguments(words: list[bytes]) -> tuple[list[bytes], list[int]]:
    count = parse_int_or(words[2], "CMS: invalid numkeys")
    if count < 1:
        raise ReplyError("CMS: Number of keys must be positive")
    names, rest = words[3 : 3 + count], words[3 + count :]
    if len(names) == count and not rest:
        return names, [1] * count
    if len(rest) == count + 1 and rest[0].upper() == b"WEIGHTS":
        return names, [parse_int_or(word, "CMS: invalid weight value") for word in rest[1:]]
    weighted = requests.find_token(words, b"WEIGHTS", 3)
    raise ReplyError("CMS: wrong number of keys/weights" if weighted else "CMS: wrong number of keys")


@command(
    "CMS.MERGE",
    key("destination", CHANGE),
    integer("numkeys"),
    key("source", READ, many=True),
    maybe(integer("weight", many=True, token="WEIGHTS")),
    complexity="O(N)",
)
def merge(ctx: Context, words: list[bytes]) -> Reply:
    """Replaces the counts of a count-min sketch by the weighted sum of sketches of the same width and depth."""
    target = required(ctx.edit(words[1], CountMinSketch), _MISSING)
    names, weights = _merge_arguments(words)
    sources = [_read(ctx, name) for name in names]
    if any((source.width, source.depth) != (target.width, target.depth) for source in sources):
        raise ReplyError("CMS: width/depth is not equal")
    if any(source.cell_size != target.cell_size for source in sources):
        raise ReplyError("CMS: cell size is not equal")
    if not target.merge(sources, weights):
        raise ReplyError("CMS: MERGE overflow")
    ctx.touch(words[1], None)
    return OK


@command("CMS.INFO", READ_KEY)
def info(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the width, depth and total count of a count-min sketch, and its cell size unless that is 4."""
    sketch = _read(ctx, words[1])
    total = sketch.total if sketch.total <= MAX_COUNT else sketch.total - 2**64  # integer replies are signed
    size = {} if sketch.cell_size == COUNTER_BYTES else {"cell_size": sketch.cell_size}
    return requests.info_reply({"width": sketch.width, "depth": sketch.depth, "count": total, **size})
