"""``_TXN``, the internal command that carries messages about transactions across shards."""

from __future__ import annotations

from typing import Any, Final

from ....declaration.flags import Flags
from ....declaration.spec import make_command
from ....errors import ReplyError
from ....state.context import Context


def _txn(ctx: Context, words: list[bytes]) -> Any:
    """Serves another node's messages about transactions across shards."""
    if ctx.sharding.transactions is None:
        raise ReplyError("ERR This instance has cluster support disabled")
    return ctx.sharding.transactions.receive(ctx.session, words[1:])


_FLAGS: Final = Flags.NOSCRIPT | Flags.ADMIN | Flags.NO_MULTI | Flags.SKIP_SLOWLOG | Flags.STALE
TXN: Final = make_command("_TXN", _txn, flags=_FLAGS, group="cluster", since="8.2.0", arity=-2, raw=True)
TXN.internal = True
TXN.stands_for = lambda words: ("eval", "restore", "dump")  # its steps are not checked
