"""CLIENT LIST, CLIENT INFO and CLIENT KILL."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from ...config.quoting import to_text
from ...declaration.flags import Flags
from ...declaration.grammar import flag, integer, maybe, one_of, value
from ...declaration.spec import command
from ...errors import NotAnInteger, ReplyError
from ...resp.numbers import parse_int
from ...resp.replies import OK, Reply, Verbatim
from ...resp.sizes import request_size
from ...state.context import Context
from ...state.session import SESSION_BYTES, Session
from .filters import chosen, flags_of, is_option

_FLAGS = Flags.NOSCRIPT | Flags.LOADING | Flags.STALE
_ADMIN = _FLAGS | Flags.ADMIN
_YES_NO: Final = (flag("YES"), flag("NO"))
#: Filters that Valkey 8.1 and 9 added to both commands, with their NOT- variants.
_LATER: Final = (
    maybe(integer("idle", token="IDLE")),
    maybe(value("flags", token="FLAGS")),
    maybe(value("client-name", token="NAME")),
    maybe(value("lib-name", token="LIB-NAME")),
    maybe(value("lib-ver", token="LIB-VER")),
    maybe(integer("db-id", token="DB")),
    maybe(value("capa", token="CAPA")),
    maybe(value("ip", token="IP")),
)


def _size(words: Iterable[bytes]) -> int:
    return sum(map(len, words))


def client_line(ctx: Context, session: Session) -> bytes:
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
    return line.encode("utf-8", "surrogateescape")


def _lines(ctx: Context, sessions: Iterable[Session]) -> Verbatim:
    return Verbatim(b"".join(client_line(ctx, session) + b"\n" for session in sessions))


@command("CLIENT INFO", flags=_FLAGS, group="connection", since="6.2.0", tips=("nondeterministic_output",))
def client_info(ctx: Context) -> Verbatim:
    """Returns this connection's line of CLIENT LIST."""
    return _lines(ctx, [ctx.session])


@command(
    "CLIENT LIST",
    maybe(one_of("client-type", flag("NORMAL"), flag("MASTER"), flag("REPLICA"), flag("PUBSUB"), token="TYPE")),
    maybe(integer("client-id", many=True, token="ID")),
    maybe(value("username", token="USER")),
    maybe(value("addr", token="ADDR")),
    maybe(value("laddr", token="LADDR")),
    maybe(one_of("skipme", *_YES_NO, token="SKIPME")),
    maybe(integer("maxage", token="MAXAGE")),
    *_LATER,
    flags=_ADMIN,
    group="connection",
    since="2.4.0",
    complexity="O(N) where N is the number of client connections",
    history={
        "2.8.12": "Added unique client `id` field.",
        "5.0.0": "Added optional `TYPE` filter.",
        "6.0.0": "Added `user` field.",
        "6.2.0": "Added `argv-mem`, `tot-mem`, `laddr` and `redir` fields and the optional `ID` filter.",
        "7.0.0": "Added `resp`, `multi-mem`, `rbs` and `rbp` fields.",
        "7.0.3": "Added `ssub` field.",
        "7.2.0": "Added `lib-name` and `lib-ver` fields.",
        "7.4.0": "Added `watch` field.",
    },
    tips=("nondeterministic_output",),
    raw=True,  # filters come in any order and have their own errors
)
def client_list(ctx: Context, words: list[bytes]) -> Verbatim:
    """Lists the connections that match all filters, one per line, oldest first. Most filters can be negated with
    NOT-.
    """
    sessions = ctx.host.sessions
    filters = words[2:]
    if not filters:
        return _lines(ctx, sessions.values())
    ids = _ids_alone(filters)
    if ids is not None:
        return _lines(ctx, [sessions[number] for number in ids if number in sessions])
    choice = chosen(ctx, filters)
    others = [session for session in sessions.values() if not (choice.skip_me and session is ctx.session)]
    return _lines(ctx, filter(choice.passes, others))


def _ids_alone(filters: list[bytes]) -> list[int] | None:
    """Parse Redis's form of CLIENT LIST ID, without other filters. Raises ReplyError for an invalid ID."""
    if filters[0].upper() != b"ID" or len(filters) < 2:
        return None
    try:
        return [parse_int(word) for word in filters[1:]]
    except NotAnInteger:
        if any(is_option(word) for word in filters[2:]):
            return None
        raise ReplyError("ERR Invalid client ID") from None


@command(
    "CLIENT KILL",
    one_of(
        "filter",
        value("old-format"),
        one_of(
            "new-format",
            maybe(integer("client-id", token="ID", many=True)),
            maybe(
                one_of(
                    "client-type",
                    flag("NORMAL"),
                    flag("MASTER"),
                    flag("SLAVE"),
                    flag("REPLICA"),
                    flag("PUBSUB"),
                    token="TYPE",
                )
            ),
            maybe(value("username", token="USER")),
            maybe(value("addr", token="ADDR")),
            maybe(value("laddr", token="LADDR")),
            maybe(one_of("skipme", *_YES_NO, token="SKIPME")),
            maybe(integer("maxage", token="MAXAGE")),
            *_LATER,
            many=True,
        ),
    ),
    flags=_ADMIN,
    group="connection",
    since="2.4.0",
    complexity="O(N) where N is the number of client connections",
    history={
        "2.8.12": "Added new filter format and the `ID` option.",
        "3.2.0": "Added `master` type in for `TYPE` option.",
        "5.0.0": "Replaced `slave` `TYPE` with `replica`. `slave` still supported for backward compatibility.",
        "6.2.0": "`LADDR` option.",
        "7.4.0": "`MAXAGE` option.",
    },
    arity=-3,  # at least one filter is required
    raw=True,  # takes an address or filters, which have their own errors
)
def client_kill(ctx: Context, words: list[bytes]) -> Reply:
    """Closes the connection from an address, or closes all that match the filters and returns their number."""
    if len(words) == 3:
        for session in list(ctx.host.sessions.values()):
            if session.address.encode() == words[2]:
                ctx.host.kill(session)
                return OK
        raise ReplyError("ERR No such client")
    choice = chosen(ctx, words[2:])
    killed = 0
    for session in list(ctx.host.sessions.values()):
        if (choice.skip_me is not False and session is ctx.session) or not choice.passes(session):
            continue
        ctx.host.kill(session)
        killed += 1
    return killed
