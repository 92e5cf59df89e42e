"""Filter expressions: ``[?(@.price < 10 && @.name =~ "^a")]``."""

from __future__ import annotations

import operator
from collections.abc import Callable
from typing import Any, Final, TypeAlias

from . import access, programs
from .codec import number
from .nodes import BOOLEANS, CONTAINERS, NUMBERS, STRING, Location, Node, Steps
from .programs import Instruction
from .selectors import Matches, Query, Search, Selector

_COMPARE: Final[dict[bytes, Callable[[Any, Any], bool]]] = {
    b"<": operator.lt,
    b"<=": operator.le,
    b">": operator.gt,
    b">=": operator.ge,
    b"==": operator.eq,
    b"!=": operator.ne,
}


class Relative(Query):
    """A query that starts at ``@``; the others start at ``$``."""

    __slots__ = ()


#: A query, or the text of a literal.
Operand: TypeAlias = Query | bytes


def _evaluate(operand: Query, current: Node, search: Search) -> Steps[Node | None]:
    """The match of a query, if it has exactly one."""
    if operand in search.constants:
        return search.constants[operand]
    relative = isinstance(operand, Relative)
    found = None
    for match in operand.walk(current if relative else search.root, search):
        if match is None:
            yield
        elif found is None:
            found = match[1]
        else:
            found = None
            break
    if not relative:
        search.constants[operand] = found
    return found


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


def _regex_matches(text: Node, source: Node, search: Search) -> Steps[bool]:
    from .regexes import compile_regex  # its library takes long to import

    if text[0] != STRING or source[0] != STRING:
        return False
    regex = compile_regex(access.text_of(source))
    pieces = (access.plain(page) for page in access.leaves(text) if isinstance(page, bytes))
    return regex is not None and (yield from regex.search(pieces, search))


class Comparison:
    """Two operands and an operator, or one operand that has to exist."""

    __slots__ = ("_operands", "_operator")

    def __init__(self, sign: bytes, *operands: Operand) -> None:
        self._operator = sign
        self._operands = operands

    def instruction(self) -> Instruction | None:
        """See Selector."""
        operands = [each.location if isinstance(each, Relative) else each for each in self._operands]
        if self._operator == b"=~" or not all(isinstance(each, bytes | tuple) for each in operands):
            return None
        if not self._operator:
            return programs.EXISTS, *operands
        return programs.COMPARE, programs.OUTCOMES[self._operator], *operands

    def holds(self, current: Node, search: Search) -> Steps[bool]:
        """Whether it is true where ``@`` is this value."""
        sign = self._operator
        values: list[Node] = []
        for operand in self._operands:
            value: Node | None
            if isinstance(operand, bytes):
                value = operand
            elif isinstance(operand, Relative) and operand.location is not None:
                value = access.find(current, operand.location)
            else:
                value = yield from _evaluate(operand, current, search)
            if value is None:
                return sign == b"!="
            values.append(value)
        if not sign:
            return True
        left, right = values
        if sign == b"=~":
            return (yield from _regex_matches(left, right, search))
        if pair := comparable(left, right):
            return _COMPARE[sign](*pair)
        return sign in (b"==", b"!=") and (yield from access.equal(left, right, strict=False)) == (sign == b"==")


class Filter(Selector):
    """Alternatives (``||``) of conditions that must all hold (``&&``)."""

    __slots__ = ("_alternatives",)

    def __init__(self, alternatives: list[list[Comparison | Filter]]) -> None:
        self._alternatives = alternatives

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
