"""How commands reach all shards, and how every node of a cluster gets the same definitions.

A change of an index, alias, synonym or dictionary is sent to all primaries as ``_FT.DEFINE``. How one that has
missed a change catches up is described in ``shardkv.cluster.shared.definitions``.

Results that tie are ordered by shard, so pages hold each row once whichever node is asked. A key counts twice only
while it exists on two nodes, after MIGRATE with COPY or one that timed out.

The replica of the only shard answers by itself for READONLY clients, in MULTI and scripts, for FT.PROFILE, and while
its primary is unreachable or refuses. Otherwise it asks the primary.
"""

from collections.abc import Callable, Sequence
from functools import wraps
from typing import Any, Final

from msgpack import packb, unpackb

from shardkv.cluster.shared.definitions import UNKNOWN, changes, unpack_requests
from shardkv.module import OK, AskShards, Context, Flags, Malformed, ReplyError
from shardkv.resp.replies import Reply
from shardkv.state.modules.shards import common_reply
from shardkv.state.sharding.definitions import adopt, entries_of

from ..arguments import Steps, shown
from ..declaration import READS, WRITES, module
from ..dictionaries import Dictionaries
from ..service import Indexes

type Body = Callable[[Context, list[bytes]], Reply]

_DEFINE: Final = b"_FT.DEFINE"
#: For the body of each command that changes definitions, the function that changes them on this node only.
_LOCAL_BODIES: Final[dict[Body, Body]] = {}


def of_all_shards(ctx: Context, request: list[bytes], own: Steps[Any]) -> Steps[list[Any]]:
    """The ``packed`` result of each shard; without other shards, just that of ``own``."""
    return list(map(unpackb, (yield AskShards(request)))) if ctx.sharded else [(yield from own)]


def packed(steps: Steps[Any]) -> Steps[Reply]:
    """A shard's reply for ``of_all_shards``."""
    return packb((yield from steps))


def on_all_nodes(body: Body) -> Body:
    """Make a client's command run on all primaries. Internal forms (FT._CREATEIFNX) and replicated ones stay local."""

    @wraps(body)
    def run(ctx: Context, words: list[bytes]) -> Reply:
        if ctx.applying_stream or ctx.command.internal or not ctx.sharded:
            return body(ctx, words)
        return ctx.run_steps(_broadcast([ctx.command.name.upper().encode(), *words[1:]]))

    _LOCAL_BODIES[run] = body
    return run


def _broadcast(words: list[bytes]) -> Steps[Reply]:
    return common_reply((yield AskShards([_DEFINE, *words])))


def mark_broadcasts() -> None:
    """Tell ``cluster-proxy`` how a replica sends these commands to the primaries. Call it once all are declared."""
    for command in module.commands.values():
        if command.body in _LOCAL_BODIES:
            command.on_each_shard = _DEFINE


def _between_nodes(
    name: str, flags: Flags, arity: int, stands_for: Callable[[list[bytes]], Sequence[str]] = lambda words: ()
) -> Callable[[Body], Body]:
    """These can do what any definition command can, so +@search alone does not allow them."""
    acl = ("admin", "dangerous", "slow", *["write"] * (Flags.WRITE in flags))

    def declare(body: Body) -> Body:
        module.command(name, flags=flags, arity=arity, raw=True, internal=True, category="", acl=acl)(body)
        module.commands[name.lower()].stands_for = stands_for
        return body

    return declare


def _wrapped_command(words: list[bytes]) -> Sequence[str]:
    command = module.commands.get(shown(words[1]).lower())
    return () if command is None else command.stands_for(words[1:]) or [command.name]


@_between_nodes("_FT.DEFINE", WRITES, -3, _wrapped_command)
def define(ctx: Context, words: list[bytes]) -> Reply:
    """Runs a command that changes definitions on this node only."""
    request = words[1:]
    command = module.commands.get(shown(request[0]).lower())
    if command is None or command.body not in _LOCAL_BODIES:
        raise ReplyError(f"ERR '{shown(request[0])}' does not change search definitions")
    if not command.fewest <= len(request) <= command.most:
        raise command.arity_error()
    return _LOCAL_BODIES[command.body](ctx, request)


def _requests(ctx: Context) -> list[list[bytes]]:
    return [*ctx.service(Indexes).rewrite(), *ctx.service(Dictionaries).rewrite()]


@_between_nodes("_FT.DEFINITIONS", READS, 1, lambda words: ("ft.info", "ft.syndump", "ft.dictdump"))
def definitions(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the requests that recreate this node's search definitions, for imports."""
    return packb(_requests(ctx))


@_between_nodes(
    "_FT.ADOPT",
    WRITES,
    2,
    lambda words: [name for name, each in module.commands.items() if each.body in _LOCAL_BODIES and not each.internal],
)
def adopt_all(ctx: Context, words: list[bytes]) -> Reply:
    """Replaces this node's search definitions with a reply to _FT.DEFINITIONS. No key is deleted."""
    try:
        wanted = entries_of(unpack_requests(words[1]))
    except Malformed as malformed:
        raise ReplyError(f"ERR {malformed}") from None
    own = entries_of(_requests(ctx))
    adopt(ctx, changes(own, dict.fromkeys(own, UNKNOWN) | wanted))
    return OK


@_between_nodes("_FT.INUSE", READS, -2)
def in_use(ctx: Context, words: list[bytes]) -> Reply:
    """Returns those of the temporary indexes that this node has used within their time."""
    indexes = ctx.service(Indexes)
    return [name for name in words[1:] if name in indexes.indexes and not indexes.is_idle(name)]


@_between_nodes("_FT.EXPIRE", WRITES, -2)
def expire(ctx: Context, words: list[bytes]) -> Reply:
    """Drops those of the temporary indexes that are still idle on this node, with their documents."""
    for name in filter(ctx.service(Indexes).is_idle, words[1:]):
        ctx.commands.run_inside([b"FT._DROPINDEXIFX", name, b"DD"])
    return OK
