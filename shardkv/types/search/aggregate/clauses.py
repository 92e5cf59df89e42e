"""Reads the clauses that FT.AGGREGATE and FT.HYBRID share: LOAD, APPLY, FILTER, GROUPBY, SORTBY, LIMIT, WITHCURSOR."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from shardkv.module import ReplyError

from ..arguments import Arguments, Steps, bad_argument, shown
from ..expressions.parser import read_expression
from ..options import SearchOptions
from .collecting import Collect
from .grouping import Group
from .reducers import REDUCERS, Reducer
from .sorting import read_sort_keys
from .stages import Apply, Filter

#: Stages call each other, so their number is limited by the stack.
MAX_STEPS: Final = 128
MAX_PROPERTIES: Final = 1024
MAX_EXPRESSION_BYTES: Final = 256 << 10
_WORDS_PER_SLICE: Final = 256
_REDUCERS: Final = REDUCERS | {"COLLECT": Collect}
_UINT32_MAX: Final = (1 << 32) - 1


class Loading(NamedTuple):
    """LOAD: what is read for each name, or None for ``*``."""

    fields: dict[bytes, bytes] | None


@dataclass
class Arranging:
    """SORTBY and LIMIT. Between two GROUPBYs they are one step, which stands where the first of them does."""

    keys: list[tuple[bytes, bool]] | None = None
    offset: int = 0
    count: int | None = None


@dataclass
class Paging:
    """WITHCURSOR: rows per reply, and milliseconds that the cursor may be idle."""

    count: int
    max_idle: int


type Step = Loading | Arranging | Apply | Filter | Group


@dataclass
class Clauses:
    """The steps of a request, in order. ``arranging`` is the one after the last GROUPBY."""

    settings: SearchOptions
    random: Callable[[], float]
    steps: list[Step] = field(default_factory=list)
    arranging: Arranging | None = None
    paging: Paging | None = None

    def take(self, args: Arguments) -> Steps[bool]:
        """Consume one clause, if one comes next."""
        if args.accept(b"LOAD"):
            self.steps.append(Loading(None if args.accept(b"*") else (yield from _loaded_fields(args))))
        elif args.accept(b"APPLY"):
            text = _expression_text(args)
            name = args.required("AS needs argument") if args.accept(b"AS") else text
            self.steps.append(Apply((yield from read_expression(text)), name))
        elif args.accept(b"FILTER"):
            self.steps.append(Filter((yield from read_expression(_expression_text(args)))))
        elif args.accept(b"GROUPBY"):
            self.steps.append(self._group(args))
            self.arranging = None
        elif args.accept(b"SORTBY"):
            self._sort(args)
        elif args.accept(b"LIMIT"):
            self._limit(args)
        elif args.accept(b"WITHCURSOR"):
            self.paging = self._paging(args)
        else:
            return False
        if len(self.steps) > MAX_STEPS:
            raise ReplyError(f"An aggregation may have at most {MAX_STEPS} steps")
        return True

    def arrange(self) -> Arranging:
        """The current SORTBY and LIMIT step, which is added if there is none."""
        if self.arranging is None:
            self.arranging = Arranging()
            self.steps.append(self.arranging)
        return self.arranging

    def _sort(self, args: Arguments) -> None:
        step = self.arrange()
        if step.keys is not None:
            raise ReplyError("Multiple SORTBY steps are not allowed. Sort multiple fields in a single step")
        step.keys = read_sort_keys(args)
        if args.accept(b"MAX"):
            most = args.integer("MAX", high=_UINT32_MAX) or None
            step.count = 0 if step.count == 0 else most  # LIMIT 0 0 asks for the count alone

    def _limit(self, args: Arguments) -> None:
        if len(args) < 2:
            raise ReplyError("LIMIT requires two arguments")
        step, most = self.arrange(), self.settings.search_max_aggregate_results
        step.offset, step.count = (args.integer_or("LIMIT needs two numeric arguments") for _ in range(2))
        if step.offset and not step.count:
            raise ReplyError("The `offset` of the LIMIT must be 0 when `num` is 0")
        if step.offset > (most_skipped := self.settings.search_max_search_results):
            raise ReplyError(f"OFFSET exceeds maximum of {most_skipped}")
        if step.count > most:
            raise ReplyError(f"LIMIT exceeds maximum of {most}")

    def _paging(self, args: Arguments) -> Paging:
        paging = Paging(1000, self.settings.search_cursor_max_idle)
        while True:
            if args.accept(b"COUNT"):
                paging.count = args.integer("COUNT", 1, _UINT32_MAX)
            elif args.accept(b"MAXIDLE"):
                paging.max_idle = min(args.integer("MAXIDLE", 1), self.settings.search_cursor_max_idle)
            else:
                return paging

    def _group(self, args: Arguments) -> Group:
        taken: set[bytes] = set()
        names, reducers = [], {}
        for word in args.counted("GROUPBY"):
            if not word.startswith(b"@"):
                raise bad_argument("GROUPBY", f"Unknown property `{shown(word)}`. Did you mean `@{shown(word)}`?")
            names.append(_unique(word[1:], taken))
        while args.accept(b"REDUCE"):
            name, reducer = self._reducer(args)
            reducers[_unique(name, taken)] = reducer
        return Group(names, reducers, self.settings.search_max_aggregate_groups)

    def _reducer(self, args: Arguments) -> tuple[bytes, Reducer]:
        word = args.word("REDUCE")
        function, arguments = shown(word).upper(), args.counted(shown(word))
        if function not in _REDUCERS:
            raise ReplyError(f"No such reducer: {shown(word)}")
        generated = b"__generated_alias" + word + b",".join(argument.lstrip(b"@") for argument in arguments)
        name = args.word("AS") if args.accept(b"AS") else generated.lower()
        return name, _REDUCERS[function](function, Arguments(arguments), self.random)


def _expression_text(args: Arguments) -> bytes:
    if len(text := args.word("APPLY/FILTER")) > MAX_EXPRESSION_BYTES:
        raise ReplyError(f"Expression is longer than {MAX_EXPRESSION_BYTES} bytes")
    return text


def _unique(name: bytes, taken: set[bytes]) -> bytes:
    if name in taken:
        raise ReplyError(f"Property `{shown(name)}` specified more than once")
    if len(taken) == MAX_PROPERTIES:
        raise ReplyError(f"A GROUPBY may have at most {MAX_PROPERTIES} properties and reducers")
    taken.add(name)
    return name


def _loaded_fields(args: Arguments) -> Steps[dict[bytes, bytes]]:
    if args and not args.peek().lstrip(b"-").isdigit():
        raise bad_argument("LOAD", "Expected number of fields or `*`")
    words = Arguments(args.counted("LOAD"))
    fields: dict[bytes, bytes] = {}
    pause_at = _WORDS_PER_SLICE
    while words:
        name = path = words.word().removeprefix(b"@")
        if words.accept(b"AS"):
            if words.peek() == b"AS":
                raise ReplyError("Alias for LOAD cannot be `AS`")
            name = words.required("LOAD path AS name - must be accompanied with NAME")
        fields.setdefault(name, path)
        if words.at >= pause_at:
            pause_at += _WORDS_PER_SLICE
            yield
    return fields
