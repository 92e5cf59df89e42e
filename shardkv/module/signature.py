"""From the signature of a module's function to the grammar of its command."""

from collections.abc import Callable
from dataclasses import replace
from inspect import Parameter, signature
from types import NoneType
from typing import Annotated, Any, Final, Literal, TypeAliasType, Union, get_args, get_origin

from ..declaration.flags import CHANGE, READ, KeyUse
from ..declaration.grammar import Arg, Kind, flag, key, one_of
from ..errors import OutOfRange, ReplyError, SyntaxFault
from ..resp.numbers import parse_float, parse_int

#: A key that the command only reads.
type Reads = Annotated[bytes, READ]
#: A key that the command may create, change or delete.
type Changes = Annotated[bytes, CHANGE]

type _Convert = Callable[[bytes], Any]


class Between:
    """The bounds of a number, both included: ``Annotated[int, Between(1, 100)]``."""

    __slots__ = ("high", "low")

    def __init__(self, low: float, high: float) -> None:
        self.low, self.high = low, high


def _decode(word: bytes) -> str:
    try:
        return word.decode()
    except UnicodeDecodeError:
        raise ReplyError("ERR value is not valid UTF-8") from None


_SCALARS: Final[dict[Any, tuple[Kind, _Convert | None]]] = {
    bytes: (Kind.STRING, None),
    str: (Kind.STRING, _decode),
    int: (Kind.INTEGER, parse_int),
    float: (Kind.DOUBLE, parse_float),
}


def grammar_of(body: Callable[..., Any]) -> tuple[Arg, ...]:
    """The grammar that the parameters after ``ctx`` describe. Raises TypeError for one that describes none."""
    parameters = list(signature(body, eval_str=True).parameters.values())
    if not parameters or _unwrap(parameters[0].annotation)[0] in _SCALARS:
        raise TypeError("the first parameter must be the Context")
    # Options precede the repeated arguments, as in ZADD.
    ordered = sorted(parameters[1:], key=lambda parameter: parameter.kind is Parameter.VAR_POSITIONAL)
    grammar = tuple(map(_argument, ordered))
    for place, arg in enumerate(grammar):
        if arg.kind is Kind.KEY and (arg.optional or arg.token or not all(map(Arg.fixed, grammar[:place]))):
            raise TypeError(f"the key '{arg.name}' needs a fixed position: it cannot be or follow an optional argument")
    return grammar


def _unwrap(hint: Any) -> tuple[Any, tuple[Any, ...]]:
    """A type without ``| None`` and ``Annotated``, and its annotations."""
    if isinstance(hint, TypeAliasType):
        return _unwrap(hint.__value__)
    if get_origin(hint) is Annotated:
        inner, marks = _unwrap(get_args(hint)[0])
        return inner, (*marks, *get_args(hint)[1:])
    if get_origin(hint) is Union:
        others = [other for other in get_args(hint) if other is not NoneType]
        if len(others) == 1:
            return _unwrap(others[0])
    return hint, ()


def _argument(parameter: Parameter) -> Arg:
    hint, marks = _unwrap(parameter.annotation)
    name = parameter.name.replace("_", "-")
    token = name.strip("-").upper() if parameter.kind is Parameter.KEYWORD_ONLY else None
    if hint is bool and token:
        arg = flag(token, name)
    elif get_origin(hint) is Literal and all(isinstance(word, str) for word in get_args(hint)):
        arg = one_of(name, *map(flag, get_args(hint))) if token else _choice(name, get_args(hint))
    elif hint in _SCALARS and parameter.kind is not Parameter.VAR_KEYWORD:
        arg = _scalar(name, hint, marks, token)
    else:
        raise TypeError(
            f"the parameter '{parameter.name}' must be annotated as Reads, Changes, bytes, str, int, float or a "
            "Literal of strings, or be a keyword-only bool"
        )
    optional = parameter.default is not Parameter.empty
    return replace(arg, optional=optional, many=parameter.kind is Parameter.VAR_POSITIONAL)


def _scalar(name: str, hint: type, marks: tuple[Any, ...], token: str | None) -> Arg:
    kind, convert = _SCALARS[hint]
    for mark in marks:
        if isinstance(mark, KeyUse):
            return key(name, mark, token=token)
        if isinstance(mark, Between):
            if convert is None or kind is Kind.STRING:
                raise TypeError(f"Between applies to int and float, not to the parameter '{name}'")
            convert = _bounded(convert, mark.low, mark.high)
    return Arg(name, kind, token=token, convert=convert)


def _bounded(parse: _Convert, low: float, high: float) -> _Convert:
    def convert(word: bytes) -> Any:
        number = parse(word)
        if not low <= number <= high:
            raise OutOfRange(f"ERR value is out of range, value must between {low} and {high}")  # Redis's wording
        return number

    return convert


def _choice(name: str, words: tuple[str, ...]) -> Arg:
    """A positional argument that is one of ``words``, in any case."""
    choices = {word.upper().encode(): word for word in words}

    def convert(word: bytes) -> str:
        try:
            return choices[word.upper()]
        except KeyError:
            raise SyntaxFault from None

    return Arg(name, Kind.STRING, shown=f"<{'|'.join(words).upper()}>", convert=convert)
