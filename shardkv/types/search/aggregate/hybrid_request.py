"""The arguments of FT.HYBRID."""

import math
from collections.abc import Callable, Sequence
from typing import Final

from shardkv.module import ReplyError

from ..arguments import Arguments, Steps, shown, to_integer, to_number
from ..options import SearchOptions
from ..query.options import QueryOptions
from .clauses import Clauses

_YIELD: Final = b"YIELD_SCORE_AS"
_NO_DIALECT: Final = (
    "DIALECT is not supported in FT.HYBRID or any of its subqueries. Please check the documentation on "
    "search-default-dialect configuration."
)
#: The names that may follow the count of each section.
_SECTIONS: Final = {
    "KNN": (b"K", b"EF_RUNTIME", b"SHARD_K_RATIO", _YIELD),
    "RANGE": (b"RADIUS", b"EPSILON", _YIELD),
    "RRF": (b"CONSTANT", b"WINDOW", _YIELD),
    "LINEAR": (b"ALPHA", b"BETA", b"WINDOW", _YIELD),
    "FILTER": (b"POLICY", b"BATCH_SIZE"),
}


class HybridRequest:
    """A text query, a vector query, how their results are combined, and the steps after that."""

    def __init__(self, words: Sequence[bytes], settings: SearchOptions, random: Callable[[], float]) -> None:
        self.options = QueryOptions(settings)
        self.options.dialect = max(2, self.options.dialect)
        self.clauses = Clauses(settings, random)
        self.text_alias: bytes | None = None
        self.vector_alias: bytes | None = None
        self.combined_alias: bytes | None = None
        self.filter: bytes | None = None
        self.attributes: dict[bytes, bytes] = {}
        self.radius: float | None = None
        self.weights: tuple[float, float] | None = None  #: ALPHA and BETA of LINEAR; None for RRF
        self.constant = 60.0
        self.k, self.window = 10, 20
        args = Arguments(words, 2)
        args.accept(b"2")  # the optional number of subqueries
        self._read_search(args)
        self._read_vsim(args)
        self._args = args

    def _read_search(self, args: Arguments) -> None:
        if not args.accept(b"SEARCH"):
            raise ReplyError("SEARCH argument is required")
        self.text = args.required("No query string provided for SEARCH")
        while not args.accept(b"VSIM"):
            if args.accept(_YIELD):
                self.text_alias = args.word("YIELD_SCORE_AS")
            elif not args:
                raise ReplyError("VSIM argument is required")
            elif args.peek() != b"SCORER" or not self.options.take(args):
                raise _unknown(args, "SEARCH")

    def _read_vsim(self, args: Arguments) -> None:
        field = args.required("Missing vector field name")
        if not field.startswith(b"@"):
            raise ReplyError("Missing @ prefix for vector field name")
        self.field, self._vector = field[1:], args.required("Missing vector argument")
        if args.accept(b"KNN"):
            self.attributes = _section(args, "KNN", required=b"K")
            self.k = int(self.attributes.pop(b"K"))
        elif args.accept(b"RANGE"):
            self.attributes = _section(args, "RANGE", required=b"RADIUS")
            self.radius = float(self.attributes.pop(b"RADIUS"))
        self.vector_alias = self.attributes.pop(_YIELD, None)
        while args.peek() == _YIELD or (args.peek() == b"FILTER" and self.filter is None):
            if args.word().upper() == _YIELD:
                self.vector_alias = args.word("YIELD_SCORE_AS")
            else:
                self._read_filter(args)

    def _read_filter(self, args: Arguments) -> None:
        """``FILTER query``, or ``FILTER count query [POLICY p] [BATCH_SIZE n]``."""
        words = Arguments(args.counted("FILTER") if args.peek().isdigit() else [args.word("FILTER")])
        self.filter = words.word("FILTER")
        given = _pairs(words, "FILTER")
        if policy := given.pop(b"POLICY", b"").upper():
            given[b"HYBRID_POLICY"] = b"ADHOC_BF" if policy == b"ADHOC" else policy
        self.attributes |= given

    def _read_combine(self, args: Arguments) -> None:
        method = shown(args.word("COMBINE")).upper()
        if method not in ("RRF", "LINEAR"):
            raise ReplyError("COMBINE: Invalid value for argument; expected RRF or LINEAR")
        given = _section(args, method) if to_number(args.peek()) is not None else {}
        if (b"ALPHA" in given) != (b"BETA" in given):
            raise ReplyError(f"Missing value for {'BETA' if b'ALPHA' in given else 'ALPHA'}")
        if method == "LINEAR":
            self.weights = float(given.get(b"ALPHA", 0.3)), float(given.get(b"BETA", 0.7))
        self.constant = float(given.get(b"CONSTANT", self.constant))
        self.window = int(given.get(b"WINDOW", self.window))
        self.combined_alias = args.word("YIELD_SCORE_AS") if args.accept(_YIELD) else given.get(_YIELD)

    def read_rest(self) -> Steps[None]:
        """Read what follows the two queries, before anything else."""
        args, unsorted = self._args, False
        while args:
            yield
            if args.accept(b"COMBINE"):
                self._read_combine(args)
            elif args.accept(b"NOSORT"):
                unsorted = True
            elif args.peek() in (b"PARAMS", b"TIMEOUT", b"FORMAT"):
                self.options.take(args)
            elif not (yield from self.clauses.take(args)):
                raise _unknown(args, "FT.HYBRID")
        if unsorted and self.clauses.arranging and self.clauses.arranging.keys:
            raise ReplyError("NOSORT is not allowed with SORTBY")

    def vector(self, size: int) -> bytes:
        """The query vector: a parameter, or the blob itself."""
        word, params = self._vector, self.options.params
        if word.startswith(b"$") and word[1:] in params:
            return params[word[1:]]
        if word.startswith(b"$") and len(word) != size:
            raise ReplyError(f"No such parameter `{shown(word[1:])}`")
        return word


def _unknown(args: Arguments, section: str) -> ReplyError:
    if args.peek() == b"DIALECT" and section not in _SECTIONS:
        return ReplyError(_NO_DIALECT)
    return ReplyError(f"Unknown argument `{shown(args.word())}` in {section}")


def _section(args: Arguments, section: str, required: bytes = b"") -> dict[bytes, bytes]:
    """A count and that many words, which are names and values."""
    count = args.integer_or("Invalid argument count: expected an unsigned integer")
    if count > len(args):
        raise ReplyError(f"Expected arguments {count}, but {len(args)} were provided")
    given = _pairs(Arguments([args.word() for _ in range(count)]), section)
    if required and required not in given:
        raise ReplyError(f"Missing required argument {shown(required)}")
    return given


def _pairs(args: Arguments, section: str) -> dict[bytes, bytes]:
    given: dict[bytes, bytes] = {}
    while args:
        if args.peek() not in _SECTIONS[section]:
            raise _unknown(args, section)
        name = args.word().upper()
        if name in given:
            raise ReplyError(f"Duplicate {shown(name)} argument")
        given[name] = args.required(f"Missing value for {shown(name)}")
        if not _is_valid(name, given[name]):
            raise ReplyError(f"Invalid {shown(name)} value")
    return given


def _is_valid(name: bytes, value: bytes) -> bool:
    if name in (_YIELD, b"POLICY"):
        return True
    if name in (b"K", b"EF_RUNTIME", b"WINDOW", b"BATCH_SIZE"):
        return 0 < (to_integer(value) or 0) < 1 << 32
    number = to_number(value)
    if number is None or not math.isfinite(number):
        return False
    return name in (b"ALPHA", b"BETA") or number > 0 or (number == 0 and name != b"EPSILON")
