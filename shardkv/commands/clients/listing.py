"""CLIENT LIST, CLIENT INFO and CLIENT KILL."""

from collections.abc import Iterable
from typing import Final

from ...declaration.flags import Flags
from ...declaration.grammar import flag, integer, maybe, one_of, value
from ...declaration.spec import command
from ...errors import NotAnInteger, ReplyError
from ...resp.numbers import parse_int
from ...resp.replies import OK, Reply, Verbatim
from ...state.clients.client_info import client_line
from ...state.context import Context
from ...state.session import Session
from .filters import chosen, is_option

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
    sessions = ctx.clients.sessions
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
        for session in list(ctx.clients.sessions.values()):
            if session.address.encode() == words[2]:
                _kill(ctx, session)
                return OK
        raise ReplyError("ERR No such client")
    choice = chosen(ctx, words[2:])
    killed = 0
    for session in list(ctx.clients.sessions.values()):
        if (choice.skip_me is not False and session is ctx.session) or not choice.passes(session):
            continue
        _kill(ctx, session)
        killed += 1
    return killed


def _kill(ctx: Context, session: Session) -> None:
    if session.is_primary:
        ctx.replication.downstream.transport.break_link()
    else:
        ctx.clients.sessions.kill(session)
