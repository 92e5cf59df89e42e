"""Parses an expression into nested closures. No Python source is generated or evaluated."""

import math
import re
from itertools import repeat
from operator import itemgetter
from typing import Final, NamedTuple

from ....errors import ReplyError
from ..arguments import Steps, shown
from ..slicing import finished
from .columns import ColumnEvaluator, over_columns
from .functions import FUNCTIONS, MAX_TEXT_BYTES, NUMERIC, TOO_MUCH_TEXT
from .operators import BINARY, Evaluator, Row, logical, negation
from .values import NULL, Value, as_number, as_text

MAX_DEPTH: Final = 100
MAX_TOKENS: Final = 10_000
_TOKENS_PER_SLICE: Final = 128
#: Shorter strings cost about as much as a token.
_LONG_TEXT: Final = 64
_RETURN_TEXT: Final = ("case", "format", "lower", "substr", "to_str", "upper")
#: Their time does not depend on the length of the text.
_UNMETERED: Final = ("strlen", "startswith", "substr")
#: The property through which ``matched_terms()`` gets the terms of a row.
MATCHED_TERMS: Final = b"\0terms"

_TOKEN: Final = re.compile(
    rb"""\s*(?:
      (?P<number>(?:\d++\.?\d*+|\.\d+)(?:[eE][-+]?\d+)?)
    | @(?P<property>(?:[\w\x80-\xff]|\\.)++)
    | (?P<symbol>[A-Za-z_]\w*)
    | (?P<string>"(?:[^"\\]|\\.)*+"|'(?:[^'\\]|\\.)*+')
    | (?P<sign>[=!<>]=|&&|\|\||\S)
    | (?P<end>\Z))""",
    re.VERBOSE | re.DOTALL,
)
_ESCAPE: Final = re.compile(rb"\\([\s!-/:-@\[-`{-~])")
_LEVELS: Final = (b"||", b"&&", b"== != < <= > >=", b"+ -", b"* / %", b"^")
_PRECEDENCE: Final = {sign: level for level, signs in enumerate(_LEVELS) for sign in signs.split()}
#: Functions that the parser builds itself, with the least and the most arguments.
_SPECIAL: Final = {"exists": (1, 1), "case": (3, 3), "matched_terms": (0, 1)}


class MissingValue(ReplyError):
    """An expression needs a property that the row lacks."""


class Meter:
    """Counts the bytes of the long strings that operators and functions get. Its user resets it for each row."""

    __slots__ = ("spent",)

    def __init__(self) -> None:
        self.spent = 0

    def watched(self, operand: Evaluator) -> Evaluator:
        """An operand whose values are counted."""

        def evaluate(row: Row) -> Value:
            value = operand(row)
            if type(value) is bytes and len(value) > _LONG_TEXT:
                self.spend(value)
            return value

        return evaluate

    def spend(self, text: bytes) -> None:
        """Count a string. The first one is never refused."""
        if self.spent > MAX_TEXT_BYTES:
            raise ReplyError(TOO_MUCH_TEXT)
        self.spent += len(text)


class Expression(NamedTuple):
    """``evaluate`` takes the values of ``properties``, in that order. ``tokens`` is a measure of its cost."""

    evaluate: Evaluator
    properties: tuple[bytes, ...]
    tokens: int
    over_columns: ColumnEvaluator | None
    label: str  #: its outermost part, for FT.PROFILE
    meter: Meter


def parse_expression(text: bytes) -> Expression:
    """Compile an expression without a break. Raises ReplyError."""
    return finished(read_expression(text))


def read_expression(text: bytes) -> Steps[Expression]:
    """``parse_expression`` in slices."""
    parser = _Parser(text)
    root = yield from parser.expression(0)
    if parser.kind != "end":
        raise parser.syntax_error()
    return Expression(
        root.evaluate, tuple(parser.properties), parser.tokens, root.over_columns, root.label, parser.meter
    )


