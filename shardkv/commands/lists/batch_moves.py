"""LMOVEM and BLMOVEM: move several elements between lists at once."""

from typing import Any, Final

from ...declaration.flags import Flags
from ...declaration.grammar import block, double, flag, integer, maybe, one_of
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import SyntaxFault
from ...resp.replies import NullArray
from ...state.context import Context
from ...values.lists import ListValue
from ..keys.bless import repeat_blessing
from ..keys.blocking import deadline_of, now_or_later
from ..keys.popping import at_least_one
from .lists import fill_of, taken
from .moves import DESTINATION, SOURCE, is_left, side

_ENDS: Final = (SOURCE, DESTINATION, side("wherefrom"), side("whereto"))
_HOW_MANY: Final = maybe(
    block(
        "how-many",
        one_of("selector", integer("count", token="COUNT"), integer("exactly", token="EXACTLY")),
        one_of("ordering", flag("OBO"), flag("BULK")),
    )
)
_COMPLEXITY: Final = "O(N) for N elements moved"


class _Move:
    """A parsed request. Without options exactly one element moves."""

    __slots__ = ("bulk", "count", "destination", "exactly", "from_left", "source", "to_left")

    def __init__(self, words: list[bytes], options: list[bytes]) -> None:
        self.source, self.destination = words[1:3]
        self.from_left, self.to_left = is_left(words[3]), is_left(words[4])
        match [word.upper() for word in options]:
            case []:
                self.count, self.exactly, self.bulk = 1, True, False
            case [b"COUNT" | b"EXACTLY" as selector, count, b"OBO" | b"BULK" as ordering]:
                self.count = at_least_one(count, "count")
                self.exactly, self.bulk = selector == b"EXACTLY", ordering == b"BULK"
            case _:
                raise SyntaxFault

    def attempt(self, ctx: Context) -> list[bytes] | None:
        """Move the elements and return them in the destination's order; None if the source has too few."""
        held = ctx.lookup_write(self.source, ListValue)
        if held is None or (self.exactly and len(held) < self.count):
            return None
        target = ctx.write(self.destination, ListValue, ListValue)
        fill = fill_of(ctx)
        elements = held.pop(self.count, fill, left=self.from_left)
        if self.bulk and self.from_left == self.to_left:
            elements.reverse()
        target.push(elements, fill, left=self.to_left)
        ctx.touch(self.destination, "lpush" if self.to_left else "rpush", len(elements))
        taken(ctx, self.source, held, "lpop" if self.from_left else "rpop", len(elements))
        self._replicate(ctx, elements)
        return elements[::-1] if self.to_left else elements

    def _replicate(self, ctx: Context, elements: list[bytes]) -> None:
        """Propagate a pop and a push, which replicas of every version understand."""
        ctx.replicate(b"LPOP" if self.from_left else b"RPOP", self.source, b"%d" % len(elements))
        ctx.replicate(b"LPUSH" if self.to_left else b"RPUSH", self.destination, *elements)
        if self.source == self.destination and (at := ctx.db.expiry(self.source)) is not None:
            ctx.replicate(b"PEXPIREAT", self.source, b"%d" % at)  # the pop may have deleted the key there
        if self.source == self.destination:
            repeat_blessing(ctx, self.source)


@command(
    "LMOVEM",
    *_ENDS,
    _HOW_MANY,
    flags=Flags.WRITE | Flags.DENYOOM,
    group="list",
    reach=Reach.MOVE,
    since="8.10.0",
    complexity=_COMPLEXITY,
    raw=True,
)
def lmovem(ctx: Context, words: list[bytes]) -> Any:
    """Moves up to (COUNT) or exactly (EXACTLY) a number of elements from one list to another and returns them. OBO
    pushes them one by one, BULK keeps their order."""
    move = _Move(words, words[5:])
    return move.attempt(ctx) or NullArray


@command(
    "BLMOVEM",
    *_ENDS,
    double("timeout"),
    _HOW_MANY,
    flags=Flags.WRITE | Flags.DENYOOM | Flags.BLOCKING,
    group="list",
    reach=Reach.MOVE,
    since="8.10.0",
    complexity=_COMPLEXITY,
    raw=True,
)
def blmovem(ctx: Context, words: list[bytes]) -> Any:
    """Moves elements from one list to another as LMOVEM does. Blocks until an element is available, or with EXACTLY
    until enough are.
    """
    move = _Move(words, words[6:])
    return now_or_later(ctx, (move.source,), ListValue, deadline_of(ctx, words[5]), move.attempt)
