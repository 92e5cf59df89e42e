"""The EVAL family and SCRIPT. Script execution is described in ``state/scripting/scripts.py``."""

from typing import Any, Final

from ...declaration.flags import AtIndex, Flags, KeyNum, KeySpec, KeyUse
from ...declaration.grammar import Arg, flag, integer, key, maybe, one_of, value
from ...declaration.reach import Reach
from ...declaration.spec import command, container
from ...errors import ReplyError
from ...resp.replies import OK, Simple
from ...state.context import Context
from ..server.debug import debug

_RUNS: Final = Flags.NOSCRIPT | Flags.SKIP_MONITOR | Flags.NO_MANDATORY_KEYS | Flags.STALE | Flags.SCRIPT_RUNNER
_EVAL: Final = _RUNS | Flags.MAY_REPLICATE
_EVAL_RO: Final = _RUNS | Flags.READONLY
_CHANGES: Final = (KeySpec(KeyUse.RW | KeyUse.ACCESS | KeyUse.UPDATE, AtIndex(2), KeyNum()),)
_READS: Final = (KeySpec(KeyUse.RO | KeyUse.ACCESS, AtIndex(2), KeyNum()),)
_COMPLEXITY: Final = "Depends on the script that is executed."


def _grammar(first: str) -> tuple[Arg, ...]:
    return (
        value(first),
        integer("numkeys"),
        maybe(key("key", KeyUse.RW, many=True)),
        maybe(value("arg", many=True)),
    )


@command(
    "EVAL",
    *_grammar("script"),
    flags=_EVAL,
    group="scripting",
    since="2.6.0",
    complexity=_COMPLEXITY,
    keys=_CHANGES,  # the keys follow numkeys
    raw=True,
)
def eval_(ctx: Context, words: list[bytes]) -> Any:
    """Executes a server-side Lua script."""
    return ctx.scripts.eval(ctx, words, read_only=False)


@command(
    "EVAL_RO",
    *_grammar("script"),
    flags=_EVAL_RO,
    group="scripting",
    since="7.0.0",
    complexity=_COMPLEXITY,
    keys=_READS,
    raw=True,
)
def eval_ro(ctx: Context, words: list[bytes]) -> Any:
    """Executes a read-only server-side Lua script."""
    return ctx.scripts.eval(ctx, words, read_only=True)


@command(
    "EVALSHA",
    *_grammar("sha1"),
    flags=_EVAL,
    group="scripting",
    since="2.6.0",
    complexity=_COMPLEXITY,
    keys=_CHANGES,
    raw=True,
)
def evalsha(ctx: Context, words: list[bytes]) -> Any:
    """Executes a cached Lua script by its SHA-1 digest."""
    return ctx.scripts.eval_sha(ctx, words, read_only=False)


@command(
    "EVALSHA_RO",
    *_grammar("sha1"),
    flags=_EVAL_RO,
    group="scripting",
    since="7.0.0",
    complexity=_COMPLEXITY,
    keys=_READS,
    raw=True,
)
def evalsha_ro(ctx: Context, words: list[bytes]) -> Any:
    """Executes a cached read-only Lua script by its SHA-1 digest."""
    return ctx.scripts.eval_sha(ctx, words, read_only=True)


# ---- SCRIPT

container(
    "SCRIPT", group="scripting", reach=Reach.NODE, since="2.6.0", doc="A container for Lua scripts management commands."
)

_ALL_NODES: Final = ("request_policy:all_nodes", "response_policy:all_succeeded")


@command(
    "SCRIPT LOAD",
    value("script"),
    flags=Flags.NOSCRIPT | Flags.STALE,
    group="scripting",
    reach=Reach.SCRIPT_CACHE,
    since="2.6.0",
    complexity="O(N) for a script of N bytes",
    tips=_ALL_NODES,
)
def script_load(ctx: Context, script: bytes) -> bytes:
    """Loads a script into the script cache without running it; returns its SHA-1 digest."""
    return ctx.scripts.load(script)


@command(
    "SCRIPT EXISTS",
    value("sha1", many=True),
    flags=Flags.NOSCRIPT,
    group="scripting",
    reach=Reach.KNOWN_SCRIPTS,
    since="2.6.0",
    complexity="O(N) for N digests",
    tips=("request_policy:all_shards", "response_policy:agg_logical_and"),
)
def script_exists(ctx: Context, *shas: bytes) -> list[int]:
    """Returns which scripts are in the script cache."""
    return [int(ctx.scripts.knows(sha)) for sha in shas]


@command(
    "SCRIPT SHOW",
    value("sha1"),
    flags=Flags.NOSCRIPT,
    group="scripting",
    since="8.0.0",
)
def script_show(ctx: Context, sha: bytes) -> bytes:
    """Returns the text of a script in the script cache."""
    return ctx.scripts.body(sha)


@command(
    "SCRIPT FLUSH",
    maybe(one_of("flush-type", flag("ASYNC"), flag("SYNC"))),
    flags=Flags.NOSCRIPT,
    group="scripting",
    reach=Reach.SCRIPT_CACHE,
    since="2.6.0",
    complexity="O(N) for N cached scripts",
    tips=_ALL_NODES,
    history={"6.2.0": "Added the `ASYNC` and `SYNC` flushing mode modifiers."},
    raw=True,  # it has its own errors
)
def script_flush(ctx: Context, words: list[bytes]) -> Simple:
    """Removes all scripts from the script cache."""
    if len(words) > 3 or (len(words) == 3 and words[2].upper() not in (b"ASYNC", b"SYNC")):
        raise ReplyError("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
    ctx.scripts.flush_scripts()
    return OK


@command(
    "SCRIPT KILL",
    flags=Flags.NOSCRIPT | Flags.ALLOW_BUSY,
    group="scripting",
    reach=Reach.RUNNING_SCRIPT,
    since="2.6.0",
    tips=("request_policy:all_shards", "response_policy:one_succeeded"),
)
def script_kill(ctx: Context) -> Simple:
    """Terminates the running script, if it has not written yet."""
    ctx.scripts.overtime.kill(function=False)
    return OK


@command(
    "SCRIPT DEBUG",
    one_of("mode", flag("YES"), flag("SYNC"), flag("NO")),
    flags=Flags.NOSCRIPT,
    group="scripting",
    reach=Reach.CONNECTION,
    since="3.2.0",
    raw=True,  # it has its own error
)
def script_debug(ctx: Context, words: list[bytes]) -> Simple:
    """Turns the Lua debugger on or off for this connection."""
    mode = words[2].upper()
    if mode not in (b"YES", b"SYNC", b"NO"):
        raise ReplyError("ERR Use SCRIPT DEBUG YES/SYNC/NO")
    if ctx.session.out:
        raise ReplyError("ERR SCRIPT DEBUG must be called outside a pipeline")
    ctx.session.script_debug = "" if mode == b"NO" else mode.decode()
    return OK


@debug("SET-DISABLE-DENY-SCRIPTS", "<0|1>", 1, 1)
def set_disable_deny_scripts(ctx: Context, wanted: bytes) -> Simple:
    """Whether scripts may call commands that are not allowed in them, for tests."""
    ctx.scripts.checks.everything_allowed = wanted == b"1"
    return OK