class _Node(NamedTuple):
    evaluate: Evaluator
    over_columns: ColumnEvaluator | None
    label: str
    height: int = 0
    may_be_long: bool = True  #: it may be a long string
    watched: Evaluator | None = None  #: the same as ``Meter.watched`` of it, but faster


def _check_depth(depth: int) -> int:
    if depth > MAX_DEPTH:
        raise ReplyError(f"Expression is nested more than {MAX_DEPTH} levels deep")
    return depth


def _above(name: str, evaluate: Evaluator, *operands: _Node) -> _Node:
    height = _check_depth(1 + max([0, *[operand.height for operand in operands]]))
    kind = "Function" if name[0].isalpha() else "Operator" if name in "+-*/%^" else "Predicate"
    label = "Inverted" if name == "!" else f"{kind} {name}"
    return _Node(
        evaluate,
        over_columns(name, [operand.over_columns for operand in operands]),
        label,
        height,
        name in _RETURN_TEXT,
    )


def _constant(value: Value) -> _Node:
    text = as_text(value)
    columns = (lambda columns: repeat(value)) if type(value) is float else None
    return _Node(lambda row: value, columns, f"Literal {shown(text)}", 0, len(text) > _LONG_TEXT)


class _Parser:
    """Precedence climbing with one token of lookahead."""

    def __init__(self, text: bytes) -> None:
        self.properties: dict[bytes, int] = {}
        self.tokens = self._depth = self._offset = self._paused_at = 0
        self.kind = ""
        self.meter = Meter()
        self._text = self._near = b""
        self._leaves: dict[bytes, _Node] = {}  #: properties by name
        self._matches = _TOKEN.finditer(text)
        self._advance()

    def syntax_error(self) -> ReplyError:
        """The error for the current token."""
        return ReplyError(f"Syntax error at offset {self._offset} near '{shown(self._near)}'")

    def _advance(self) -> bytes:
        """Move to the next token and return the text of the current one."""
        passed, found = self._text, next(self._matches)
        self.kind = found.lastgroup or "end"
        self._text = found[self.kind]
        if self.kind != "end":
            self._offset = found.start(self.kind) - (self.kind == "property")
            if self.kind != "sign":
                self._near = self._text
        self.tokens += 1
        if self.tokens > MAX_TOKENS:
            raise ReplyError(f"Expression has more than {MAX_TOKENS} tokens")
        return passed

    def _accept(self, sign: bytes) -> bool:
        return self.kind == "sign" and self._text == sign and bool(self._advance())

    def _expect(self, sign: bytes) -> None:
        if not self._accept(sign):
            raise self.syntax_error()

    def expression(self, lowest: int) -> Steps[_Node]:
        """An operand and all following operators whose precedence is at least ``lowest``."""
        self._depth = _check_depth(self._depth + 1)
        if self.tokens - self._paused_at >= _TOKENS_PER_SLICE:
            self._paused_at = self.tokens
            yield
        left = yield from self._operand()
        while (level := _PRECEDENCE.get(self._text, -1)) >= lowest:
            sign = self._advance()
            operands = [left, (yield from self.expression(level if sign == b"^" else level + 1))]
            if sign in BINARY:
                left = _above(sign.decode(), BINARY[sign](*map(self._watched, operands)), *operands)
                continue
            while self._accept(sign):
                operands.append((yield from self.expression(level + 1)))
            left = _above(sign.decode(), logical(sign == b"||", [operand.evaluate for operand in operands]), *operands)
        self._depth -= 1
        return left

    def _watched(self, node: _Node) -> Evaluator:
        return node.watched or (self.meter.watched(node.evaluate) if node.may_be_long else node.evaluate)

    def _operand(self) -> Steps[_Node]:
        if self.kind == "property":
            if (name := self._advance()) not in self._leaves:
                self._leaves[name] = self._property(b"".join(_ESCAPE.split(name)))
            return self._leaves[name]
        if self.kind == "string":
            return _constant(b"".join(_ESCAPE.split(self._advance()[1:-1])))
        if self.kind == "symbol" and self._text != b"inf":
            return (yield from self._symbol(self._advance()))
        if self._accept(b"!"):
            operand = yield from self.expression(_PRECEDENCE[b"=="])
            return _above("!", negation(operand.evaluate), operand)
        if self._accept(b"("):
            inner = yield from self.expression(0)
            self._expect(b")")
            return inner
        return _constant(self._number())

    def _number(self) -> float:
        negative = not self._accept(b"+") and self._accept(b"-")
        if self.kind != "number" and (self.kind, self._text) != ("symbol", b"inf"):
            raise self.syntax_error()
        return math.copysign(float(self._advance()), -1 if negative else 1)

    def _position(self, name: bytes) -> int:
        return self.properties.setdefault(name, len(self.properties))

    def _property(self, name: bytes) -> _Node:
        at = self._position(name)
        message = f"{shown(name)}: has no value, consider using EXISTS if applicable"

        def evaluate(row: Row) -> Value:
            value = row[at]
            if value is None:
                raise MissingValue(message)
            return value

        def watched(row: Row) -> Value:
            value = row[at]
            if type(value) is bytes:
                if len(value) > _LONG_TEXT:
                    spend(value)
            elif value is None:
                raise MissingValue(message)
            return value

        spend = self.meter.spend
        return _Node(evaluate, itemgetter(at), f"Property {shown(name)}", watched=watched)

    def _symbol(self, word: bytes) -> Steps[_Node]:
        if not self._accept(b"("):
            if self.kind not in ("sign", "end"):
                raise self.syntax_error()
            if word != b"NULL":
                raise ReplyError(f"Unknown symbol '{shown(word)}'")
            return _constant(NULL)
        name = word.decode().lower()
        if name not in FUNCTIONS and name not in _SPECIAL:
            raise ReplyError(f"Unknown function name '{shown(word)}'")
        arguments: list[_Node] = []
        while not self._accept(b")"):
            if arguments:
                self._expect(b",")
            arguments.append((yield from self.expression(0)))
        _check_count(name, len(arguments))
        metered = name in FUNCTIONS and name not in _UNMETERED
        evaluators = [self._watched(argument) if metered else argument.evaluate for argument in arguments]
        return _above(name, self._call(name, evaluators), *arguments)

    def _call(self, name: str, arguments: list[Evaluator]) -> Evaluator:
        if name == "exists":
            return _exists(*arguments)
        if name == "case":
            condition, then, otherwise = arguments
            return lambda row: then(row) if condition(row) else otherwise(row)
        if name == "matched_terms":
            return _matched_terms(self._position(MATCHED_TERMS), *arguments)
        call = FUNCTIONS[name].call
        return lambda row: call(name, [argument(row) for argument in arguments])


def _check_count(name: str, count: int) -> None:
    least, most = _SPECIAL.get(name) or (FUNCTIONS[name].least, FUNCTIONS[name].most)
    if least <= count <= most:
        return
    if name in (*NUMERIC, "split"):
        raise ReplyError(f"Invalid number of arguments for {name}")
    if name == "format" and not count:
        raise ReplyError("Need at least one argument for format")
    raise ReplyError(f"Invalid arguments for function '{name}'")


def _exists(argument: Evaluator) -> Evaluator:
    def evaluate(row: Row) -> float:
        try:
            argument(row)
        except MissingValue:
            return 0.0
        return 1.0

    return evaluate


def _matched_terms(at: int, limit: Evaluator | None = None) -> Evaluator:
    def evaluate(row: Row) -> Value:
        most = as_number(limit(row)) if limit else None
        terms = row[at] if type(row[at]) is tuple else ()
        return terms[: int(most) if most and 1 <= most < 100 else 100] or NULL

    return evaluate
