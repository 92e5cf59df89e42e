"""Numeric expressions over whole columns, as chains of ``map``: several times faster than row by row.

This applies only if all values are numbers. Where Python raises (division by zero, the root of a negative number), the
caller evaluates the rows one by one instead.
"""

import math
import operator
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

from .functions import NUMERIC

#: Takes the column of each property. The result is endless if it depends on none.
type ColumnEvaluator = Callable[[Sequence[Sequence[float]]], Iterable[float]]

_ARITHMETIC: Final[dict[str, Callable[..., Any]]] = {
    "+": operator.add,
    "-": operator.sub,
    "*": operator.mul,
    "/": operator.truediv,
    "%": math.fmod,
    "^": math.pow,
}
#: Their results have to be converted to floats.
_OTHERS: Final[dict[str, Callable[..., Any]]] = {
    **NUMERIC,
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
    "!": operator.not_,
    "&&": lambda *operands: all(operands),
    "||": lambda *operands: any(operands),
}


def over_columns(name: str, given: Sequence[ColumnEvaluator | None]) -> ColumnEvaluator | None:
    """The evaluator of an operator or function, if it and all its operands are numeric."""
    operation, operands = _ARITHMETIC.get(name) or _OTHERS.get(name), [each for each in given if each is not None]
    if operation is None or len(operands) < len(given):
        return None

    def evaluate(columns: Sequence[Sequence[float]]) -> Iterable[float]:
        results = map(operation, *[operand(columns) for operand in operands], strict=False)
        return results if name in _ARITHMETIC else map(float, results)

    return evaluate
