"""CLIENT subcommands for a connection's attributes and modes. LIST and KILL are in ``listing``."""

from typing import Final

from ...declaration.flags import ALL_NODES_AGREE, Flags
from ...declaration.grammar import flag, integer, maybe, one_of, value
from ...declaration.spec import command, container
from ...errors import NotAnInteger, ReplyError, WrongSubcommand
from ...resp.numbers import INT64_MAX, parse_int
from ...resp.replies import NO_REPLY, OK, Reply, Simple
from ...state.context import Context
from ...utf8 import to_text
from .connection import check_name

_FLAGS = Flags.NOSCRIPT | Flags.LOADING | Flags.STALE
_ADMIN = _FLAGS | Flags.ADMIN

#: CLIENT REPLY SKIP silences itself and one command after it.
_SKIPPED: Final = 2

container("CLIENT", group="connection", since="2.4.0", doc="A container for client connection commands.")


def _too_many(words: list[bytes], most: int) -> None:
    """Raise CLIENT's error for a subcommand with too many arguments."""
    if len(words) > most:
        raise WrongSubcommand("CLIENT", words[1])


@command("CLIENT ID", flags=_FLAGS, group="connection", since="5.0.0")
def client_id(ctx: Context) -> int:
    """Returns the connection's ID. IDs always increase and are never reused."""
    return ctx.session.id


@command("CLIENT GETNAME", flags=_FLAGS, group="connection", since="2.6.9")
def client_getname(ctx: Context) -> bytes | None:
    """Returns the connection's name, nil if it has none."""
    return ctx.session.name or None


@command(
    "CLIENT SETNAME",
    value("connection-name"),
    flags=_FLAGS,
    group="connection",
    since="2.6.9",
    tips=ALL_NODES_AGREE,
)
def client_setname(ctx: Context, name: bytes) -> Simple:
    """Sets the connection's name; an empty name removes it."""
    check_name(name)
    ctx.session.name = name
    return OK


@command(
    "CLIENT SETINFO",
    one_of("attr", value("libname", token="LIB-NAME"), value("libver", token="LIB-VER")),
    flags=_FLAGS,
    group="connection",
    since="7.2.0",
    tips=ALL_NODES_AGREE,
    raw=True,  # an unknown attribute has its own error
)
def client_setinfo(ctx: Context, words: list[bytes]) -> Simple:
    """Sets the name or version of the client's library, for CLIENT LIST."""
    attribute, given = words[2], words[3]
    shown = to_text(attribute)
    name = attribute.lower()
    if name not in (b"lib-name", b"lib-ver"):
        raise ReplyError(f"ERR Unrecognized option '{shown}'")
    check_name(given, shown)
    if name == b"lib-name":
        ctx.session.library_name = given
    else:
        ctx.session.library_version = given
    return OK


@command(
    "CLIENT REPLY",
    one_of("on_off_skip", flag("ON"), flag("OFF"), flag("SKIP")),
    flags=_FLAGS,
    group="connection",
    since="3.2.0",
)
def client_reply(ctx: Context, on_off_skip: str) -> Reply:
    """Switches replies on or off, or skips the next one."""
    session = ctx.session
    if on_off_skip == "ON":
        session.reply_off = False
        session.reply_skip = 0
    elif on_off_skip == "OFF":
        session.reply_off = True
    elif not session.reply_off:
        session.reply_skip = _SKIPPED
    session.refresh()
    return OK if on_off_skip == "ON" else NO_REPLY


@command("CLIENT NO-EVICT", one_of("enabled", flag("ON"), flag("OFF")), flags=_ADMIN, group="connection", since="7.0.0")
def client_no_evict(ctx: Context, enabled: str) -> Simple:
    """Excludes the connection from client eviction (maxmemory-clients)."""
    ctx.session.no_evict = enabled == "ON"
    return OK


@command("CLIENT NO-TOUCH", one_of("enabled", flag("ON"), flag("OFF")), flags=_FLAGS, group="connection", since="7.2.0")
def client_no_touch(ctx: Context, enabled: str) -> Simple:
    """Keeps the connection's commands from changing the access time (LRU, LFU) of keys."""
    ctx.session.no_touch = enabled == "ON"
    ctx.session.refresh()
    return OK


@command(
    "CLIENT PAUSE",
    integer("timeout"),
    maybe(one_of("mode", flag("WRITE"), flag("ALL"))),
    flags=_ADMIN,
    group="connection",
    since="2.9.50",
    history={"6.2.0": "`CLIENT PAUSE WRITE` mode added along with the `mode` option."},
    raw=True,  # each invalid argument has its own error
)
def client_pause(ctx: Context, words: list[bytes]) -> Simple:
    """Suspends all commands, or those that may write, for a number of milliseconds."""
    _too_many(words, 4)
    mode = words[3].upper() if len(words) == 4 else b"ALL"
    if mode not in (b"WRITE", b"ALL"):
        raise ReplyError("ERR CLIENT PAUSE mode must be WRITE or ALL")
    try:
        timeout = parse_int(words[2])
    except NotAnInteger:
        raise ReplyError("ERR timeout is not an integer or out of range") from None
    if timeout < 0:
        raise ReplyError("ERR timeout is negative")
    if timeout > INT64_MAX - ctx.now:
        raise ReplyError("ERR timeout is out of range")
    if timeout:
        ctx.readiness.pause(ctx.now + timeout, mode == b"WRITE")
    return OK


@command(
    "CLIENT UNPAUSE",
    flags=_ADMIN,
    group="connection",
    since="6.2.0",
    complexity="O(N) for N paused clients",
)
def client_unpause(ctx: Context) -> Simple:
    """Ends a CLIENT PAUSE and resumes the paused clients."""
    ctx.readiness.unpause()
    return OK


@command(
    "CLIENT UNBLOCK",
    integer("client-id"),
    maybe(one_of("timeout_error", flag("TIMEOUT"), flag("ERROR"))),
    flags=_ADMIN,
    group="connection",
    since="5.0.0",
    complexity="O(log N) where N is the number of client connections",
    raw=True,  # an unknown reason has its own error
)
def client_unblock(ctx: Context, words: list[bytes]) -> int:
    """Unblocks a client as if it had timed out, or with an error. Returns whether it was blocked."""
    _too_many(words, 4)
    way = words[3].upper() if len(words) == 4 else b"TIMEOUT"
    if way not in (b"TIMEOUT", b"ERROR"):
        raise ReplyError("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
    session = ctx.clients.sessions.get(parse_int(words[2]))
    return int(session is not None and ctx.observers.waiting.cancel(session, error=way == b"ERROR"))
