"""Filter expressions: ``[?(@.price < 10 && @.name =~ "^a")]``."""

import operator
from collections.abc import Callable
from typing import Any, Final

from . import access, programs
from .codec import number
from .expressions import Call, Operand, Relative, evaluate
from .functions import TESTS, array_of, regex_matches
from .nodes import BOOLEANS, CONTAINERS, NUMBERS, STRING, Location, Node, Steps
from .programs import Instruction
from .selectors import Matches, Search, Selector
from .terms import Listing, Term, as_number, elements_of, length_of, nodes_of

_COMPARE: Final[dict[bytes, Callable[[Any, Any], bool]]] = {
    b"<": operator.lt,
    b"<=": operator.le,
    b">": operator.gt,
    b">=": operator.ge,
    b"==": operator.eq,
}
#: Operators that hold where another does not.
_OPPOSITES: Final = {b"!=": b"==", b"nin": b"in", b"noneof": b"anyof"}
#: Operators whose right operand is an array or a list as a whole.
_OF_SETS: Final = (b"in", b"anyof", b"subsetof")


def comparable(left: Node, right: Node) -> tuple[Any, Any] | None:
    """Two scalars of one type as values that Python orders as Redis does."""
    first, second = left[0], right[0]
    if first in NUMBERS and second in NUMBERS:
        a, b = number(left), number(right)
        return (a, b) if type(a) is type(b) else (float(a), float(b))
    if first == second == STRING:
        return access.plain(left), access.plain(right)
    if (first in BOOLEANS and second in BOOLEANS) or left == b"null" == right:
        return first, second
    return None


def _compare(sign: bytes, left: Node, right: Node) -> Steps[bool]:
    if pair := comparable(left, right):
        return _COMPARE[sign](*pair)
    return sign == b"==" and (yield from access.equal(left, right, strict=False))


def _contains(term: Term, sought: Node, search: Search) -> Steps[bool]:
    for element in elements_of(term) or ():
        if search.spend():
            yield
        if (yield from _compare(b"==", sought, element)):
            return True
    return False


def _relates_to_set(sign: bytes, left: Node, right: Term, search: Search) -> Steps[bool]:
    if sign == b"in":
        return (yield from _contains(right, left, search))
    elements, needs_all = elements_of(left), sign == b"subsetof"
    for element in elements or ():
        if (yield from _contains(right, element, search)) != needs_all:
            return not needs_all
    return needs_all and elements is not None


def _relates(sign: bytes, left: Node, right: Node, search: Search) -> Steps[bool]:
    if sign in _COMPARE:
        return (yield from _compare(sign, left, right))
    if sign == b"=~":
        return (yield from regex_matches(search, left, right))
    if (length := (yield from length_of(left, search))) is None:
        return False
    if sign == b"empty":
        return right == (b"false" if length else b"true")
    return (size := as_number(right)) is not None and int(size) == length


def _simple(operand: Operand) -> bytes | Location | None:
    """The operand for the compiled matcher, if that supports it."""
    return operand if isinstance(operand, bytes) else operand.location if isinstance(operand, Relative) else None


class Comparison:
    """Two operands and an operator. If an operand has several matches, it is enough that one satisfies it."""

    __slots__ = ("_left", "_right", "_sign")

    def __init__(self, sign: bytes, left: Operand, right: Operand) -> None:
        self._sign, self._left, self._right = sign, left, right

    def instruction(self) -> Instruction | None:
        """See Selector."""
        operands = _simple(self._left), _simple(self._right)
        if self._sign not in programs.OUTCOMES or None in operands:
            return None
        return programs.COMPARE, programs.OUTCOMES[self._sign], *operands

    def holds(self, current: Node, search: Search) -> Steps[bool]:
        """Whether it is true where ``@`` is this value."""
        sign, opposite = _OPPOSITES.get(self._sign, self._sign), self._sign in _OPPOSITES
        term = yield from evaluate(self._left, current, search)
        is_array = isinstance(term, Listing) and sign not in _COMPARE and sign not in (b"in", b"=~")
        lefts = [(yield from array_of(nodes_of(term), search))] if is_array else nodes_of(term)
        right = (yield from evaluate(self._right, current, search)) if lefts else None
        for left in lefts:
            if sign in _OF_SETS and (yield from _relates_to_set(sign, left, right, search)):
                return not opposite
            for other in () if sign in _OF_SETS else nodes_of(right):
                if (yield from _relates(sign, left, other, search)):
                    return not opposite
                if search.spend():
                    yield
        return opposite


class Test:
    """One operand, which has to exist; or a call of ``match`` or ``search``."""

    __slots__ = ("operand",)

    def __init__(self, operand: Operand) -> None:
        self.operand = operand

    def instruction(self) -> Instruction | None:
        """See Selector."""
        operand = _simple(self.operand)
        return None if operand in (None, b"false") else (programs.EXISTS, operand)

    def holds(self, current: Node, search: Search) -> Steps[bool]:
        """Whether it is true where ``@`` is this value."""
        operand = self.operand
        term = yield from evaluate(operand, current, search)
        is_boolean = isinstance(operand, bytes) or (isinstance(operand, Call) and operand.name in TESTS)
        return bool(term) and not (is_boolean and term == b"false")


class Negation:
    """``!``."""

    __slots__ = ("_condition",)

    def __init__(self, condition: Condition) -> None:
        self._condition = condition

    def instruction(self) -> Instruction | None:
        return None

    def holds(self, current: Node, search: Search) -> Steps[bool]:
        return not (yield from self._condition.holds(current, search))


class Filter(Selector):
    """Alternatives (``||``) of conditions that must all hold (``&&``)."""

    __slots__ = ("_alternatives",)

    def __init__(self, alternatives: list[list[Condition]]) -> None:
        self._alternatives = alternatives

    @property
    def operand(self) -> Operand | None:
        """Its content, if that is just an operand in parentheses."""
        [only, *others] = [condition for conditions in self._alternatives for condition in conditions]
        return only.operand if isinstance(only, Test | Filter) and not others else None

    def instruction(self) -> Instruction | None:
        alternatives = programs.all_of(
            [programs.all_of([each.instruction() for each in conditions]) for conditions in self._alternatives]
        )
        return alternatives and (programs.FILTER, alternatives)

    def holds(self, current: Node, search: Search) -> Steps[bool]:
        """Whether it is true where ``@`` is this value."""
        for conditions in self._alternatives:
            for condition in conditions:
                if search.spend():
                    yield
                if not (yield from condition.holds(current, search)):
                    break
            else:
                return True
        return False

    def select(self, location: Location, node: Node, search: Search) -> Matches:
        # As in Redis, a filter tests the members of a container, and a scalar itself.
        if node[0] not in CONTAINERS and (yield from self.holds(node, search)):
            yield location, node
        for key, child in access.children(node):
            if (yield from self.holds(child, search)):
                yield (*location, key), child


type Condition = Comparison | Test | Negation | Filter
