"""The internal commands of transactions across shards: ``_TXN`` carries their messages, ``_FREEZE`` is for backups."""

from typing import Any, Final

from ....declaration.flags import Flags
from ....declaration.spec import make_command
from ....errors import ReplyError, SyntaxFault
from ....state.context import Context
from ....state.ports import TransactionsPort


def _txn(ctx: Context, words: list[bytes]) -> Any:
    """Serves another node's messages about transactions across shards."""
    return _machine_of(ctx).receive(ctx.session, words[1:])


def _freeze(ctx: Context, words: list[bytes]) -> int:
    """ON begins to lock all shards, for a second at most, and OFF ends that. Returns whether they are locked."""
    if words[1].upper() not in (b"ON", b"OFF"):
        raise SyntaxFault
    return int(_machine_of(ctx).freeze(ctx.session, on=words[1].upper() == b"ON"))


def _machine_of(ctx: Context) -> TransactionsPort:
    if ctx.sharding.transactions is None:
        raise ReplyError("ERR This instance has cluster support disabled")
    return ctx.sharding.transactions


_FLAGS: Final = Flags.NOSCRIPT | Flags.ADMIN | Flags.NO_MULTI | Flags.SKIP_SLOWLOG | Flags.STALE
TXN: Final = make_command("_TXN", _txn, flags=_FLAGS, group="cluster", since="8.2.0", arity=-2, raw=True)
TXN.internal = True
# ACL rules do not check the steps, so a user needs the rights to these commands.
TXN.stands_for = lambda words: ("eval", "restore", "dump")
FREEZE: Final = make_command("_FREEZE", _freeze, flags=_FLAGS, group="cluster", since="8.10.0", arity=2, raw=True)
FREEZE.internal = True
FREEZE.stands_for = lambda words: ("sync", "client|pause")
