"""The TOPK commands."""

from typing import Final

from ....declaration.grammar import block, double, flag, integer, maybe
from ....module import Context, ReplyError
from ....resp.numbers import parse_int_or
from ....resp.replies import Reply
from .. import requests
from ..declaration import INCREMENTS, ITEMS, READ_KEY, WRITE_KEY, command
from ..limits import MAX_DEPTH, MAX_INCREMENT, MAX_UINT32
from ..requests import required
from .value import TopK, size_of

_DEFAULTS: Final = [b"8", b"7", b"0.9"]  #: width, depth, decay
_MISSING: Final = "TopK: key does not exist"
_BAD_DECAY: Final = "TopK: invalid decay value. must be '<= 1' & '> 0'"
#: Redis's text has this gap.
_BAD_INCREMENT: Final = (
    f"TopK: increment must be an integer greater or equal to 0{'':28}and smaller or equal to 100,000"
)


def _read(ctx: Context, key: bytes) -> TopK:
    return required(ctx.read(key, TopK), _MISSING)


@command(
    "TOPK.RESERVE",
    WRITE_KEY,
    integer("topk"),
    maybe(block("params", integer("width"), integer("depth"), double("decay"))),
    complexity="O(N)",
)
def reserve(ctx: Context, words: list[bytes]) -> Reply:
    """Creates a Top-K sketch, which keeps a list of the most frequent items."""
    if len(words) not in (3, 6):
        raise ctx.command.arity_error()
    if ctx.peek(words[1]) is not None:
        raise ReplyError("TopK: key already exists")
    parameters = words[3:] or _DEFAULTS
    k = parse_int_or(words[2], "TopK: invalid k", 1, MAX_UINT32)
    width = parse_int_or(parameters[0], "TopK: invalid width", 1, MAX_UINT32)
    depth = parse_int_or(parameters[1], "TopK: invalid depth", 1, MAX_UINT32)
    decay = requests.parse_float_or(parameters[2], _BAD_DECAY)
    if not 0 < decay <= 1:
        raise ReplyError(_BAD_DECAY)
    requests.check_size(ctx, "ERR Insufficient memory to create topk data structure", size_of(k, width, depth))
    if depth > MAX_DEPTH:
        raise ReplyError(f"TopK: invalid depth: the maximum is {MAX_DEPTH}")
    return requests.store(ctx, words[1], TopK(k, width, depth, decay))


@command("TOPK.ADD", WRITE_KEY, ITEMS, complexity="O(N*k)")
def add(ctx: Context, words: list[bytes]) -> Reply:
    """Counts items in a Top-K sketch. Returns for each the item that it expelled from the list, or null."""
    top = required(ctx.edit(words[1], TopK), _MISSING)
    expelled = [top.add(item, 1) for item in words[2:]]
    ctx.touch(words[1], None)
    return expelled


@command("TOPK.INCRBY", WRITE_KEY, INCREMENTS, complexity="O(N*k)")
def incrby(ctx: Context, words: list[bytes]) -> Reply:
    """Counts items in a Top-K sketch by up to 100,000 each. An invalid increment ends the reply with an error."""
    if len(words) % 2:
        raise ctx.command.arity_error()
    top = required(ctx.edit(words[1], TopK), _MISSING)
    replies: list[Reply] = []
    try:
        for item, word in zip(words[2::2], words[3::2], strict=True):
            replies.append(top.add(item, parse_int_or(word, _BAD_INCREMENT, 0, MAX_INCREMENT)))
    except ReplyError as error:
        replies.append(error.as_reply())
    ctx.touch(words[1], None)
    return replies


@command("TOPK.QUERY", READ_KEY, ITEMS, complexity="O(N*k)")
def query(ctx: Context, words: list[bytes]) -> Reply:
    """Returns for each item whether it is in the list of a Top-K sketch."""
    top = _read(ctx, words[1])
    return [item in top for item in words[2:]]


@command("TOPK.COUNT", READ_KEY, ITEMS, complexity="O(N*k)")
def count(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the estimated counts of items in a Top-K sketch. They can be too low."""
    return list(map(_read(ctx, words[1]).count, words[2:]))


@command("TOPK.LIST", READ_KEY, maybe(flag("WITHCOUNT")), complexity="O(k log k)")
def list_items(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the list of a Top-K sketch, most frequent item first."""
    if len(words) > 3:
        raise ctx.command.arity_error()
    if len(words) == 3 and not b"WITHCOUNT".startswith(words[2].upper()):  # Redis accepts any prefix
        raise ReplyError("WITHCOUNT keyword expected")
    ranking = _read(ctx, words[1]).ranking()
    return [field for entry in ranking for field in entry] if len(words) == 3 else [item for item, _ in ranking]


@command("TOPK.INFO", READ_KEY)
def info(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the parameters of a Top-K sketch."""
    top = _read(ctx, words[1])
    return requests.info_reply({"k": len(top.items), "width": top.width, "depth": top.depth, "decay": top.decay})
