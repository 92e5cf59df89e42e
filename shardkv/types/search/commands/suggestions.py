"""FT.SUGADD, FT.SUGGET, FT.SUGDEL and FT.SUGLEN."""

from math import isnan
from typing import Final

from shardkv.declaration.flags import CHANGE, READ
from shardkv.declaration.grammar import double, flag, integer, key, maybe, value
from shardkv.module import Context, ReplyError
from shardkv.resp.replies import Reply

from ..arguments import MISSING, NOT_CONVERTIBLE, OUT_OF_BOUNDS, Arguments, Steps, shown, to_integer, to_number
from ..declaration import GROWS, READS, WRITES, command
from ..suggestions import MAX_LENGTH, Suggestions, folded

_ADD: Final = (maybe(flag("INCR")), maybe(value("payload", token="PAYLOAD")))
_GET: Final = (
    *(maybe(flag(token)) for token in ("FUZZY", "WITHSCORES", "WITHPAYLOADS", "TRIM")),
    maybe(integer("max", token="MAX")),
)
_MAX_PREFIX: Final = 100
#: TRIM drops completions whose score is less than this share of the best.
_TRIM_BELOW: Final = 0.1


@command("FT.SUGADD", GROWS, key("key", CHANGE), value("string"), double("score"), *_ADD, acl="write")
def sugadd(ctx: Context, words: list[bytes]) -> int:
    """Adds a string to a suggestion dictionary and returns its size."""
    string, score, *options = words[2:]
    args, increment, payload = Arguments(options), False, b""
    while args:
        if args.accept(b"INCR"):
            increment = True
        elif args.accept(b"PAYLOAD"):
            payload = args.required(f"Invalid payload: {MISSING}")
        else:
            raise ReplyError(f"Unknown argument `{shown(args.word())}`")
    held = ctx.edit(words[1], Suggestions)
    old_score, old_payload = (held.entries if held else {}).get(string, (0.0, b""))
    number = to_number(score)
    if number is None or isnan(total := number + old_score if increment else number):
        raise ReplyError("ERR invalid score")
    if number and 0 < len(folded(string)) <= MAX_LENGTH:
        held = ctx.edit(words[1], Suggestions, Suggestions)
        held.put(string, total, payload or old_payload)
        ctx.touch(words[1], None)
    return len(held or ())


@command("FT.SUGGET", READS, key("key", READ), value("prefix"), *_GET, acl="read", complexity="O(N) for N completions")
def sugget(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the best completions of a prefix."""
    prefix, *options = words[2:]
    if len(folded(prefix)) > _MAX_PREFIX:
        raise ReplyError("Invalid query length")
    args, most, flags = Arguments(options), 5, set()
    while args:
        if args.accept(b"MAX"):
            given = to_integer(args.required(f"MAX: {MISSING}"))
            if given is None or not 0 < given < 1 << 32:
                raise ReplyError(f"MAX: {NOT_CONVERTIBLE if given is None else OUT_OF_BOUNDS}")
            most = given
        elif args.peek() in (b"FUZZY", b"WITHSCORES", b"WITHPAYLOADS", b"TRIM", b"OPTIMIZE"):
            flags.add(args.word().upper())
        else:
            raise ReplyError(f"Unrecognized argument: {shown(args.word())}")
    held = ctx.read(words[1], Suggestions)
    return None if held is None else ctx.run_steps(_completions(held, prefix, most, flags))


def _completions(held: Suggestions, prefix: bytes, most: int, flags: set[bytes]) -> Steps[Reply]:
    found = yield from held.complete(prefix, most, b"FUZZY" in flags)
    reply: list[Reply] = []
    for text, score, payload in found:
        if b"TRIM" in flags and reply and score < found[0][1] * _TRIM_BELOW:
            break
        reply.append(text)
        if b"WITHSCORES" in flags:
            reply.append(score)
        if b"WITHPAYLOADS" in flags:
            reply.append(payload or None)
    return reply


@command("FT.SUGDEL", WRITES, key("key", CHANGE), value("string"), acl="write")
def sugdel(ctx: Context, words: list[bytes]) -> int:
    """Deletes a string from a suggestion dictionary. Returns 1 if it was there."""
    held = ctx.edit(words[1], Suggestions)
    if held is None or not held.remove(words[2]):
        return 0
    if not held:
        ctx.delete(words[1])
    ctx.touch(words[1], None)
    return 1


@command("FT.SUGLEN", READS, key("key", READ), acl="read")
def suglen(ctx: Context, words: list[bytes]) -> int:
    """Returns the number of strings in a suggestion dictionary."""
    return len(ctx.read(words[1], Suggestions) or ())
