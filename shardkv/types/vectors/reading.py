"""Commands that read a vector set and its elements."""

from typing import Any, Final

from ...declaration.flags import Flags
from ...declaration.grammar import flag, integer, maybe, value
from ...errors import ReplyError
from ...module import Context
from ...resp.numbers import parse_int_or
from ...resp.replies import NO_REPLY, NullArray, Simple
from ...state.random_replies import draw_many, is_many
from .codes import Coding, single
from .declaration import module
from .given import KEY
from .value import VectorSet

_FAST: Final = Flags.READONLY | Flags.FAST
_SLOW: Final = Flags.READONLY


@module.command("VCARD", grammar=[KEY], flags=_FAST, since="8.0.0")
def vcard(ctx: Context, name: bytes) -> int:
    """Returns how many elements a vector set has."""
    held = ctx.read(name, VectorSet)
    return 0 if held is None else len(held)


@module.command("VDIM", grammar=[KEY], flags=_FAST, since="8.0.0")
def vdim(ctx: Context, name: bytes) -> int:
    """Returns the dimension of the vectors in a vector set."""
    held = ctx.read(name, VectorSet)
    if held is None:
        raise ReplyError("ERR key does not exist")
    return held.dimension


@module.command(
    "VEMB",
    grammar=[KEY, value("element"), maybe(flag("RAW"))],
    flags=_FAST,
    since="8.0.0",
    raw=True,  # an invalid option has its own error
)
def vemb(ctx: Context, words: list[bytes]) -> list[Any] | None:
    """Returns the approximate vector of an element, or with RAW its quantized form."""
    if any(word.upper() != b"RAW" for word in words[3:]):
        raise ReplyError("ERR invalid option")
    held = ctx.read(words[1], VectorSet)
    code = None if held is None else held.held(words[2])
    if held is None or code is None:
        return None
    if len(words) == 3:
        return list(held.vector(words[2]) or ())
    shown = [Simple(held.coding.shown), code.data, code.length]
    return [*shown, code.scale] if held.coding is Coding.BYTES else shown


@module.command(
    "VLINKS",
    grammar=[KEY, value("element"), maybe(flag("WITHSCORES"))],
    flags=_FAST,
    since="8.0.0",
    raw=True,  # an unknown option gets the arity error
)
def vlinks(ctx: Context, words: list[bytes]) -> list[Any] | None:
    """Returns the neighbours of an element in the graph of a vector set, layer by layer from the highest."""
    if len(words) > 4 or (len(words) == 4 and words[3].upper() != b"WITHSCORES"):
        raise ctx.command.arity_error()
    held = ctx.read(words[1], VectorSet)
    layers = None if held is None else held.neighbours(words[2])
    if layers is None:
        return None
    if len(words) == 4:
        return [{name: single(1.0 - distance / 2) for distance, name in layer} for layer in layers]
    return [[name for _, name in layer] for layer in layers]


@module.command("VGETATTR", grammar=[KEY, value("element")], flags=_FAST, since="8.0.0")
def vgetattr(ctx: Context, name: bytes, element: bytes) -> bytes | None:
    """Returns the JSON attributes of an element; null if it has none."""
    held = ctx.read(name, VectorSet)
    return None if held is None else held.attributes.get(element)


@module.command("VISMEMBER", grammar=[KEY, value("element")], flags=_SLOW, since="8.2.0")
def vismember(ctx: Context, name: bytes, element: bytes) -> bool:
    """Returns whether an element is in a vector set."""
    held = ctx.read(name, VectorSet)
    return held is not None and element in held


@module.command("VINFO", grammar=[KEY], flags=_FAST, since="8.0.0")
def vinfo(ctx: Context, name: bytes) -> Any:
    """Returns a vector set's quantization, dimension and graph statistics."""
    held = ctx.read(name, VectorSet)
    if held is None:
        return NullArray
    return {
        Simple("quant-type"): Simple(held.coding.shown),
        Simple("hnsw-m"): held.graph.degree,
        Simple("vector-dim"): held.dimension,
        Simple("projection-input-dim"): 0 if held.projection is None else held.projection.dimension,
        Simple("size"): len(held),
        Simple("max-level"): held.graph.top,
        Simple("attributes-count"): len(held.attributes),
        Simple("vset-uid"): held.number,
        Simple("hnsw-max-node-uid"): held.added,
    }


@module.command(
    "VRANDMEMBER",
    grammar=[KEY, maybe(integer("count"))],
    flags=_SLOW,
    since="8.0.0",
    complexity="O(N) for N elements returned",
    raw=True,  # the count has its own error
)
def vrandmember(ctx: Context, words: list[bytes]) -> Any:
    """Returns distinct random elements of a vector set. A negative count allows repeats and returns exactly that
    many.
    """
    if len(words) > 3:
        raise ctx.command.arity_error()
    rng = ctx.rng
    if len(words) == 2:
        held = ctx.read(words[1], VectorSet)
        return None if held is None else held.pick(rng)
    count = parse_int_or(words[2], "ERR COUNT value is not an integer")
    held = ctx.read(words[1], VectorSet) if count else None
    if held is None:
        return []
    if is_many(-count, len(held)):
        return draw_many(ctx, -count, list(held))
    if count < 0:
        return [held.pick(rng) for _ in range(-count)] if ctx.admits(-count) else NO_REPLY
    return held.sample(rng, count)


@module.command(
    "VRANGE",
    grammar=[KEY, value("start"), value("end"), maybe(integer("count"))],
    flags=_SLOW,
    since="8.4.0",
    complexity="O(log(N)+M) for N elements of which M are returned",
    raw=True,  # it has its own errors
)
def vrange(ctx: Context, words: list[bytes]) -> list[bytes]:
    """Returns the elements of a vector set whose names lie in a range, in order."""
    if len(words) > 5:
        raise ctx.command.arity_error()
    count = parse_int_or(words[4], "ERR invalid COUNT value") if len(words) == 5 else -1
    start, end = (_bound(words[place], which) for place, which in ((2, "start"), (3, "end")))
    if start == b"+" or end == b"-":
        raise ReplyError("ERR '-' can only be used as first argument, '+' only as second")
    held = ctx.read(words[1], VectorSet)
    if held is None:
        return []
    # Appending a NUL gives the next string in order.
    low = b"" if start == b"-" else start[1:] + (b"\0" if start[:1] == b"(" else b"")
    high = None if end == b"+" else end[1:] + (b"\0" if end[:1] == b"[" else b"")
    return held.between(low, high, None if count < 0 else count)


def _bound(word: bytes, which: str) -> bytes:
    """Validate a range bound. Raises ReplyError."""
    if word not in (b"-", b"+") and (len(word) < 2 or word[:1] not in (b"[", b"(")):
        raise ReplyError(f"ERR invalid {which} range format")
    return word
