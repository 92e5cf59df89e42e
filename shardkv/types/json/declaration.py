"""The declarations of the commands. Their code is imported at the first call, to keep the start of a node short."""

from collections.abc import Callable
from functools import cache
from importlib import import_module
from typing import Any, Final

from ...declaration.flags import CHANGE, READ, AtIndex, KeySpec, Range
from ...declaration.grammar import Arg, arity_of, block, flag, integer, key, maybe, one_of, value
from ...module import Context, Flags, Module, Reach
from ...resp.replies import Reply
from .document import Document
from .nodes import Steps
from .options import JsonOptions

module = Module("ReJSON", version="8.12.0", category="json", types=[Document], options=JsonOptions)

READS: Final = key("key", READ)
CHANGES: Final = key("key", CHANGE)
PATH: Final = value("path")
OPTIONAL_PATH: Final = maybe(PATH)
VALUE: Final = value("value")
VALUES: Final = value("value", many=True)

PER_MATCH: Final = "O(log N) for each value that the path visits"
PER_BYTE: Final = f"{PER_MATCH}, plus the size of the values passed or returned"

#: The first steps run without a time check, so that a short command is never interrupted.
_UNPAUSED: Final = range(16)


@cache
def _function(place: str) -> Callable[[Context, list[bytes]], Steps[Reply]]:
    file, name = place.split(".")
    found: Callable[..., Steps[Reply]] = getattr(import_module(f".{file}", __package__), name)
    return found


def _declare(name: str, place: str, summary: str, *grammar: Arg, **details: Any) -> None:
    """Declares the command that the function at ``place`` runs in steps.

    As in Redis, a missing argument is noticed when the command runs, not when it is queued, and most commands ignore
    surplus ones.
    """
    least = abs(arity_of(grammar, 1))

    def run(ctx: Context, words: list[bytes]) -> Reply:
        if len(words) < least:
            raise ctx.command.arity_error()
        steps = _function(place)(ctx, words)
        try:
            for _ in _UNPAUSED:
                next(steps)
        except StopIteration as end:
            return end.value
        return ctx.run_steps(steps)

    run.__doc__ = summary
    details = {"since": "1.0.0", "complexity": PER_MATCH, **details}
    module.command(name, grammar=grammar, raw=True, arity=-2, **details)(run)


_declare(
    "JSON.GET",
    "reading.get",
    "Returns the values at one or more paths as JSON text.",
    READS,
    *(maybe(value(name, token=name.upper())) for name in ("indent", "newline", "space", "format")),
    maybe(value("path", many=True)),
    complexity=PER_BYTE,
)
_declare(
    "JSON.MGET",
    "reading.mget",
    "Returns the values at one path in several documents.",
    key("key", READ, many=True),
    PATH,
    reach=Reach.EACH_KEY,
    complexity=PER_BYTE,
)
_declare(
    "JSON.RESP",
    "reading.resp",
    "Returns the values at a path as nested RESP arrays.",
    READS,
    OPTIONAL_PATH,
    complexity=PER_BYTE,
)

_declare(
    "JSON.SET",
    "writing.set_",
    "Replaces the values at a path, adds a member to an object, or creates a document.",
    CHANGES,
    PATH,
    VALUE,
    maybe(one_of("condition", flag("NX"), flag("XX"))),
    maybe(one_of("fpha", *map(flag, ("BF16", "FP16", "FP32", "FP64")), token="FPHA")),
    complexity=PER_BYTE,
)
_declare(
    "JSON.MERGE",
    "writing.merge",
    "Applies a JSON Merge Patch (RFC 7396) to the values at a path.",
    CHANGES,
    PATH,
    VALUE,
    since="2.6.0",
    complexity=PER_BYTE,
)
_declare(
    "JSON.MSET",
    "writing.mset",
    "Sets values in one or more documents, atomically.",
    block("triplet", CHANGES, PATH, VALUE, many=True),
    since="2.6.0",
    complexity=PER_BYTE,
)

