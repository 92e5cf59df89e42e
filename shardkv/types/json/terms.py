"""The values of a path's expressions."""

import math
from collections.abc import Iterable

from . import access
from .budget import Budget
from .codec import INT64, dumps, number
from .nodes import ARRAY, CONTAINERS, NUMBERS, STRING, Node, Steps


class Listing(list[Node]):
    """The result of ``keys`` or ``append``. Unlike the matches of a query, it has a length."""

    __slots__ = ()


#: One value, two or more matches of a query, a listing, or *nothing*: the result of whatever cannot be evaluated.
type Term = Node | list[Node] | None


def nodes_of(term: Term) -> list[Node]:
    return term if isinstance(term, list) else [] if term is None else [term]


def single(term: Term, kinds: bytes) -> Node | None:
    """The term, if it is one value of these kinds."""
    return None if term is None or isinstance(term, list) or term[0] not in kinds else term


def as_number(term: Term) -> int | float | None:
    return None if (node := single(term, NUMBERS)) is None else number(node)


def number_term(value: float) -> Term:
    """An integer beyond 64 bits becomes a float, and an infinite float nothing."""
    if isinstance(value, int) and not -INT64 <= value < INT64:
        value = float(value)
    return dumps(value) if math.isfinite(value) else None


def elements_of(term: Term) -> Iterable[Node] | None:
    """The elements of an array or a list; None for other terms."""
    if isinstance(term, list):
        return term
    return access.values(term) if term is not None and term[0] == ARRAY else None


def length_of(term: Term, budget: Budget) -> Steps[int | None]:
    """The number of elements, members or characters."""
    if isinstance(term, list):
        return len(term) if isinstance(term, Listing) else None
    if term is None or term[0] != STRING:
        return access.length(term) if term is not None and term[0] in CONTAINERS else None
    count = 0
    for piece in pieces_of(term):
        count += len(piece)
        if budget.spend(len(piece) // 64):
            yield
    return count


def pieces_of(string: Node) -> Iterable[str]:
    """The text of a string, page by page."""
    return (access.plain(page) for page in access.leaves(string) if isinstance(page, bytes))
