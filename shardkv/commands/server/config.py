"""CONFIG: reads and changes options at runtime."""

from collections.abc import Sequence

from ...acl.users import DEFAULT
from ...cluster.shared.shared_config import Kind, Name
from ...config import Config
from ...config.schema import IMMUTABLE, set_failed
from ...declaration.flags import ALL_NODES_AGREE, Flags
from ...declaration.grammar import block, value
from ...declaration.reach import Reach
from ...declaration.spec import command, container
from ...errors import Loading, ReplyError, SyntaxFault
from ...resp.replies import OK, Simple
from ...state.context import Context
from ...utf8 import to_bytes, to_text
from .protection import is_local
from .sharing import is_shared, refuse_lockout, share_if_wanted, users_now

_DATABASES_MAX = 65536
_STANDALONE_DATABASES = 16
_FLAGS = Flags.ADMIN | Flags.NOSCRIPT | Flags.LOADING | Flags.STALE

container("CONFIG", group="server", reach=Reach.NODE, since="2.0.0", doc="A container for configuration commands.")


@command(
    "CONFIG GET",
    block("parameter", value("parameter"), many=True),
    flags=_FLAGS,
    group="server",
    since="2.0.0",
    complexity="O(N) for N options",
    history={"7.0.0": "Added the ability to pass multiple pattern parameters in one call"},
)
def config_get(ctx: Context, *patterns: bytes) -> dict[bytes, bytes]:
    """Returns options, found by name or glob pattern, with their values."""
    found = ctx.config.get(patterns)
    if ctx.session.mode.hides_cluster and "cluster-enabled" in found:
        found["cluster-enabled"] = "no"
    user = ctx.session.user
    if user is not None and not user.unrestricted and user.refuses("config|set", False, [b"CONFIG", b"SET"]):
        found |= {name: "(redacted)" for name in found if found[name] and ctx.config.names[name.lower()].guarded}
    return {to_bytes(name): to_bytes(shown) for name, shown in found.items()}


@command(
    "CONFIG SET",
    block("parameter_value", value("parameter"), value("value"), many=True),
    flags=_FLAGS,
    group="server",
    reach=Reach.OPTIONS,
    since="2.0.0",
    complexity="O(N) for N options",
    history={"7.0.0": "Added the ability to set multiple parameters in one call."},
    tips=("request_policy:all_nodes", "response_policy:all_succeeded"),
)
def config_set(ctx: Context, *words: bytes) -> Simple:
    """Sets options: all of them, or none if one is rejected."""
    if len(words) % 2:
        raise SyntaxFault
    pairs = list(zip(words[::2], words[1::2], strict=True))
    if not is_shared(ctx):
        set_options(ctx, pairs)
        return OK
    config, access = ctx.config, ctx.clients.access
    _refuse_own_options(config, words[::2])
    password = next((text for name, text in pairs if name.lower() == b"requirepass"), None)
    if password is not None:
        refuse_lockout(ctx, {DEFAULT: access.users.default_with(password)})
    set_options(ctx, pairs)
    options = [config.names[to_text(name).lower()] for name, _ in pairs]
    values: dict[Name, str | None] = {
        (Kind.OPTION, each.name): config.shown(each) for each in options if each.shareable
    }
    if password is not None:
        access.set_default_password(password)  # this node's option may have had that value while the user had another
        values |= users_now(ctx, [DEFAULT])
    return share_if_wanted(ctx, values, OK)


def _refuse_own_options(config: Config, names: Sequence[bytes]) -> None:
    """An option that cannot be shared would change at this node alone. ``requirepass`` is shared as a user."""
    for name in map(to_text, names):
        option = config.names.get(name.lower())
        if option and not (option.shareable or option.mutable is IMMUTABLE or option is Config.requirepass):
            raise set_failed(name, "it belongs to each node: set it in their files, or on their own ports")


def set_options(ctx: Context, pairs: Sequence[tuple[bytes, bytes]]) -> None:
    """Change options of this node: all or none. Raises ReplyError."""
    config = ctx.config
    if (ctx.readiness.loading or ctx.readiness.loading_aside) and config.await_data(name for name, _ in pairs):
        raise Loading
    before = config.snapshot()
    changed = config.set(pairs, local=is_local(ctx.session))
    try:
        _refuse_fewer_databases(ctx)
        ctx.world.options_changed(changed)
    except Exception as fault:
        config.restore(before)
        if not isinstance(fault, OSError):
            raise
        raise ReplyError(f"ERR CONFIG SET failed - {fault.strerror or fault}") from None
    finally:
        apply_config(ctx)
    if ("cluster-databases" in changed or "endpoint-port" in changed) and config.cluster_enabled:
        ctx.keys.databases += [None] * (count_databases(config, _STANDALONE_DATABASES) - len(ctx.keys.databases))
        config.assign(type(config).databases, config.cluster_databases)
    if "maxmemory-clients" in changed:
        ctx.clients.limits.evict()
    if "tracking-table-max-keys" in changed:
        ctx.observers.messages.bound_tracking()
    if "requirepass" in changed:
        ctx.clients.access.set_default_password(config.requirepass)


def count_databases(config: Config, standalone: int) -> int:
    """The number of databases. A cluster with an endpoint port has as many as a standalone server by default."""
    if not config.cluster_enabled:
        return standalone
    if config.endpoint_port and config.cluster_databases == 1:
        config.assign(type(config).cluster_databases, standalone)
    return config.cluster_databases


def _refuse_fewer_databases(ctx: Context) -> None:
    count = len(ctx.keys.databases)
    if ctx.config.cluster_enabled and not count <= ctx.config.cluster_databases <= max(count, _DATABASES_MAX):
        raise set_failed("cluster-databases", f"a running node can only raise it, from {count} up to {_DATABASES_MAX}")


def apply_config(ctx: Context) -> None:
    """Update the parts that cache options."""
    ctx.sharding.configure()
    ctx.statistics.configure()
    ctx.observers.messages.configure()
    ctx.keys.memory.configure()
    ctx.replication.configure()
    ctx.readiness.check_disk()
    ctx.readiness.update_fast_path()


@command("CONFIG REWRITE", flags=_FLAGS, group="server", since="2.8.0", tips=ALL_NODES_AGREE)
def config_rewrite(ctx: Context) -> Simple:
    """Writes the current options to the config file that the node was started with."""
    world = ctx.world
    if not world.facts()["config_file"]:
        raise ReplyError("ERR The server is running without a config file")
    try:
        world.rewrite_config()
    except OSError as fault:
        raise ReplyError(f"ERR Rewriting config file: {fault.strerror or fault}") from None
    if not ctx.config.aclfile:  # The users of the start may come from the command line, or from an included file.
        users = ctx.clients.access.users
        users.in_files = {user.name for user in users} | {to_bytes(words[0]) for words in ctx.config.user}
    return OK


@command("CONFIG RESETSTAT", flags=_FLAGS, group="server", reach=Reach.EACH_SHARD, since="2.0.0", tips=ALL_NODES_AGREE)
def config_resetstat(ctx: Context) -> Simple:
    """Resets the counters that INFO reports."""
    reset_stats(ctx)
    return OK


def reset_stats(ctx: Context) -> None:
    """CONFIG RESETSTAT."""
    ctx.statistics.stats.reset()
    ctx.clients.access.forget_counts()
    ctx.replication.reset_stats()
    if ctx.statistics.slot_counts is not None:
        ctx.statistics.slot_counts.stats.reset()
    ctx.keys.memory.reset_stats()
    ctx.scripts.cache.evicted = 0
    for database in ctx.keys.databases.opened:
        database.freeing.freed = 0
