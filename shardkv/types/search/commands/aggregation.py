"""FT.AGGREGATE, FT.CURSOR and FT.HYBRID."""

from typing import Final

from shardkv.declaration.grammar import block, flag, integer, maybe, one_of, value
from shardkv.module import OK, Context, ReplyError
from shardkv.resp.replies import Reply

from ....module import Reach
from ..arguments import Arguments, shown
from ..declaration import READS, command, counted, module
from ..service import Indexes, check_rights

_INDEX: Final = value("index")
_NAME: Final = maybe(value("name", token="AS"))
_COUNT: Final = maybe(integer("count", token="COUNT"))
_SCORER: Final = maybe(value("scorer", token="SCORER"))
_YIELD: Final = maybe(value("name", token="YIELD_SCORE_AS"))
_ARGUMENTS: Final = (integer("count"), maybe(value("argument", many=True)))
_STEPS: Final = (
    counted("LOAD", "field"),
    counted("GROUPBY", "property"),
    maybe(block("reducer", flag("REDUCE"), value("function"), *_ARGUMENTS, _NAME, many=True)),
    counted("SORTBY", "property"),
    maybe(integer("max", token="MAX")),
    maybe(block("apply", value("expression", token="APPLY"), _NAME, many=True)),
    maybe(value("expression", token="FILTER")),
    maybe(block("limit", integer("offset"), integer("num"), token="LIMIT")),
    maybe(block("cursor", flag("WITHCURSOR"), _COUNT, maybe(integer("milliseconds", token="MAXIDLE")))),
    maybe(integer("timeout", token="TIMEOUT")),
    counted("PARAMS", "name-and-value"),
)
_AGGREGATE: Final = (
    value("query"),
    *(maybe(flag(token)) for token in ("VERBATIM", "ADDSCORES", "WITHCOUNT")),
    _SCORER,
    *_STEPS,
    maybe(integer("dialect", token="DIALECT")),
)
_METHOD: Final = maybe(block("method", one_of("kind", flag("KNN"), flag("RANGE")), *_ARGUMENTS))
_HYBRID: Final = (
    block("search", value("query"), _SCORER, _YIELD, token="SEARCH"),
    block(
        "vsim", value("field"), value("vector"), _METHOD, maybe(value("query", token="FILTER")), _YIELD, token="VSIM"
    ),
    maybe(block("combine", one_of("kind", flag("RRF"), flag("LINEAR")), *_ARGUMENTS, token="COMBINE")),
    *_STEPS,
)
_ACTION: Final = one_of("action", flag("READ"), flag("DEL"), flag("GC"))
_LINEAR: Final = "O(N) for N matches"


@command("FT.AGGREGATE", READS, _INDEX, *_AGGREGATE, arity=-2, acl="read", since="1.1.0", complexity=_LINEAR)
def aggregate(ctx: Context, words: list[bytes]) -> Reply:
    """Groups, reduces, transforms and sorts the documents that match a query."""
    from ..aggregate.running import aggregate

    return ctx.run_steps(aggregate(ctx, words))


@command("FT.HYBRID", READS, _INDEX, *_HYBRID, arity=-3, acl="read", since="8.4.0", complexity=_LINEAR)
def hybrid(ctx: Context, words: list[bytes]) -> Reply:
    """Runs a text query and a vector query, and fuses their results into one ranking."""
    from ..aggregate.running import hybrid

    return ctx.run_steps(hybrid(ctx, words))


# redis-py's RedisCluster refuses a command without keys unless it is in its own table, which lacks this one.
module.commands["ft.hybrid"].routing_word = 1


@command("_FT.HYBRID", READS, arity=-7, acl="read", internal=True)
@command("_FT.AGGREGATE", READS, arity=-7, acl="read", internal=True)
def aggregate_shard(ctx: Context, words: list[bytes]) -> Reply:
    """This shard's part of FT.AGGREGATE or FT.HYBRID."""
    from ..aggregate.running import answer_coordinator

    return ctx.run_steps(answer_coordinator(ctx, words))


@command("_FT.PROFILE", READS, arity=-9, acl="read", internal=True)
def profile_shard(ctx: Context, words: list[bytes]) -> Reply:
    """Runs _FT.AGGREGATE or _FT.HYBRID with a FULL or LIMITED profile."""
    from ..aggregate.running import answer_coordinator
    from ..results.profile import Profile

    profile = Profile(ctx.service(Indexes).keyspace, words[1] == b"LIMITED")
    return ctx.run_steps(answer_coordinator(ctx, words[2:], profile))


@command(
    "FT.CURSOR",
    READS,
    _ACTION,
    _INDEX,
    integer("id"),
    _COUNT,
    acl="read",
    since="1.1.0",
    complexity="O(count)",
    reach=Reach.NODE,
)
def cursor(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the next rows of a cursor (READ), deletes it (DEL), or deletes the expired ones (GC)."""
    from ..aggregate.cursors import Cursors

    action, args, cursors = words[1].upper(), Arguments(words, 3), ctx.service(Cursors)
    number = args.integer_or("Bad cursor ID", -(1 << 63))
    before = len(cursors.open)
    cursors.tick()
    if action == b"GC":
        return before - len(cursors.open)
    if action not in (b"READ", b"DEL"):
        raise ReplyError("Unknown subcommand")
    found = cursors.open.get(number)
    if found is None or (found.busy and action == b"READ"):
        raise ReplyError("Cursor not found" if action == b"READ" else "Cursor does not exist")
    index = found.pipeline.plan.index
    check_rights(ctx, index.schema)
    if action == b"DEL" or index.dropped:
        cursors.close(number)
        if action == b"DEL":
            return OK
        raise ReplyError("The index was dropped while the cursor was idle")
    count = args.integer_or("Bad value for COUNT") if args.accept(b"COUNT") else 0
    if args:
        raise ReplyError(f"Unknown argument `{shown(args.word())}`")
    found.paging.count, index.used_at = count or found.paging.count, ctx.now
    return ctx.run_steps(cursors.read(number, ctx.resp3))
