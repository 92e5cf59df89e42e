"""Puts the cluster's options and users into force on this node: at its start, and when another node sends them.

What this node cannot use, such as the option of a module that it lacks, is logged, and still stored and passed on.
"""

from collections.abc import Callable
from typing import Final

from ...acl.rules import RuleFault
from ...acl.user import User
from ...acl.users import DEFAULT
from ...cluster.shared.shared_config import (
    CONFIRMED,
    DELETED,
    Entries,
    Kind,
    dropped_by,
    passwords_in,
    unpack,
    values_of,
)
from ...commands.cluster.cluster import cluster_port
from ...commands.server.config import set_options
from ...config import Config
from ...declaration.flags import Flags
from ...declaration.spec import make_command
from ...errors import Loading, ReplyError
from ...state.clients.access_control import Access
from ...state.context import Context
from ...utf8 import to_bytes, to_text

Log = Callable[[str, str], None]


def start_with_options(config: Config, entries: Entries, log: Log) -> None:
    """Override the options of a node's files, before anything uses them."""
    for name, text in _options(config, entries, log).items():
        option = config.names[name]
        own, databases = "" if config.is_default(option) else config.shown(option), config.cluster_databases
        try:
            config.set([(to_bytes(name), to_bytes(text))])
        except ReplyError as error:
            log("warning", f"The cluster's {name} cannot be used here: {error.text}")
        config.assign(Config.cluster_databases, max(databases, config.cluster_databases))  # they may hold keys
        if own not in ("", config.shown(option)):
            log("warning", f"{name} is {text!r}, not {own!r}: the cluster's value overrides this node's")


def _options(config: Config, entries: Entries, log: Log) -> dict[str, str]:
    values = values_of(entries, Kind.OPTION)
    usable = {name: text for name, text in values.items() if name in config.options and config.options[name].shareable}
    for name in values.keys() - usable.keys():
        log("warning", f"The cluster's {name} cannot be used here: this node has no such option to share")
    return usable


def start_with_users(access: Access, config: Config, entries: Entries, log: Log) -> None:
    """Override the users of a node's files, and log each of their passwords and rules that is not in force."""
    own = {user.name: user.shown() for user in access.users if user.name != DEFAULT or config.aclfile or config.user}
    access.users.in_files = set(own)
    _adopt_users(access, entries, log)
    access.keep_given_password()
    for name, rules in own.items():
        user = access.users.get(name)
        if user is None or user.shown() != rules:
            what = "password" if user is None or passwords_in(user.shown()) != passwords_in(rules) else "definition"
            log(
                "warning",
                f"This node's {what} of the user {to_text(name)!r} is not in force: the cluster's overrides it",
            )
    default = access.users.default
    if config.requirepass and not default.accepts(config.requirepass):
        origin = "the cluster" if DEFAULT.decode() in values_of(entries, Kind.USER) else "aclfile or a user line"
        log("warning", f"requirepass is not in force: {origin} defines the user 'default'")


def _adopt_users(access: Access, entries: Entries, log: Log) -> None:
    """Create, replace and delete users."""
    for name, rules in values_of(entries, Kind.USER).items():
        if rules == DELETED:
            access.remove({to_bytes(name)} - {DEFAULT})
            continue
        found: dict[bytes, User] = {}
        try:
            access.users.declare([name, *rules.split(" ")], found)
        except RuleFault as fault:
            log("warning", f"The cluster's user {name!r} cannot be used here: {fault.reason}")
        else:
            access.settle(found[to_bytes(name)])


def _merge(ctx: Context, packed: bytes) -> list[bytes]:
    """Takes over those of another node's shared options and users that are newer than this node's. Returns the digest
    that it has then, and the deleted users that its own files define."""
    shared, log = cluster_port(ctx).shared, ctx.world.log
    if ctx.session.user is not None and ctx.config.cluster_auth_secret and not shared.needs_user:
        raise ReplyError("NOPERM Only the nodes of the cluster may send this command")
    if len(cluster_port(ctx).view.nodes) == 1:  # The request was under way when this node was reset.
        raise ReplyError("ERR This node belongs to no cluster")
    try:
        theirs = unpack(packed)
    except ValueError as fault:
        raise ReplyError(f"ERR The configuration cannot be read: {fault}") from None
    news = shared.config.news(theirs)
    news.pop(CONFIRMED, None)
    for name, text in _options(ctx.config, news, log).items():
        try:
            set_options(ctx, [(to_bytes(name), to_bytes(text))])
        except Loading:
            del news[Kind.OPTION, name], theirs[Kind.OPTION, name]  # it is sent again
        except ReplyError as error:
            log("warning", f"The cluster's {name} cannot be used here: {error.text}")
    _adopt_users(ctx.clients.access, news, log)
    ctx.clients.access.remove({to_bytes(name) for _, name in dropped_by(theirs, shared.config.entries)} - {DEFAULT})
    ctx.observers.waiting.check_permissions()
    shared.config.merge(theirs)
    if news:
        log("notice", f"Taken over from the cluster: {', '.join(f'{kind} {name!r}' for kind, name in news)}")
    if not shared.store():
        raise ReplyError("ERR The configuration is in force, but cannot be stored")
    users = ctx.clients.access.users
    return [shared.config.digest, *(name for name in users.in_files if users.get(name) is None)]


MERGE: Final = make_command(
    "_SHARED",
    _merge,
    flags=Flags.NOSCRIPT | Flags.ADMIN | Flags.LOADING | Flags.STALE | Flags.SKIP_MONITOR | Flags.SKIP_SLOWLOG,
    acl=("admin", "dangerous"),
    group="cluster",
    since="8.10.0",
    arity=2,
)
MERGE.internal = True
MERGE.stands_for = lambda words: ("config|set", "acl|setuser", "acl|deluser")
