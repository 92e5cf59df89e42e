"""From a grammar to the function that parses a request and calls the command's body.

The function is generated as source, as ``dataclasses`` does it, so that a request pays only for the words it has:

- leading arguments arrive in order, integers and doubles converted;
- options arrive as keywords, in any order: ``flag("GET")`` as ``get=True``, ``integer("count", token="COUNT")`` as
  ``count=10``, a block as a list, a repeated option as a list of its values, a choice of pure tokens as its token
  (``condition="NX"``), a choice with values as ``(token, value)``;
- what repeats at the end arrives as further positional arguments.

There are two phases, as in most of Redis's parsers: first the words are matched (``ERR syntax error``), then converted.
"""

from annotationlib import Format
from collections.abc import Callable, Sequence
from functools import cache
from inspect import Parameter, signature
from itertools import groupby
from typing import Any, Final

from ..errors import SyntaxFault
from ..resp.numbers import parse_float, parse_int
from .grammar import Arg, Kind

type Body = Callable[..., Any]

_CONVERT: Final[dict[Kind, Body]] = {Kind.INTEGER: parse_int, Kind.UNIX_TIME: parse_int, Kind.DOUBLE: parse_float}


def make_caller(body: Body, grammar: Sequence[Arg], name_words: int, arity: int) -> Body:
    """``body`` as a function of ``(ctx, words)``, for requests that passed the arity check. ``name_words``: 1, or 2
    for a subcommand."""
    if all(map(_is_plain, grammar)):
        words = [f"words[{at}]" for at in range(name_words, arity)] if arity > 0 else [f"*words[{name_words}:]"]
        return _factory((), tuple(words), 0)(body)
    source = _Source(grammar, name_words, abs(arity))
    lines = (*source.matching, *source.converting)
    return _factory(lines, tuple(source.arguments), len(source.converters))(body, *source.converters)


def check_options(name: str, body: Body, grammar: Sequence[Arg]) -> None:
    """Raise TypeError if a command's function cannot take the options that it declares."""
    if not (options := list(filter(_is_option, grammar))):
        return
    parameters = signature(body, annotation_format=Format.STRING).parameters  # Their values could need late modules.
    for option in options:
        keyword = _keyword(option)
        if keyword not in parameters:
            if all(each.kind is not Parameter.VAR_KEYWORD for each in parameters.values()):
                raise TypeError(f"{name} declares an option for which its function has no parameter {keyword!r}")
        elif option.optional and parameters[keyword].default is Parameter.empty:
            raise TypeError(f"The parameter {keyword!r} of {name} needs a default, because its option may be left out")


def _keyword(option: Arg) -> str:
    return option.name.replace("-", "_").replace(" ", "_")


@cache
def _factory(lines: tuple[str, ...], arguments: tuple[str, ...], converters: int) -> Callable[..., Body]:
    """Compile a function that binds a body and its converters. Commands of the same shape share it."""
    parameters = "".join(f", convert{number}" for number in range(converters))
    statements = "".join(f"\n  {line}" for line in (*lines, f"return body({', '.join(('ctx', *arguments))})"))
    scope: dict[str, Any] = {"SyntaxFault": SyntaxFault}
    exec(f"def bind(body{parameters}):\n def run(ctx, words):{statements}\n return run", scope)
    bind: Callable[..., Body] = scope["bind"]
    return bind


def _is_plain(arg: Arg) -> bool:
    """Whether the words go to the body as they are."""
    if arg.token is not None or arg.convert is not None or arg.kind is Kind.ONE_OF:
        return False
    return arg.many or arg.kind in (Kind.KEY, Kind.STRING, Kind.PATTERN)


def _is_option(arg: Arg) -> bool:
    return arg.token is not None or (arg.kind is Kind.ONE_OF and all(part.token is not None for part in arg.parts))


def _alternatives(option: Arg) -> dict[bytes, Arg]:
    parts = option.parts if option.kind is Kind.ONE_OF else (option,)
    return {(part.token or part.name).upper().encode(): part for part in parts}


