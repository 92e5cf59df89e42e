"""FCALL, and FUNCTION for managing libraries."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from ...cluster.shared.definitions import Kind
from ...declaration.flags import AtIndex, Flags, KeyNum, KeySpec, KeyUse
from ...declaration.grammar import Arg, flag, integer, key, maybe, one_of, value
from ...declaration.reach import Reach
from ...declaration.spec import command, container
from ...errors import ReplyError, WrongSubcommand
from ...persist.rdb.libraries import dump_libraries, read_libraries
from ...persist.rdb.payload import with_checksum
from ...resp.replies import OK, SetReply, Simple
from ...scripting.shebang import flag_names
from ...state.context import Context
from ...utf8 import to_bytes, to_text
from ...values.corruption import Malformed
from ...values.globs import glob

_RUNS: Final = Flags.NOSCRIPT | Flags.SKIP_MONITOR | Flags.NO_MANDATORY_KEYS | Flags.STALE | Flags.SCRIPT_RUNNER
_CALL: Final = _RUNS | Flags.MAY_REPLICATE
_CALL_RO: Final = _RUNS | Flags.READONLY
_GRAMMAR: Final[tuple[Arg, ...]] = (
    value("function"),
    integer("numkeys"),
    maybe(key("key", KeyUse.RW, many=True)),
    maybe(value("arg", many=True)),
)
_WRITES: Final = Flags.NOSCRIPT | Flags.WRITE
_ALL_SHARDS: Final = ("request_policy:all_shards", "response_policy:all_succeeded")
_FLUSH_TYPE: Final = maybe(one_of("flush-type", flag("ASYNC"), flag("SYNC")))


@command(
    "FCALL",
    *_GRAMMAR,
    flags=_CALL,
    group="scripting",
    since="7.0.0",
    complexity="Depends on the function that is executed.",
    keys=(KeySpec(KeyUse.RW | KeyUse.ACCESS | KeyUse.UPDATE, AtIndex(2), KeyNum()),),
    raw=True,
)
def fcall(ctx: Context, words: list[bytes]) -> Any:
    """Invokes a function."""
    return ctx.scripts.call_function(ctx, words, read_only=False)


@command(
    "FCALL_RO",
    *_GRAMMAR,
    flags=_CALL_RO,
    group="scripting",
    since="7.0.0",
    complexity="Depends on the function that is executed.",
    keys=(KeySpec(KeyUse.RO | KeyUse.ACCESS, AtIndex(2), KeyNum()),),
    raw=True,
)
def fcall_ro(ctx: Context, words: list[bytes]) -> Any:
    """Invokes a read-only function."""
    return ctx.scripts.call_function(ctx, words, read_only=True)


# ---- FUNCTION


container("FUNCTION", group="scripting", reach=Reach.NODE, since="7.0.0", doc="A container for function commands.")


@contextmanager
def _changing_libraries(ctx: Context) -> Iterator[None]:
    """Unless the body raises, propagate the request and count a revision of each library that has changed."""
    before = dict(ctx.scripts.store.registry.libraries)
    yield
    after = ctx.scripts.store.registry.libraries
    for name, library in (before | after).items():
        if name not in before or name not in after or before[name].code != library.code:
            ctx.sharding.revisions.count(Kind.LIBRARY, name, exists=name in after)
    ctx.dirty += 1


@command(
    "FUNCTION LOAD",
    maybe(flag("REPLACE")),
    value("function-code"),
    flags=_WRITES | Flags.DENYOOM,
    group="scripting",
    reach=Reach.FUNCTIONS,
    since="7.0.0",
    complexity="O(1), not counting compilation",
    tips=_ALL_SHARDS,
    raw=True,  # the option comes before the argument
)
def function_load(ctx: Context, words: list[bytes]) -> bytes:
    """Loads a library of functions and returns its name."""
    *options, code = words[2:]
    replace = False
    for word in options:
        if word.upper() != b"REPLACE":
            raise ReplyError(f"ERR Unknown option given: {to_text(word)}")
        replace = True
    with _changing_libraries(ctx):
        return ctx.scripts.load_library(code, replace=replace, no_time_limit=ctx.applying_stream)


@command(
    "FUNCTION DELETE",
    value("library-name"),
    flags=_WRITES,
    group="scripting",
    reach=Reach.FUNCTIONS,
    since="7.0.0",
    tips=_ALL_SHARDS,
)
def function_delete(ctx: Context, name: bytes) -> Simple:
    """Deletes a library and its functions."""
    with _changing_libraries(ctx):
        if not ctx.scripts.store.registry.remove(name):
            raise ReplyError("ERR Library not found")
    return OK


@command(
    "FUNCTION FLUSH",
    _FLUSH_TYPE,
    flags=_WRITES,
    group="scripting",
    reach=Reach.FUNCTIONS,
    since="7.0.0",
    complexity="O(N) where N is the number of functions deleted",
    tips=_ALL_SHARDS,
    raw=True,  # it has its own errors
)
def function_flush(ctx: Context, words: list[bytes]) -> Simple:
    """Deletes all libraries."""
    if len(words) > 3:
        raise WrongSubcommand("FUNCTION", words[1])
    if len(words) == 3 and words[2].upper() not in (b"ASYNC", b"SYNC"):
        raise ReplyError("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
    with _changing_libraries(ctx):
        ctx.scripts.flush_functions()
    return OK


@command(
    "FUNCTION LIST",
    maybe(value("library-name-pattern", token="LIBRARYNAME")),
    maybe(flag("WITHCODE")),
    flags=Flags.NOSCRIPT,
    group="scripting",
    since="7.0.0",
    complexity="O(N) where N is the number of functions",
    tips=("nondeterministic_output_order",),
    raw=True,  # it has its own errors
)
def function_list(ctx: Context, words: list[bytes]) -> list[Any]:
    """Lists all libraries, or those whose name matches a pattern."""
    pattern, with_code = _list_options(words[2:])
    shown = []
    for library in ctx.scripts.store.registry.libraries.values():
        if pattern is not None and not glob(pattern, nocase=True)(library.name):
            continue
        functions = [
            {
                b"name": function.name,
                b"description": function.description,
                b"flags": SetReply([Simple(name.decode()) for name in flag_names(function.flags)]),
            }
            for function in library.functions.values()
        ]
        entry: dict[bytes, Any] = {b"library_name": library.name, b"engine": b"LUA", b"functions": functions}
        if with_code:
            entry[b"library_code"] = library.code
        shown.append(entry)
    return shown


def _list_options(words: list[bytes]) -> tuple[bytes | None, bool]:
    pattern, with_code = None, False
    at = 0
    while at < len(words):
        word = words[at].upper()
        if word == b"WITHCODE" and not with_code:
            with_code = True
        elif word == b"LIBRARYNAME" and pattern is None:
            at += 1
            if at == len(words):
                raise ReplyError("ERR library name argument was not given")
            pattern = words[at]
        else:
            raise ReplyError(f"ERR Unknown argument {to_text(words[at])}")
        at += 1
    return pattern, with_code


@command(
    "FUNCTION DUMP",
    flags=Flags.NOSCRIPT,
    group="scripting",
    since="7.0.0",
    complexity="O(N) where N is the number of functions",
)
def function_dump(ctx: Context) -> bytes:
    """Returns all libraries as a payload for FUNCTION RESTORE."""
    return dump_libraries(ctx.scripts.library_codes())


@command(
    "FUNCTION RESTORE",
    value("serialized-value"),
    maybe(one_of("policy", flag("FLUSH"), flag("APPEND"), flag("REPLACE"))),
    flags=_WRITES | Flags.DENYOOM,
    group="scripting",
    reach=Reach.FUNCTIONS,
    since="7.0.0",
    complexity="O(N) where N is the number of functions on the payload",
    tips=_ALL_SHARDS,
    raw=True,  # it has its own errors
)
def function_restore(ctx: Context, words: list[bytes]) -> Simple:
    """Loads the libraries of a dump: all of them or none."""
    if len(words) > 4:
        raise WrongSubcommand("FUNCTION", words[1])
    policy = words[3].upper() if len(words) == 4 else b"APPEND"
    if policy not in (b"FLUSH", b"APPEND", b"REPLACE"):
        raise ReplyError("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
    try:
        codes = read_libraries(words[2])
    except Malformed as malformed:
        raise ReplyError(f"ERR {malformed}") from None
    if codes is None:
        raise ReplyError("ERR DUMP payload version or checksum are wrong")
    with _changing_libraries(ctx):
        ctx.scripts.restore_libraries(
            codes, flush=policy == b"FLUSH", replace=policy == b"REPLACE", no_time_limit=ctx.applying_stream
        )
    if (payload := with_checksum(words[2])) is not words[2]:
        ctx.replicate(*words[:2], payload, *words[3:])
    return OK


@command(
    "FUNCTION STATS",
    flags=Flags.NOSCRIPT | Flags.ALLOW_BUSY,
    group="scripting",
    since="7.0.0",
    tips=("nondeterministic_output", "request_policy:all_shards", "response_policy:special"),
)
def function_stats(ctx: Context) -> dict[bytes, Any]:
    """Returns the running function and the numbers of libraries and functions."""
    scripts = ctx.scripts
    running = scripts.running
    shown: dict[bytes, Any] | None = None
    if running is not None and running.is_function:
        shown = {
            b"name": to_bytes(running.name),
            b"command": running.words,
            b"duration_ms": int(scripts.running_seconds() * 1000),
        }
    counts = {
        b"libraries_count": len(scripts.store.registry.libraries),
        b"functions_count": len(scripts.store.registry.functions),
    }
    return {b"running_script": shown, b"engines": {b"LUA": counts}}


@command(
    "FUNCTION KILL",
    flags=Flags.NOSCRIPT | Flags.ALLOW_BUSY,
    group="scripting",
    reach=Reach.RUNNING_SCRIPT,
    since="7.0.0",
    tips=("request_policy:all_shards", "response_policy:one_succeeded"),
)
def function_kill(ctx: Context) -> Simple:
    """Terminates the running function, if it has not written yet."""
    ctx.scripts.overtime.kill(function=True)
    return OK
