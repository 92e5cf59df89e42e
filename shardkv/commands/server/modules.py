"""MODULE: list, load and unload modules written in Python."""

from collections.abc import Sequence
from typing import Any

from ...declaration.flags import Flags
from ...declaration.grammar import block, maybe, value
from ...declaration.reach import Reach
from ...declaration.spec import command, container
from ...errors import ReplyError, SyntaxFault
from ...resp.replies import OK, Simple
from ...state.context import Context
from ...utf8 import to_text
from .protection import refusal_of

_FLAGS = Flags.ADMIN | Flags.NOSCRIPT
_LOADING = _FLAGS | Flags.NO_ASYNC_LOADING | Flags.PROTECTED

container("MODULE", group="server", since="4.0.0", doc="A container for module commands.")


@command(
    "MODULE LIST",
    flags=_FLAGS,
    group="server",
    reach=Reach.NODE,
    since="4.0.0",
    tips=("nondeterministic_output_order",),
)
def module_list(ctx: Context) -> list[Any]:
    """Returns the loaded modules, the built-in ones included."""
    return ctx.modules.listing()


@command("MODULE LOAD", value("path"), maybe(value("arg", many=True)), flags=_LOADING, group="server", since="4.0.0")
def module_load(ctx: Context, path: bytes, *args: bytes) -> Simple:
    """Loads a Python module. The arguments are option-value pairs."""
    return _load(ctx, path, args)


@command(
    "MODULE LOADEX",
    value("path"),
    maybe(block("configs", value("name"), value("value"), token="CONFIG", many=True, each_token=True)),
    maybe(value("arg", many=True, token="ARGS")),
    flags=_LOADING,
    group="server",
    since="7.0.0",
    raw=True,  # ARGS takes all remaining words
)
def module_loadex(ctx: Context, words: list[bytes]) -> Simple:
    """Loads a Python module and sets its options."""
    options, rest = [], words[3:]
    while len(rest) >= 3 and rest[0].upper() == b"CONFIG":
        options += rest[1:3]
        del rest[:3]
    if rest and rest[0].upper() != b"ARGS":
        raise SyntaxFault
    return _load(ctx, words[2], options + rest[1:])


@command("MODULE UNLOAD", value("name"), flags=_LOADING, group="server", since="4.0.0")
def module_unload(ctx: Context, name: bytes) -> Simple:
    """Unloads a module that has no data types."""
    _check_allowed(ctx)
    ctx.modules.unload(to_text(name))
    ctx.keys.services.drop(to_text(name))
    ctx.log("notice", f"Module {to_text(name)} unloaded")
    return OK


def _load(ctx: Context, path: bytes, arguments: Sequence[bytes]) -> Simple:
    _check_allowed(ctx)
    try:
        name = ctx.modules.load(to_text(path), list(map(to_text, arguments)))
    except ReplyError as error:
        ctx.log("warning", error.text.removeprefix("ERR "))
        raise
    ctx.log("notice", f"Module '{name}' loaded from {to_text(path)}")
    return OK


def _check_allowed(ctx: Context) -> None:
    refusal = refusal_of("module", ctx.config, ctx.session)  # a plain session skips the gates
    if refusal is not None:
        raise refusal
