"""Commands that modify a vector set: VADD, VREM and VSETATTR."""

from dataclasses import dataclass
from typing import Final

from ...declaration.flags import Flags
from ...declaration.grammar import flag, integer, maybe, one_of, value
from ...errors import ReplyError
from ...module import Context
from ...resp.numbers import parse_int_or
from .codes import Coding
from .declaration import module
from .given import KEY, BadVector, Given, read_vector
from .projection import WEIGHTS_MOST, Projection
from .value import VectorSet

_WIDTH: Final = 200
_WIDTH_MOST: Final = 1_000_000
_DEGREE: Final = 16
_DEGREES: Final = range(4, 4097)
_CODINGS: Final = {b"NOQUANT": Coding.FLOATS, b"BIN": Coding.BITS, b"Q8": Coding.BYTES}


@dataclass(slots=True)
class _Options:
    """The options of VADD."""

    coding: Coding = Coding.BYTES
    width: int = _WIDTH
    degree: int = _DEGREE
    attributes: bytes | None = None


def _options(words: list[bytes], at: int) -> _Options:
    found = _Options()
    while at < len(words):
        token = words[at].upper()
        if token in _CODINGS:
            found.coding = _CODINGS[token]
        elif token != b"CAS":  # CAS has no effect, since VADD is atomic here
            at += 1
            if at == len(words) or token not in (b"EF", b"M", b"SETATTR"):
                raise ReplyError("ERR invalid option after element")
            if token == b"EF":
                found.width = _within(words[at], range(1, _WIDTH_MOST + 1), "EF")
            elif token == b"M":
                found.degree = _within(words[at], _DEGREES, "M")
            else:
                found.attributes = words[at]
        at += 1
    return found


def _within(word: bytes, allowed: range, name: str) -> int:
    return parse_int_or(word, f"ERR invalid {name}", allowed[0], allowed[-1])


def _new_set(given: Given, options: _Options) -> VectorSet:
    """A new vector set for a first vector."""
    dimension = len(given.vector)
    if not given.reduced:
        return VectorSet(dimension, options.coding, options.degree)
    if given.reduced > dimension or dimension * given.reduced > WEIGHTS_MOST:
        raise BadVector
    projection = Projection.usual(dimension, given.reduced)
    return VectorSet(given.reduced, options.coding, options.degree, projection)


def _check_fit(held: VectorSet, given: Given, options: _Options) -> None:
    """Raises ReplyError for a vector that does not match this set."""
    if held.coding is not options.coding:
        raise ReplyError("ERR asked quantization mismatch with existing vector set")
    if held.graph.degree != options.degree:
        raise ReplyError("ERR asked M value mismatch with existing vector set")
    dimension = len(given.vector)
    if held.dimension != (dimension if held.projection is None else given.reduced):
        raise ReplyError(f"ERR Vector dimension mismatch - got {dimension} but set has {held.dimension}")
    if held.projection is None:
        if given.reduced:
            raise ReplyError("ERR cannot add projection to existing set without projection")
    elif dimension != held.projection.dimension:
        raise ReplyError(
            f"ERR Input dimension mismatch for projection - got {dimension} but projection expects "
            f"{held.projection.dimension}"
        )


@module.command(
    "VADD",
    grammar=[
        KEY,
        maybe(integer("dim", token="REDUCE")),
        one_of("format", flag("FP32"), flag("VALUES")),
        value("vector"),
        value("element"),
        maybe(flag("CAS")),
        maybe(one_of("quant_type", flag("NOQUANT"), flag("BIN"), flag("Q8"))),
        maybe(integer("build-exploration-factor", token="EF")),
        maybe(value("attributes", token="SETATTR")),
        maybe(integer("numlinks", token="M")),
    ],
    flags=Flags.WRITE | Flags.DENYOOM,
    since="8.0.0",
    complexity="O(log(N)) for N elements",
    raw=True,  # a vector has a variable number of arguments
)
def vadd(ctx: Context, words: list[bytes]) -> bool:
    """Adds an element with its vector to a vector set, or updates its vector. Returns whether it is new."""
    given = read_vector(words, 2, reducible=True)
    if given.end == len(words):
        raise ctx.command.arity_error()
    name, element = words[1], words[given.end]
    options = _options(words, given.end + 1)
    held = ctx.edit(name, VectorSet)
    if held is None:
        held = _new_set(given, options)
        ctx.store(name, held)
    else:
        _check_fit(held, given, options)
    vector = given.vector if held.projection is None else held.projection(given.vector)
    is_new = held.add(element, vector, options.width)
    if options.attributes is not None:
        held.describe(element, options.attributes)
    ctx.touch(name, None)
    return is_new


@module.command(
    "VREM",
    grammar=[KEY, value("element")],
    flags=Flags.WRITE,
    since="8.0.0",
    complexity="O(log(N)) for N elements",
)
def vrem(ctx: Context, name: bytes, element: bytes) -> bool:
    """Removes an element from a vector set. Returns whether it existed."""
    held = ctx.edit(name, VectorSet)
    if held is None or not held.remove(element):
        return False
    if not len(held):
        ctx.delete(name, None)
    ctx.touch(name, None)
    return True


@module.command(
    "VSETATTR",
    grammar=[KEY, value("element"), value("json")],
    flags=Flags.WRITE | Flags.FAST,
    since="8.0.0",
)
def vsetattr(ctx: Context, name: bytes, element: bytes, attributes: bytes) -> bool:
    """Sets the JSON attributes of an element, or removes them if they are empty. Returns whether there is such an
    element."""
    held = ctx.edit(name, VectorSet)
    if held is None or element not in held:
        return False
    held.describe(element, attributes)
    ctx.touch(name, None)
    return True
