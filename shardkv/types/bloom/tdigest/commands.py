"""The TDIGEST commands."""

from math import ceil, floor, inf, isfinite, nan
from typing import Final

from ....declaration.flags import CHANGE, READ
from ....declaration.grammar import double, flag, integer, key, maybe
from ....module import Context, ReplyError
from ....resp.numbers import parse_int_or
from ....resp.replies import OK, Reply
from .. import requests
from ..declaration import READ_KEY, WRITE_KEY, command
from ..limits import MAX_COUNT
from ..requests import required
from .value import NODE_BYTES, TDigest, capacity_of

_DEFAULT_COMPRESSION: Final = 100
_COMPRESSION: Final = maybe(integer("compression", token="COMPRESSION"))
_VALUES: Final = double("value", many=True)
_MISSING: Final = "ERR T-Digest: key does not exist"


def _error(text: str) -> ReplyError:
    return ReplyError(f"ERR T-Digest: {text}")


def _read(ctx: Context, name: bytes) -> TDigest:
    return required(ctx.read(name, TDigest), _MISSING)


def _doubles(words: list[bytes], what: str) -> list[float]:
    error = f"ERR T-Digest: error parsing {what}"
    return [requests.parse_float_or(word, error) for word in words]


def _positive(word: bytes, what: str) -> int:
    number = parse_int_or(word, f"ERR T-Digest: error parsing {what}")
    if number < 1:
        raise _error(f"{what} needs to be a positive integer")
    return number


def _new(ctx: Context, compression: int) -> TDigest:
    requests.check_size(ctx, "ERR T-Digest: allocation failed", NODE_BYTES * capacity_of(compression))
    return TDigest(compression)


@command("TDIGEST.CREATE", WRITE_KEY, _COMPRESSION)
def create(ctx: Context, words: list[bytes]) -> Reply:
    """Creates an empty t-digest. A higher compression (default 100) is more accurate and takes more memory."""
    if len(words) not in (2, 4):
        raise ctx.command.arity_error()
    if ctx.edit(words[1], TDigest) is not None:
        raise _error("key already exists")
    compression = _DEFAULT_COMPRESSION
    if len(words) == 4:
        if not requests.find_token(words, b"COMPRESSION", 2):
            raise _error("wrong keyword")
        compression = _positive(words[3], "compression parameter")
    return requests.store(ctx, words[1], _new(ctx, compression))


@command("TDIGEST.RESET", WRITE_KEY)
def reset(ctx: Context, words: list[bytes]) -> Reply:
    """Removes all observations from a t-digest."""
    required(ctx.edit(words[1], TDigest), _MISSING).reset()
    ctx.touch(words[1], None)
    return OK


@command("TDIGEST.ADD", WRITE_KEY, _VALUES, complexity="O(N)")
def add(ctx: Context, words: list[bytes]) -> Reply:
    """Adds observations to a t-digest."""
    digest = required(ctx.edit(words[1], TDigest), _MISSING)
    values = _doubles(words[2:], "val parameter")
    if not all(map(isfinite, values)):
        raise _error("val parameter needs to be a finite number")
    if digest.weight + len(values) > MAX_COUNT:
        raise _error("overflow detected")
    digest.add((value, 1.0) for value in values)
    ctx.touch(words[1], None)
    return OK


def _merge_arguments(ctx: Context, words: list[bytes]) -> tuple[list[bytes], int | None, bool]:
    """The source keys, COMPRESSION and OVERRIDE."""
    end = 3 + _positive(words[2], "numkeys")
    compression = requests.find_token(words, b"COMPRESSION", end)
    override = bool(requests.find_token(words, b"OVERRIDE", end))
    if end > len(words) or compression == len(words) - 1:
        raise ctx.command.arity_error()
    if end < len(words) and not (compression or override):
        raise _error("wrong keyword")
    return words[3:end], _positive(words[compression + 1], "compression parameter") if compression else None, override


@command(
    "TDIGEST.MERGE",
    key("destination", CHANGE),
    integer("numkeys"),
    key("source", READ, many=True),
    _COMPRESSION,
    maybe(flag("OVERRIDE")),
    complexity="O(N log N)",
)
def merge(ctx: Context, words: list[bytes]) -> Reply:
    """Merges t-digests into a key. Its own observations are kept unless OVERRIDE is given; its expiry is removed."""
    target = ctx.read(words[1], TDigest)
    names, compression, override = _merge_arguments(ctx, words)
    sources = [required(target, _MISSING) if name == words[1] else _read(ctx, name) for name in names]
    if target is not None and not override:
        sources.insert(0, target)
        compression = compression or target.compression
    if sum(source.weight for source in sources) > MAX_COUNT:
        raise _error("overflow detected")
    merged = _new(ctx, compression or max(source.compression for source in sources))
    for source in sources:
        merged.compress()
        merged.add(source.centroids())
    if words[1] not in ctx.db.blessed:
        ctx.delete(words[1], None)  # as in Redis, the result is a new key
    return requests.store(ctx, words[1], merged)


