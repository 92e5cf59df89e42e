"""The internal command by which a node names the client of a slow request that it has forwarded."""

from typing import Final

from ...declaration.flags import Flags
from ...declaration.spec import make_command
from ...resp.numbers import parse_int_or
from ...resp.replies import OK, Simple
from ...state.context import Context


def _sender(ctx: Context, entry: bytes, address: bytes, name: bytes) -> Simple:
    """Puts a client's address and name into the entry of the slow log that has this ID."""
    entry_id = parse_int_or(entry, "ERR invalid ID of an entry", 0)
    ctx.statistics.instruments.slow_log.name_sender(entry_id, address.decode("ascii", "replace"), name)
    return OK


_ALWAYS: Final = Flags.LOADING | Flags.STALE | Flags.ALLOW_BUSY
SENDER: Final = make_command(
    "_SENDER",
    _sender,
    flags=_ALWAYS | Flags.NOSCRIPT | Flags.ADMIN | Flags.SKIP_MONITOR | Flags.SKIP_SLOWLOG,
    acl=("admin", "dangerous"),
    group="cluster",
    since="8.10.0",
    arity=4,
)
SENDER.internal = True
SENDER.stands_for = lambda words: ("slowlog|reset",)
