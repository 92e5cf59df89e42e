"""A client as CLIENT LIST and ACL LOG describe it."""

from collections.abc import Iterable

from ...resp.sizes import request_size
from ...utf8 import to_bytes, to_text
from ..call import Call
from ..session import SESSION_BYTES, Session


def client_line(ctx: Call, session: Session) -> bytes:
    """One line of CLIENT LIST, without its line end."""
    queue = session.queue
    queued = sum(_size(words) for _, words in queue) if queue else 0
    asks = session is ctx.session
    running = _size(ctx.words) if asks else 0
    waiting = _size(session.out)
    tracking = session.tracking
    held = SESSION_BYTES + session.query_pending + session.waiting_bytes + session.names_bytes
    # A single f-string for speed: monitoring tools list thousands of clients.
    line = (
        f"id={session.id} addr={session.address} laddr={session.local_address} fd={session.fd} "
        f"name={session.name.decode()} age={(ctx.now - session.created) // 1000} "
        f"idle={(ctx.now - session.last_seen) // 1000} flags={flags_of(session)} db={session.db.index} "
        f"sub={len(session.channels)} psub={len(session.patterns)} ssub={len(session.shard_channels)} "
        f"multi={-1 if queue is None else len(queue)} watch={len(session.watching)} "
        f"qbuf={session.query_pending + (request_size(ctx.words) if asks else 0)} "
        "qbuf-free=0 "  # the parser grows its buffer as it needs
        f"argv-mem={running} multi-mem={queued} rbs={waiting} rbp={max(session.unsent_peak, waiting)} obl={waiting} "
        f"oll={int(session.unsent > 0)} "  # unsent output is a single buffer
        f"omem={session.unsent} tot-mem={held + running + queued + waiting + session.unsent} "
        f"events={'rw' if session.unsent else 'r'} cmd={session.last_command} "
        f"user={'(superuser)' if session.user is None else to_text(session.user.name)} "
        f"redir={-1 if tracking is None else tracking.redirect} resp={3 if session.resp3 else 2} "
        f"lib-name={session.library_name.decode()} lib-ver={session.library_version.decode()}"
    )
    return to_bytes(line)


def flags_of(session: Session) -> str:
    """The letters of ``flags=``, in Redis's order."""
    tracking = session.tracking
    letters = [  # kept cheap: monitoring tools list thousands of clients
        "O" if session.is_replica and session.monitoring else "",
        "S" if session.is_replica and not session.monitoring else "",
        "M" if session.is_primary else "",
        "P" if session.channels or session.patterns or session.shard_channels else "",
        "x" if session.queue is not None else "",
        "b" if session.shown_blocked else "",
        "t" if tracking is not None else "",
        "R" if tracking is not None and tracking.broken else "",
        "B" if tracking is not None and tracking.broadcast else "",
        "d" if session.watch_broken else "",
        "c" if session.close_after_reply else "",
        "U" if session.unix_socket else "",
        "r" if session.readonly else "",
        "e" if session.no_evict else "",
        "T" if session.no_touch else "",
        "I" if session.imports else "",
    ]
    return "".join(letters) or "N"


def _size(words: Iterable[bytes]) -> int:
    return sum(map(len, words))
