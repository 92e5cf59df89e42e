"""CLIENT TRACKING and related commands, for client-side caching."""

from ...declaration.flags import Flags
from ...declaration.grammar import flag, integer, maybe, one_of, value
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...pubsub.tracking import Tracking
from ...resp.numbers import parse_int
from ...resp.replies import OK, Reply, SetReply, Simple
from ...state.context import Context
from . import client as client  # declares the container CLIENT

_FLAGS = Flags.NOSCRIPT | Flags.LOADING | Flags.STALE


@command(
    "CLIENT TRACKING",
    one_of("status", flag("ON"), flag("OFF")),
    maybe(integer("client-id", token="REDIRECT")),
    maybe(value("prefix", token="PREFIX", many=True, each_token=True)),
    maybe(flag("BCAST")),
    maybe(flag("OPTIN")),
    maybe(flag("OPTOUT")),
    maybe(flag("NOLOOP")),
    flags=_FLAGS,
    group="connection",
    reach=Reach.SUBSCRIPTION,
    since="6.0.0",
    complexity="O(1). Some options may introduce additional complexity.",
    raw=True,  # the options are validated before ON or OFF
)
def client_tracking(ctx: Context, words: list[bytes]) -> Simple:
    """Enables or disables server-assisted client-side caching for the connection: invalidation messages for the keys
    that it has read."""
    requested, prefixes = _parse_options(ctx, words)
    status = words[2].upper()
    session = ctx.session
    table = ctx.observers.messages.tracking
    if status == b"ON":
        session.tracking = table.turn_on(session.id, requested, prefixes)
    elif status == b"OFF":
        table.turn_off(session.id)
        session.tracking = None
    else:
        raise SyntaxFault
    session.refresh()
    ctx.clients.limits.weigh(session)
    ctx.observers.messages.configure()
    return OK


def _parse_options(ctx: Context, words: list[bytes]) -> tuple[Tracking, list[bytes]]:
    """Parse the options after ON or OFF. Raises ReplyError."""
    requested = Tracking()
    prefixes: list[bytes] = []
    options = iter(words[3:])
    for option in map(bytes.upper, options):
        if option == b"BCAST":
            requested.broadcast = True
        elif option == b"OPTIN":
            requested.optin = True
        elif option == b"OPTOUT":
            requested.optout = True
        elif option == b"NOLOOP":
            requested.noloop = True
        else:
            given = next(options, None)
            if given is None or option not in (b"REDIRECT", b"PREFIX"):
                raise SyntaxFault
            if option == b"PREFIX":
                prefixes.append(given)
            else:
                requested.redirect = _redirect(ctx, given, requested.redirect)
    return requested, prefixes


def _redirect(ctx: Context, given: bytes, before: int) -> int:
    if before:
        raise ReplyError("ERR A client can only redirect to a single other client")
    client_id = parse_int(given)
    if client_id not in ctx.clients.sessions:
        raise ReplyError("ERR The client ID you want redirect to does not exist")
    return client_id


@command(
    "CLIENT CACHING", one_of("mode", flag("YES"), flag("NO")), flags=_FLAGS, group="connection", since="6.0.0", raw=True
)
def client_caching(ctx: Context, words: list[bytes]) -> Simple:
    """Tells the server whether to track the keys of the next command (client-side caching)."""
    tracking = ctx.session.tracking
    if tracking is None:
        raise ReplyError(
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode "
            "enabled"
        )
    mode = words[2].upper()
    if mode == b"YES":
        if not tracking.optin:
            raise ReplyError("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
    elif mode == b"NO":
        if not tracking.optout:
            raise ReplyError("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
    else:
        raise SyntaxFault
    tracking.caching = True
    ctx.session.refresh()
    return OK


@command("CLIENT GETREDIR", flags=_FLAGS, group="connection", since="6.0.0")
def client_getredir(ctx: Context) -> int:
    """Returns the ID of the connection that receives invalidation messages: 0 for this one, -1 if tracking is off."""
    tracking = ctx.session.tracking
    return -1 if tracking is None else tracking.redirect


@command("CLIENT TRACKINGINFO", flags=_FLAGS, group="connection", since="6.2.0")
def client_trackinginfo(ctx: Context) -> Reply:
    """Returns this connection's tracking settings."""
    tracking = ctx.session.tracking
    return {
        b"flags": SetReply([b"off"] if tracking is None else tracking.flags),
        b"redirect": -1 if tracking is None else tracking.redirect,
        b"prefixes": [] if tracking is None else sorted(tracking.prefixes),
    }
