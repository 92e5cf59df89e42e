"""ACL: manages users and their permissions."""

from typing import Any, Final

from ...acl.log import Entry
from ...acl.rules import RuleFault, Unmatched, is_name
from ...acl.selector import Selector
from ...acl.users import DEFAULT, FileFault
from ...declaration.flags import ALL_NODES_AGREE, Flags
from ...declaration.grammar import flag, integer, maybe, one_of, value
from ...declaration.reach import Reach
from ...declaration.rights import refusal_text
from ...declaration.spec import command, container
from ...errors import ReplyError, WrongSubcommand
from ...resp.numbers import parse_int
from ...resp.replies import OK, Reply, SetReply, Simple
from ...state.context import Context
from ...utf8 import to_bytes, to_text
from .sharing import not_yet_shared, refuse_lockout, share_if_wanted, users_now

_OPEN: Final = Flags.NOSCRIPT | Flags.LOADING | Flags.STALE
_ADMIN: Final = _OPEN | Flags.ADMIN

#: Default number of entries that ACL LOG returns.
_SHOWN: Final = 10
#: Default and maximum number of bits for ACL GENPASS.
_BITS: Final = 256
_BITS_MAX: Final = 4096

_NO_FILE: Final = (
    "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER "
    "command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store "
    "users in the Redis configuration."
)
_NOT_SAVED: Final = "ERR There was an error trying to save the ACLs. Please check the server logs for more information"
_BAD_BITS: Final = (
    "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096"
)

container(
    "ACL",
    group="server",
    reach=Reach.NODE,
    since="6.0.0",
    doc="A container for commands that manage users and permissions.",
)


def _too_many(words: list[bytes], most: int) -> None:
    if len(words) > most:
        raise WrongSubcommand("ACL", words[1])


# ---- users


@command(
    "ACL SETUSER",
    value("username"),
    maybe(value("rule", many=True)),
    flags=_ADMIN,
    group="server",
    since="6.0.0",
    complexity="O(N) for N rules",
    history={
        "6.2.0": "Added Pub/Sub channel patterns.",
        "7.0.0": "Added selectors and key based permissions.",
    },
    tips=ALL_NODES_AGREE,
)
def acl_setuser(ctx: Context, name: bytes, *rules: bytes) -> Simple:
    """Creates or changes a user. The rules apply in order; if one is invalid, none is applied."""
    if not is_name(name):
        raise ReplyError("ERR Usernames can't contain spaces or null characters")
    access = ctx.clients.access
    try:
        planned = access.users.planned(name, rules)
    except Unmatched as fault:
        raise ReplyError(f"ERR Unmatched parenthesis in acl selector starting at '{to_text(fault.word)}'.") from None
    except RuleFault as fault:
        raise ReplyError(f"ERR Error in ACL SETUSER modifier '{to_text(fault.word)}': {fault.reason}") from None
    refuse_lockout(ctx, {name: planned})
    before = users_now(ctx, [name])
    access.settle(planned)
    ctx.observers.waiting.check_permissions()
    return share_if_wanted(ctx, users_now(ctx, [name]), OK, before)


@command(
    "ACL DELUSER",
    value("username", many=True),
    flags=_ADMIN,
    group="server",
    since="6.0.0",
    complexity="O(1) amortized for a typical user",
    tips=ALL_NODES_AGREE,
)
def acl_deluser(ctx: Context, *names: bytes) -> int:
    """Deletes users and closes their connections; returns how many existed."""
    if DEFAULT in names:
        raise ReplyError("ERR The 'default' user cannot be removed")
    refuse_lockout(ctx, dict.fromkeys(names))
    existing = [name for name in names if ctx.clients.access.users.get(name) is not None]
    removed = ctx.clients.access.remove(names)
    return share_if_wanted(ctx, users_now(ctx, names if ctx.session.shares else existing), removed)


def _described(selector: Selector) -> dict[bytes, bytes]:
    return {
        b"commands": to_bytes(selector.shown_commands()),
        b"keys": to_bytes(selector.shown_keys()),
        b"channels": to_bytes(selector.shown_channels()),
    }


@command(
    "ACL GETUSER",
    value("username"),
    flags=_ADMIN,
    group="server",
    since="6.0.0",
    complexity="O(N) for a user with N rules",
    history={
        "6.2.0": "Added Pub/Sub channel patterns.",
        "7.0.0": "Added selectors and changed the format of key and channel patterns from a list to their rule "
        "representation.",
    },
)
def acl_getuser(ctx: Context, name: bytes) -> dict[bytes, Any] | None:
    """Returns a user's flags, password hashes and permissions, or nil if the user does not exist."""
    user = ctx.clients.access.users.get(name)
    if user is None:
        return None
    return {
        b"flags": SetReply([word.encode() for word in user.flags()]),
        b"passwords": [digest.encode() for digest in user.passwords],
        **_described(user.root),
        b"selectors": [_described(selector) for selector in user.selectors[1:]],
    }


@command(
    "ACL LIST",
    flags=_ADMIN,
    group="server",
    since="6.0.0",
    complexity="O(N) for N users",
)
def acl_list(ctx: Context) -> list[bytes]:
    """Returns the users as lines of an ACL file."""
    return [to_bytes(line) for line in ctx.clients.access.users.lines()]


@command(
    "ACL USERS",
    flags=_ADMIN,
    group="server",
    since="6.0.0",
    complexity="O(N) for N users",
)
def acl_users(ctx: Context) -> list[bytes]:
    """Returns the names of all users."""
    return [user.name for user in ctx.clients.access.users]


