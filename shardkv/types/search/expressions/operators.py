"""Operators as closures: each takes the evaluators of its operands and returns the evaluator of the result."""

import math
import operator
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from ....errors import ReplyError
from .values import Value, as_number, compare, equal

#: The values of an expression's properties, in the order of ``Expression.properties``.
type Row = Sequence[Value]
type Evaluator = Callable[[Row], Value]


def _operand(value: Value) -> float:
    number = as_number(value)
    if number is None:
        raise ReplyError("Could not convert value to a number")
    return number


def _divide(left: float, right: float) -> float:
    if right:
        return left / right
    return left * math.copysign(math.inf, right) if left else math.nan


def _remainder(left: float, right: float) -> float:
    return math.fmod(left, right) if right and math.isfinite(left) else math.nan


def _power(left: float, right: float) -> float:
    try:
        return math.pow(left, right)
    except OverflowError:
        return -math.inf if left < 0 and right % 2 == 1 else math.inf
    except ValueError:
        return math.nan if left else math.inf


def _arithmetic(operation: Callable[[float, float], float], left: Evaluator, right: Evaluator) -> Evaluator:
    def evaluate(row: Row) -> float:
        one, other = left(row), right(row)
        if type(one) is float and type(other) is float:
            return operation(one, other)
        return operation(_operand(one), _operand(other))

    return evaluate


def _ordering(holds: Callable[[float, float], bool], left: Evaluator, right: Evaluator) -> Evaluator:
    def evaluate(row: Row) -> float:
        one, other = left(row), right(row)
        if type(one) is not float or type(other) is not float:
            one, other = compare(one, other), 0
        return 1.0 if holds(one, other) else 0.0

    return evaluate


def _equality(wanted: bool, left: Evaluator, right: Evaluator) -> Evaluator:
    return lambda row: 1.0 if equal(left(row), right(row)) is wanted else 0.0


def logical(decisive: bool, operands: list[Evaluator]) -> Evaluator:
    """A chain of ``||`` (the first true operand is decisive) or of ``&&`` (the first false one)."""

    def evaluate(row: Row) -> float:
        for operand in operands:
            if bool(operand(row)) is decisive:
                return float(decisive)
        return float(not decisive)

    return evaluate


def negation(operand: Evaluator) -> Evaluator:
    """``!``."""
    return lambda row: 0.0 if operand(row) else 1.0


BINARY: Final[dict[bytes, Callable[[Evaluator, Evaluator], Evaluator]]] = {
    b"==": partial(_equality, True),
    b"!=": partial(_equality, False),
    b"<": partial(_ordering, operator.lt),
    b"<=": partial(_ordering, operator.le),
    b">": partial(_ordering, operator.gt),
    b">=": partial(_ordering, operator.ge),
    b"+": partial(_arithmetic, operator.add),
    b"-": partial(_arithmetic, operator.sub),
    b"*": partial(_arithmetic, operator.mul),
    b"/": partial(_arithmetic, _divide),
    b"%": partial(_arithmetic, _remainder),
    b"^": partial(_arithmetic, _power),
}
