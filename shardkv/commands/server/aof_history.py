"""AOFHISTORY, by which ``shardkv-admin`` reads and erases a node's history (``persist/aof/history.py``).

``LIST`` describes each AOF. ``READ period file offset`` returns the next bytes of a file, and none at its end.
``ERASE`` deletes all but the present AOF.
"""

from typing import Final

from ...declaration.flags import Flags
from ...declaration.reach import Reach
from ...declaration.spec import make_command
from ...errors import ReplyError, SyntaxFault
from ...persist.aof.history import HistoryPort
from ...resp.numbers import parse_int
from ...resp.replies import Reply
from ...state.context import Context
from ...utf8 import to_text


def _aof_history(ctx: Context, words: list[bytes]) -> Reply:
    """Lists, reads or erases the AOFs that rewrites and full syncs have replaced."""
    history = ctx.readiness.aof.history
    if history is None:
        raise ReplyError("ERR an embedded engine has no files")
    match words[1].upper(), *words[2:]:
        case [b"LIST"]:
            return [period.packed() for period in history.periods()]
        case [b"READ", period, file, offset] if parse_int(offset) >= 0:
            return _read(ctx, history, to_text(period), to_text(file), int(offset))
        case [b"ERASE"]:
            try:
                return history.erase()
            except OSError as error:
                raise ReplyError(f"ERR {error.filename} cannot be deleted: {error.strerror}") from None
    raise SyntaxFault


def _read(ctx: Context, history: HistoryPort, period: str, file: str, offset: int) -> Reply:
    """Only this client waits for the disk."""
    session = ctx.session
    reply: Reply = ctx.block((), None, lambda ctx: None, ReplyError("ERR The wait for the disk was ended"))
    blocked = session.blocked

    def done(data: bytes | OSError) -> None:
        if session.blocked is blocked:
            answer = data if isinstance(data, bytes) else ReplyError(f"ERR {file} cannot be read: {data.strerror}")
            ctx.observers.waiting.end(session, answer)

    history.read(period, file, offset, done)
    return reply


AOF_HISTORY: Final = make_command(
    "AOFHISTORY",
    _aof_history,
    flags=Flags.ADMIN | Flags.NOSCRIPT | Flags.NO_MULTI | Flags.STALE,
    acl=("admin", "dangerous"),
    reach=Reach.ONE_SHARD,
    group="server",
    since="8.10.0",
    arity=-2,
    raw=True,
)
AOF_HISTORY.internal = True
# The history has deleted data too, so the right to copy the present ones is not enough.
AOF_HISTORY.stands_for = lambda words: ("sync", "config|set")