@command("ACL WHOAMI", flags=_OPEN, group="server", since="6.0.0")
def acl_whoami(ctx: Context) -> bytes:
    """Returns the name of the connection's user."""
    user = ctx.session.user
    return DEFAULT if user is None else user.name


# ---- categories and permission checks


@command(
    "ACL CAT",
    maybe(value("categoryname")),
    flags=_OPEN,
    group="server",
    since="6.0.0",
    complexity="O(1) since the categories and commands are a fixed set.",
    raw=True,  # extra arguments have their own error
)
def acl_cat(ctx: Context, words: list[bytes]) -> list[bytes]:
    """Returns the categories of commands, or the commands of one."""
    _too_many(words, 3)
    if len(words) == 2:
        return [category.encode() for category in ctx.commands.names.table.categories]
    members = ctx.clients.access.users.catalog.members(to_text(words[2]))
    if members is None:
        raise ReplyError(f"ERR Unknown category '{to_text(words[2])}'")
    return [name.encode() for name in members]


@command(
    "ACL DRYRUN",
    value("username"),
    value("command"),
    maybe(value("arg", many=True)),
    flags=_ADMIN,
    group="server",
    since="7.0.0",
    complexity="O(1).",
)
def acl_dryrun(ctx: Context, name: bytes, *request: bytes) -> Simple | bytes:
    """Checks whether a user may run a command, without running it."""
    access = ctx.clients.access
    user = access.users.get(name)
    if user is None:
        raise ReplyError(f"ERR User '{to_text(name)}' not found")
    words = list(request)
    asked = ctx.commands.look_up(words)
    if asked is None:
        raise ReplyError(f"ERR Command '{to_text(words[0])}' not found")
    if not asked.fewest <= len(words) <= asked.most:
        raise asked.arity_error()
    refused = access.refusal(user, asked, words)
    if refused is None:
        return OK
    return to_bytes(refusal_text(user.name, asked, words, *refused, verbose=True))


# ---- passwords and the ACL log


@command("ACL GENPASS", maybe(integer("bits")), flags=_OPEN, group="server", since="6.0.0", raw=True)
def acl_genpass(ctx: Context, words: list[bytes]) -> bytes:
    """Returns a secure random password in hexadecimal, with the given number of bits (default 256)."""
    _too_many(words, 3)
    bits = parse_int(words[2]) if len(words) == 3 else _BITS
    if not 0 < bits <= _BITS_MAX:
        raise ReplyError(_BAD_BITS)
    digits = (bits + 3) // 4
    return ctx.world.secret((digits + 1) // 2).hex()[:digits].encode()


def _shown(entry: Entry, now: int) -> dict[bytes, Any]:
    return {
        b"count": entry.count,
        b"reason": entry.reason.name.lower().replace("_", "-").encode(),
        b"context": entry.context.encode(),
        b"object": entry.object,
        b"username": entry.user,
        b"age-seconds": (now - entry.updated) / 1000,
        b"client-info": entry.client,
        b"entry-id": entry.number,
        b"timestamp-created": entry.created,
        b"timestamp-last-updated": entry.updated,
    }


@command(
    "ACL LOG",
    maybe(one_of("operation", integer("count"), flag("RESET"))),
    flags=_ADMIN,
    group="server",
    since="6.0.0",
    complexity="O(N) for N entries returned",
    history={"7.2.0": "Added entry ID, timestamp created, and timestamp last updated."},
    raw=True,  # extra arguments have their own error
)
def acl_log(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the most recent ACL denials, or clears the log."""
    _too_many(words, 3)
    log = ctx.clients.access.log
    if len(words) == 3 and words[2].upper() == b"RESET":
        log.clear()
        return OK
    count = parse_int(words[2]) if len(words) == 3 else _SHOWN
    return [_shown(entry, ctx.now) for entry in log.newest(max(0, count))]


# ---- the file


@command(
    "ACL LOAD",
    flags=_ADMIN,
    group="server",
    since="6.0.0",
    complexity="O(N) for N users",
)
def acl_load(ctx: Context) -> Simple:
    """Reloads the users from the ACL file. If any line is invalid, nothing changes."""
    path = ctx.config.aclfile
    if not path:
        raise ReplyError(_NO_FILE)
    try:
        users = ctx.clients.access.users.read(ctx.world.read_users(), path)
    except OSError as fault:
        raise ReplyError(f"ERR Error loading ACLs, opening file '{path}': {fault.strerror or fault}") from None
    except FileFault as fault:
        raise ReplyError(f"ERR {fault}") from None
    access = ctx.clients.access
    planned = {user.name: None for user in access.users} | {user.name: user for user in (access.users.first(), *users)}
    refuse_lockout(ctx, planned)
    before = users_now(ctx, planned)
    access.replace(users)
    access.users.in_files = {user.name for user in users}
    ctx.observers.waiting.check_permissions()
    return share_if_wanted(ctx, not_yet_shared(ctx, users_now(ctx, planned)), OK, before)


@command(
    "ACL SAVE",
    flags=_ADMIN,
    group="server",
    since="6.0.0",
    complexity="O(N) for N users",
    tips=ALL_NODES_AGREE,
)
def acl_save(ctx: Context) -> Simple:
    """Writes all users to the ACL file."""
    if not ctx.config.aclfile:
        raise ReplyError(_NO_FILE)
    try:
        ctx.world.write_users("".join(f"{line}\n" for line in ctx.clients.access.users.lines()))
    except OSError as fault:
        ctx.world.log("warning", f"Saving ACL file failed: {fault.strerror or fault}")
        raise ReplyError(_NOT_SAVED) from None
    ctx.clients.access.users.in_files = {user.name for user in ctx.clients.access.users}
    return OK
