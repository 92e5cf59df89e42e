"""OBJECT: inspects the internals of a key."""

from typing import Any, Final

from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import key
from ...declaration.reach import Reach
from ...declaration.spec import command, container
from ...errors import ReplyError
from ...resp.replies import Simple
from ...state.context import Context
from ...values.stored import encoding

_NOT_LFU: Final = (
    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. "
    "Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."
)
_LFU: Final = (
    "ERR An LFU maxmemory policy is selected, idle time not tracked. "
    "Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."
)
_HELP: Final = (
    "OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "ENCODING <key>",
    "    The internal encoding of the value.",
    "FREQ <key>",
    "    How often the key is used, on a logarithmic scale (LFU policies only).",
    "IDLETIME <key>",
    "    Seconds since the key was last accessed (not under LFU policies).",
    "REFCOUNT <key>",
    "    How many references the value has.",
    "HELP",
    "    This text.",
)

container("OBJECT", group="generic", since="2.2.3", doc="A container for commands that inspect the internals of a key.")

_KEY = key("key", KeyUse.RO)
_TIPS = ("nondeterministic_output",)


def _look_up(ctx: Context, name: bytes) -> Any:
    """As in Redis, OBJECT counts a hit or a miss, but is no use of the key and publishes no event."""
    held, stats = ctx.glance(name), ctx.statistics.stats
    stats.hits += held is not None
    stats.misses += held is None
    return held


def _policy(ctx: Context) -> str:
    return str(ctx.config.maxmemory_policy)


@command("OBJECT ENCODING", _KEY, flags=Flags.READONLY, group="generic", since="2.2.3", tips=_TIPS)
def object_encoding(ctx: Context, name: bytes) -> bytes | None:
    """Returns the internal encoding of the value at a key."""
    held = _look_up(ctx, name)
    return None if held is None else encoding(held).encode()


@command("OBJECT REFCOUNT", _KEY, flags=Flags.READONLY, group="generic", since="2.2.3", tips=_TIPS)
def object_refcount(ctx: Context, name: bytes) -> int | None:
    """Returns the reference count of the value at a key: always 1, because values are not shared."""
    return None if _look_up(ctx, name) is None else 1


@command("OBJECT IDLETIME", _KEY, flags=Flags.READONLY, group="generic", since="2.2.3", tips=_TIPS)
def object_idletime(ctx: Context, name: bytes) -> int | None:
    """Returns the seconds since a key was last accessed."""
    if _look_up(ctx, name) is None:
        return None
    if _policy(ctx).endswith("lfu"):
        raise ReplyError(_LFU)
    return ctx.db.idle_seconds(name, ctx.now // 1000)


@command("OBJECT FREQ", _KEY, flags=Flags.READONLY, group="generic", since="4.0.0", tips=_TIPS)
def object_freq(ctx: Context, name: bytes) -> int | None:
    """Returns the logarithmic access frequency of a key (LFU)."""
    if _look_up(ctx, name) is None:
        return None
    if not _policy(ctx).endswith("lfu"):
        raise ReplyError(_NOT_LFU)
    return ctx.db.frequency(name)


@command("OBJECT HELP", flags=Flags.LOADING | Flags.STALE, group="generic", reach=Reach.NODE, since="6.2.0")
def object_help(ctx: Context) -> list[Simple]:
    """Returns helpful text about the subcommands."""
    return [Simple(line) for line in _HELP]