@command("TDIGEST.MIN", READ_KEY)
def minimum(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the smallest observation of a t-digest, or nan if it is empty."""
    digest = _read(ctx, words[1])
    return digest.minimum if digest.weight else nan


@command("TDIGEST.MAX", READ_KEY)
def maximum(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the largest observation of a t-digest, or nan if it is empty."""
    digest = _read(ctx, words[1])
    return digest.maximum if digest.weight else nan


@command("TDIGEST.QUANTILE", READ_KEY, double("quantile", many=True), complexity="O(N)")
def quantile(ctx: Context, words: list[bytes]) -> Reply:
    """Estimates for each fraction the value below which that fraction of the observations lies."""
    digest, fractions = _read(ctx, words[1]), _doubles(words[2:], "quantile")
    if min(fractions) < 0 or max(fractions) > 1:
        raise _error("quantile should be in [0,1]")
    return list(map(digest.quantile, fractions))


@command("TDIGEST.CDF", READ_KEY, _VALUES, complexity="O(N)")
def cdf(ctx: Context, words: list[bytes]) -> Reply:
    """Estimates for each value the fraction of observations below it, plus half of those equal to it."""
    return list(map(_read(ctx, words[1]).cdf, _doubles(words[2:], "cdf")))


def _rank_of(digest: TDigest, value: float, reverse: bool) -> int:
    if not digest.weight:
        return -2
    if not digest.minimum <= value <= digest.maximum:
        return digest.weight if (value < digest.minimum) == reverse else -1
    below = digest.cdf(value) * digest.weight
    return max(0, digest.weight - floor(below + 0.5)) if reverse else min(ceil(below - 0.5), digest.weight)


@command("TDIGEST.RANK", READ_KEY, _VALUES, complexity="O(N)")
def rank(ctx: Context, words: list[bytes]) -> Reply:
    """Estimates for each value how many observations are smaller: -1 below the minimum, -2 if there are none."""
    digest = _read(ctx, words[1])
    return [_rank_of(digest, value, reverse=False) for value in _doubles(words[2:], "value")]


@command("TDIGEST.REVRANK", READ_KEY, _VALUES, complexity="O(N)")
def revrank(ctx: Context, words: list[bytes]) -> Reply:
    """Estimates for each value how many observations are larger: -1 above the maximum, -2 if there are none."""
    digest = _read(ctx, words[1])
    return [_rank_of(digest, value, reverse=True) for value in _doubles(words[2:], "value")]


def _value_at(digest: TDigest, place: int, reverse: bool) -> float:
    if not digest.weight:
        return nan
    if place == 0:
        return digest.maximum if reverse else digest.minimum
    if place >= digest.weight:
        return -inf if reverse else inf
    return digest.quantile((digest.weight - 1 - place if reverse else place) / digest.weight)


def _by_rank(ctx: Context, words: list[bytes], reverse: bool) -> list[float]:
    digest = _read(ctx, words[1])
    places = [parse_int_or(word, "ERR T-Digest: error parsing rank") for word in words[2:]]
    if min(places) < 0:
        raise _error("rank needs to be non negative")
    return [_value_at(digest, place, reverse) for place in places]


@command("TDIGEST.BYRANK", READ_KEY, integer("rank", many=True), complexity="O(N)")
def byrank(ctx: Context, words: list[bytes]) -> Reply:
    """Estimates the observation at each rank; rank 0 is the smallest."""
    return _by_rank(ctx, words, reverse=False)


@command("TDIGEST.BYREVRANK", READ_KEY, integer("reverse_rank", many=True), complexity="O(N)")
def byrevrank(ctx: Context, words: list[bytes]) -> Reply:
    """Estimates the observation at each reverse rank; rank 0 is the largest."""
    return _by_rank(ctx, words, reverse=True)


@command("TDIGEST.TRIMMED_MEAN", READ_KEY, double("low_cut_quantile"), double("high_cut_quantile"), complexity="O(N)")
def trimmed_mean(ctx: Context, words: list[bytes]) -> Reply:
    """Estimates the mean of the observations between two quantiles."""
    digest = _read(ctx, words[1])
    low, high = _doubles(words[2:3], "low_cut_percentile") + _doubles(words[3:], "high_cut_percentile")
    if not (0 <= low <= 1 and 0 <= high <= 1):
        raise _error("low_cut_percentile and high_cut_percentile should be in [0,1]")
    if low >= high:
        raise _error("low_cut_percentile should be lower than high_cut_percentile")
    return digest.trimmed_mean(low, high)


@command("TDIGEST.INFO", READ_KEY)
def info(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the compression, counts and size of a t-digest."""
    digest = _read(ctx, words[1])
    capacity = capacity_of(digest.compression)
    fields = {
        "Compression": digest.compression,
        "Capacity": capacity,
        "Merged nodes": digest.merged,
        "Unmerged nodes": digest.nodes - digest.merged,
        "Merged weight": digest.merged_weight,
        "Unmerged weight": digest.weight - digest.merged_weight,
        "Observations": digest.weight,
        "Total compressions": digest.compressions,
        "Memory usage": 8 + NODE_BYTES * capacity,
    }
    return requests.info_reply(fields)
