"""The syntax of a subcommand as HELP writes it: ``<value>``, ``(A|B)``, ``[<optional> ...]``."""

from collections.abc import Iterable
from typing import Final

from ..declaration.grammar import Arg, Kind
from ..declaration.spec import Command

#: Where Redis's HELP names arguments differently from its COMMAND DOCS. Test suites of clients compare these lines.
_RENAMED: Final = {
    "acl|cat": "[<category>]",
    "acl|log": "[<count> | RESET]",
    "acl|setuser": "<username> <attribute> [<attribute> ...]",
    "client|setinfo": "<option> <value>",
    "client|setname": "<name>",
    "client|unblock": "<clientid> [TIMEOUT|ERROR]",
    "command|getkeys": "<full-command>",
    "command|getkeysandflags": "<full-command>",
    "function|delete": "<LIBRARY NAME>",
    "function|list": "[LIBRARYNAME PATTERN] [WITHCODE]",
    "function|load": "[REPLACE] <FUNCTION CODE>",
    "function|restore": "<PAYLOAD> [FLUSH|APPEND|REPLACE]",
    "latency|histogram": "[COMMAND ...]",
    "xgroup|createconsumer": "<key> <groupname> <consumer>",
    "xgroup|delconsumer": "<key> <groupname> <consumer>",
    "xgroup|setid": "<key> <groupname> <id|$> [ENTRIESREAD entries_read]",
    "xinfo|stream": "<key> [FULL [COUNT <count>]",
}
#: Where it leaves arguments out. The full syntax follows on a line of its own.
_SHORTENED: Final = {
    "client|kill": "<option> <value> [<option> <value> [...]]",
    "client|list": "[options ...]",
    "client|tracking": "(ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
    "command|list": "",
    "config|get": "<pattern>",
    "config|set": "<directive> <value>",
    "xgroup|create": "<key> <groupname> <id|$> [option]",
}


def subcommand_lines(word: str, command: Command) -> list[str]:
    """The lines of HELP for one subcommand."""
    syntax = _RENAMED.get(command.name) or _sequence(command.grammar)
    lines = [f"{word} {_SHORTENED.get(command.name, syntax)}".rstrip(), f"    {command.doc}"]
    return [*lines, f"    In full: {word} {syntax}"] if command.name in _SHORTENED else lines


def _sequence(args: Iterable[Arg]) -> str:
    return " ".join(map(_argument, args))


def _argument(arg: Arg) -> str:
    text = _body(arg)
    if arg.many:
        short = arg.optional or arg.each_token or arg.kind is Kind.ONE_OF
        text = f"{text} ..." if short else f"{text} [{text} ...]"
    if arg.token is not None and arg.kind is not Kind.TOKEN:
        text = f"{arg.token} {text}"
    return f"[{text}]" if arg.optional else text


def _body(arg: Arg) -> str:
    if arg.kind is Kind.TOKEN:
        return arg.token or arg.name
    if arg.kind is Kind.ONE_OF:
        choices = "|".join(map(_argument, arg.parts))
        return choices if arg.optional and arg.token is None else f"({choices})"
    return _sequence(arg.parts) if arg.kind is Kind.BLOCK else f"<{arg.shown or arg.name}>"