_declare(
    "JSON.DEL",
    "deleting.delete",
    "Deletes the values at a path, or the key for the root. Returns their number.",
    CHANGES,
    OPTIONAL_PATH,
    flags=Flags.WRITE,
)
_declare(
    "JSON.FORGET",
    "deleting.delete",
    "Deletes the values at a path, or the key for the root. Returns their number.",
    CHANGES,
    OPTIONAL_PATH,
    flags=Flags.WRITE,
)
_declare(
    "JSON.CLEAR",
    "deleting.clear",
    "Empties the arrays and objects at a path and sets its numbers to 0. Returns the number of values changed.",
    CHANGES,
    OPTIONAL_PATH,
    since="2.0.0",
    flags=Flags.WRITE,
)

_declare(
    "JSON.NUMINCRBY", "scalars.numincrby", "Adds to the numbers at a path.", CHANGES, PATH, VALUE, flags=Flags.WRITE
)
_declare(
    "JSON.NUMMULTBY", "scalars.nummultby", "Multiplies the numbers at a path.", CHANGES, PATH, VALUE, flags=Flags.WRITE
)
_declare(
    "JSON.NUMPOWBY",
    "scalars.numpowby",
    "Raises the numbers at a path to a power.",
    CHANGES,
    PATH,
    VALUE,
    flags=Flags.WRITE,
)
_declare("JSON.TOGGLE", "scalars.toggle", "Negates the booleans at a path.", CHANGES, PATH, since="2.0.0")
_declare(
    "JSON.STRAPPEND",
    "scalars.strappend",
    "Appends a JSON string to the strings at a path.",
    CHANGES,
    OPTIONAL_PATH,
    VALUE,
    complexity=PER_BYTE,
)

_declare(
    "JSON.ARRAPPEND",
    "arrays.arrappend",
    "Appends values to the arrays at a path.",
    CHANGES,
    PATH,
    VALUES,
    complexity=PER_BYTE,
)
_declare(
    "JSON.ARRINSERT",
    "arrays.arrinsert",
    "Inserts values before an index of the arrays at a path.",
    CHANGES,
    PATH,
    integer("index"),
    VALUES,
    complexity=PER_BYTE,
)
_declare(
    "JSON.ARRPOP",
    "arrays.arrpop",
    "Removes and returns an element of the arrays at a path, by default the last.",
    CHANGES,
    maybe(value("format", token="FORMAT")),
    maybe(block("path", PATH, maybe(integer("index")))),
    complexity=PER_BYTE,
    flags=Flags.WRITE,
)
_declare(
    "JSON.ARRTRIM",
    "arrays.arrtrim",
    "Keeps only the elements from start to stop, inclusive, of the arrays at a path.",
    CHANGES,
    PATH,
    integer("start"),
    integer("stop"),
    flags=Flags.WRITE,
)
_declare(
    "JSON.ARRINDEX",
    "arrays.arrindex",
    "Returns the index of the first occurrence of a value in the arrays at a path, or -1.",
    READS,
    PATH,
    VALUE,
    maybe(block("range", integer("start"), maybe(integer("stop")))),
    complexity="O(N) in the size of the arrays",
)

_declare("JSON.TYPE", "inspecting.type_", "Returns the types of the values at a path.", READS, OPTIONAL_PATH)
_declare(
    "JSON.STRLEN", "inspecting.strlen", "Returns the lengths of the strings at a path, in bytes.", READS, OPTIONAL_PATH
)
_declare("JSON.ARRLEN", "inspecting.arrlen", "Returns the lengths of the arrays at a path.", READS, OPTIONAL_PATH)
_declare(
    "JSON.OBJLEN", "inspecting.objlen", "Returns the numbers of members of the objects at a path.", READS, OPTIONAL_PATH
)
_declare(
    "JSON.OBJKEYS",
    "inspecting.objkeys",
    "Returns the member names of the objects at a path.",
    READS,
    OPTIONAL_PATH,
    complexity=PER_BYTE,
)
_declare(
    "JSON.DEBUG",
    "inspecting.debug",
    "Returns the approximate memory of the values at a path, in bytes.",
    one_of("subcommand", block("memory", READS, OPTIONAL_PATH, token="MEMORY"), flag("HELP")),
    keys=(KeySpec(READ, AtIndex(2), Range(0, 1, 0)),),
)
