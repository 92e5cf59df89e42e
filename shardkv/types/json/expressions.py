"""The operands of filters, and projections: literals, queries, arithmetic and function calls."""

import math
import operator
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import Final

from . import access
from .functions import FUNCTIONS
from .nodes import Node, Steps
from .selectors import Query, Search
from .terms import Term, as_number, number_term


class Relative(Query):
    """A query that starts at ``@``; the others start at ``$``."""

    __slots__ = ()


class Computed(ABC):
    """An operand that is calculated from others."""

    __slots__ = ()

    @abstractmethod
    def evaluate(self, current: Node, search: Search) -> Steps[Term]:
        """Its value where ``@`` is ``current``."""


#: Bytes are the text of a literal.
type Operand = bytes | Query | Computed


def evaluate(operand: Operand, current: Node, search: Search) -> Steps[Term]:
    """The value of an operand where ``@`` is ``current``."""
    if isinstance(operand, bytes):
        return operand
    if isinstance(operand, Computed):
        return (yield from operand.evaluate(current, search))
    relative = isinstance(operand, Relative)
    if relative and operand.location is not None:
        return access.find(current, operand.location)
    if operand in search.constants:
        return search.constants[operand]
    found: list[Node] = []
    for match in operand.walk(current if relative else search.root, search):
        if match is None:
            yield
        else:
            found.append(match[1])
    term = found if len(found) > 1 else found[0] if found else None
    if not relative:
        search.constants[operand] = term
    return term


def _remainder(left: float, right: float) -> float:
    """It has the sign of the dividend."""
    if isinstance(left, int) and isinstance(right, int):
        return abs(left) % abs(right) * (-1 if left < 0 else 1)
    return math.fmod(left, right)


_OPERATIONS: Final[dict[bytes, Callable[[float, float], float]]] = {
    b"+": operator.add,
    b"-": operator.sub,
    b"*": operator.mul,
    b"/": operator.truediv,
    b"%": _remainder,
}


class Arithmetic(Computed):
    """Operators of one precedence, applied from left to right."""

    __slots__ = ("_first", "_rest")

    def __init__(self, first: Operand, rest: Sequence[tuple[bytes, Operand]]) -> None:
        self._first = first
        self._rest = rest

    def evaluate(self, current: Node, search: Search) -> Steps[Term]:
        result = yield from evaluate(self._first, current, search)
        for sign, operand in self._rest:
            if search.spend():
                yield
            left, right = as_number(result), as_number((yield from evaluate(operand, current, search)))
            if left is None or right is None or (sign in b"/%" and not right):
                return None
            result = number_term(_OPERATIONS[sign](left, right))
        return result


class Call(Computed):
    """``name(a, b)``, or ``a.name(b)``. An unknown name or a wrong number of arguments gives nothing."""

    __slots__ = ("_arguments", "name")

    def __init__(self, name: bytes, *arguments: Operand) -> None:
        self.name = name
        self._arguments = arguments

    def evaluate(self, current: Node, search: Search) -> Steps[Term]:
        function = FUNCTIONS.get(self.name)
        if function is None or not function.fewest <= len(self._arguments) <= function.most:
            return None
        terms = []
        for argument in self._arguments:
            terms.append((yield from evaluate(argument, current, search)))
            if search.spend():
                yield
        return (yield from function.apply(search, *terms))