class _Source:
    """The statements of one parser."""

    def __init__(self, grammar: Sequence[Arg], at: int, least: int) -> None:
        self.matching: list[str] = []
        self.converting: list[str] = []
        self.arguments: list[str] = []
        self.converters: list[Body] = []
        rest = list(grammar)
        while rest and at < least and rest[0].fixed() and not _is_option(rest[0]):
            self._pass(self._converted(rest.pop(0), f"words[{at}]"))
            at += 1
        if not rest:
            self.matching.append(f"if len(words) > {at}: raise SyntaxFault")
            return
        self.matching.append(f"at, end, options = {at}, len(words), {{}}")
        tokens = tuple(token for arg in rest if _is_option(arg) for token in _alternatives(arg))
        for are_options, args in groupby(rest, _is_option):
            if are_options:
                self._options(list(args))
            else:
                for arg in args:
                    self._positional(arg, tokens)
        self.matching.append("if at < end: raise SyntaxFault")
        if tokens:
            self.arguments.append("**options")

    def _converted(self, arg: Arg, word: str) -> str:
        """The expression that converts the expression ``word``."""
        convert = arg.convert or _CONVERT.get(arg.kind)
        if convert is None:
            return word
        self.converters.append(convert)
        return f"convert{len(self.converters) - 1}({word})"

    def _pass(self, expression: str, star: str = "") -> None:
        name = f"value{len(self.arguments)}"
        self.converting.append(f"{name} = {expression}")
        self.arguments.append(star + name)

    def _positional(self, arg: Arg, tokens: tuple[bytes, ...]) -> None:
        taken = f"taken{len(self.arguments)}"
        if not arg.optional:
            self.matching.append("if at >= end: raise SyntaxFault")
        self.matching.append(f"{taken} = words[at:{'' if arg.many else 'at + 1'}]")
        if arg.optional and not arg.many and tokens:
            self.matching.append(f"if {taken} and {taken}[0].upper() in {tokens!r}: {taken} = ()")
        self.matching.append(f"at += len({taken})")
        each = self._converted(arg, "word")
        self._pass(taken if each == "word" else f"[{each} for word in {taken}]", "*")

    def _options(self, options: list[Arg]) -> None:
        """Options that may come in any order."""
        self.matching += ["while at < end:", " token = words[at].upper()"]
        required = []
        for option in options:
            keyword = repr(_keyword(option))
            for token, arg in _alternatives(option).items():
                self.matching.append(f" if token == {token!r}:")
                self.matching += [f"  {line}" for line in (*self._option(option, arg, keyword), "continue")]
            if not option.optional:
                required.append(f"if {keyword} not in options: raise SyntaxFault")
        self.matching += [" break", *required]

    def _option(self, option: Arg, arg: Arg, keyword: str) -> list[str]:
        """The statements that take ``arg``, which is ``option`` or one of its choices."""
        tagged = option is not arg and any(part.kind is not Kind.TOKEN for part in option.parts)
        if arg.kind is Kind.TOKEN:
            found = repr((arg.token, True) if tagged else option is arg or arg.token)
            return [f"if options.setdefault({keyword}, {found}) != {found}: raise SyntaxFault", "at += 1"]
        parts = arg.parts or (arg,)
        values = ", ".join(self._converted(part, f"words[at + {n}]") for n, part in enumerate(parts, 1))
        found = f"[{values}]" if len(parts) > 1 else values
        place = f"place{len(self.converting)}"
        lines = [f"if at + {len(parts)} >= end: raise SyntaxFault"]
        if option is not arg:
            lines.append(f"if {keyword} in options: raise SyntaxFault")
            found = f"({arg.token!r}, {found})"
        if arg.many:
            self.matching.insert(0, f"{place} = []")
            lines.append(f"{place}.append(at)")
            self.converting.append(f"if {place}: options[{keyword}] = [{found} for at in {place}]")
        else:
            self.matching.insert(0, f"{place} = 0")
            lines.append(f"{place} = at")
            self.converting.append(f"if at := {place}: options[{keyword}] = {found}")
        return [*lines, f"options[{keyword}] = None", f"at += {len(parts) + 1}"]
