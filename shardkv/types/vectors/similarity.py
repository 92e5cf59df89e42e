"""VSIM: the elements whose vectors are nearest."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from ...declaration.flags import Flags
from ...declaration.grammar import double, flag, integer, maybe, one_of, value
from ...errors import NotAFloat, ReplyError
from ...module import Context
from ...resp.numbers import INT64_MAX, parse_float, parse_int_or
from ...utf8 import to_text
from .codes import single
from .declaration import module
from .given import KEY, read_vector
from .sliced_filter import AT_ONCE_TERMS, with_pauses
from .value import VectorSet

if TYPE_CHECKING:
    from .codes import Singles
    from .filters import Filter

_COUNT: Final = 10
_WIDTH: Final = 100
#: Default search steps per requested element when filtering.
_EFFORT: Final = 100
_ANY: Final = 2.0


@dataclass(slots=True)
class _Options:
    """The options of VSIM."""

    scores: bool = False
    attributes: bool = False
    exactly: bool = False
    count: int = _COUNT
    most: float = _ANY  #: the greatest distance, of 0 to 1
    width: int = _WIDTH
    wanted: Filter | None = None
    effort: int = 0


_FLAGS: Final = {b"WITHSCORES": "scores", b"WITHATTRIBS": "attributes", b"TRUTH": "exactly", b"NOTHREAD": ""}
_NUMBERS: Final = {b"COUNT": "count", b"EF": "width", b"FILTER-EF": "effort"}


def _options(words: list[bytes], at: int) -> _Options:
    found = _Options()
    while at < len(words):
        token = words[at].upper()
        at += 1
        if token in _FLAGS:
            if _FLAGS[token]:
                setattr(found, _FLAGS[token], True)
            continue
        if at == len(words):
            raise ReplyError("ERR syntax error in VSIM command")
        if token in _NUMBERS:
            setattr(found, _NUMBERS[token], _count(words[at], token))
        elif token == b"EPSILON":
            found.most = _distance(words[at])
        elif token == b"FILTER":
            found.wanted = _filter(words[at])
        else:
            raise ReplyError("ERR syntax error in VSIM command")
        at += 1
    found.effort = found.effort or min(_EFFORT * found.count, INT64_MAX)
    return found


def _count(word: bytes, token: bytes) -> int:
    return parse_int_or(word, f"ERR invalid {token.decode()}", 1)


def _distance(word: bytes) -> float:
    try:
        number = parse_float(word)
    except NotAFloat:
        number = 0.0
    if number <= 0:
        raise ReplyError("ERR invalid EPSILON")
    return single(number)


def _filter(text: bytes) -> Filter:
    from .filters import BadFilter, Filter  # slow to import

    try:
        return Filter(text)
    except BadFilter as fault:
        rest = text[fault.place if fault.place < len(text) else 0 :]
        shown = to_text(rest)
        raise ReplyError(f"ERR syntax error in FILTER expression near: {shown}") from None


def _query(held: VectorSet, words: list[bytes]) -> tuple[Singles, int]:
    """The query vector and the index of the next argument."""
    if words[2].upper() == b"ELE":
        of_element = held.vector(words[3])
        if of_element is None:
            raise ReplyError("ERR element not found in set")
        return of_element, 4
    vector, _, end = read_vector(words, 2)
    projection = held.projection
    if projection is not None and len(vector) != held.dimension:
        if len(vector) != projection.dimension:
            raise ReplyError(
                f"ERR Input dimension mismatch for projection - got {len(vector)} but projection expects "
                f"{projection.dimension}"
            )
        vector = projection(vector)
    if len(vector) != held.dimension:
        raise ReplyError(f"ERR Vector dimension mismatch - got {len(vector)} but set has {held.dimension}")
    return vector, end


@module.command(
    "VSIM",
    grammar=[
        KEY,
        one_of("format", flag("ELE"), flag("FP32"), flag("VALUES")),
        value("vector_or_element"),
        maybe(flag("WITHSCORES")),
        maybe(flag("WITHATTRIBS")),
        maybe(integer("count", token="COUNT")),
        maybe(double("max_distance", token="EPSILON")),
        maybe(integer("search-exploration-factor", token="EF")),
        maybe(value("expression", token="FILTER")),
        maybe(integer("max-filtering-effort", token="FILTER-EF")),
        maybe(flag("TRUTH")),
        maybe(flag("NOTHREAD")),
    ],
    flags=Flags.READONLY,
    since="8.0.0",
    complexity="O(log(N)) for N elements; O(N) with TRUTH",
    raw=True,  # a vector has a variable number of arguments
)
def vsim(ctx: Context, words: list[bytes]) -> Any:
    """Returns the elements of a vector set whose vectors are most similar to a vector, or to that of an element."""
    held = ctx.read(words[1], VectorSet)
    if held is None:
        return []
    vector, end = _query(held, words)
    options = _options(words, end)
    if options.wanted is None or options.wanted.terms <= AT_ONCE_TERMS:
        return _similar(ctx, held, vector, options, options.wanted)

    def run(wanted: Callable[[bytes | None], bool]) -> Any:
        ctx.check_slot()
        held = ctx.peek(words[1])
        return _similar(ctx, held, _query(held, words)[0], options, wanted) if isinstance(held, VectorSet) else []

    return ctx.run_steps(with_pauses(options.wanted, run))


def _similar(
    ctx: Context, held: VectorSet, vector: Singles, options: _Options, wanted: Callable[[bytes | None], bool] | None
) -> Any:
    width = max(options.width, options.count)
    found = held.similar(vector, width, wanted, options.effort, exactly=options.exactly)[: options.count]
    near = [(name, 1.0 - distance / 2) for distance, name in found if distance / 2 <= options.most]
    if not options.attributes:
        return dict(near) if options.scores else [name for name, _ in near]
    attributes = held.attributes.get
    if not options.scores:
        return {name: attributes(name) for name, _ in near}
    if ctx.session.resp3:
        return {name: [score, attributes(name)] for name, score in near}
    return [item for name, score in near for item in (name, score, attributes(name))]
