"""The functions of JSONPath. For arguments of the wrong type each gives nothing."""

import math
from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple

from . import access
from .budget import Budget
from .building import Builder
from .codec import INT64
from .editing import extended
from .nodes import ARRAY, OBJECT, Node, Steps, size_of
from .terms import Listing, Term, as_number, elements_of, length_of, nodes_of, number_term, pieces_of, single

#: Functions whose result is the outcome of a condition.
TESTS: Final = (b"match", b"search")


class Function(NamedTuple):
    """``apply`` takes a budget, then ``fewest`` to ``most`` terms."""

    apply: Callable[..., Steps[Term]]
    fewest: int = 1
    most: float = 1


def _at_once(function: Callable[..., Term]) -> Callable[..., Steps[Term]]:
    def apply(budget: Budget, *terms: Term) -> Steps[Term]:
        yield from ()
        return function(*terms)

    return apply


def _length(budget: Budget, term: Term) -> Steps[Term]:
    length = yield from length_of(term, budget)
    return None if length is None else b"%d" % length


def _integer_function(operation: Callable[[float], float], term: Term) -> Term:
    """An integer result has to fit 64 bits."""
    if (value := as_number(term)) is None:
        return None
    result = operation(value)
    return number_term(result) if isinstance(result, float) or -INT64 <= result < INT64 else None


def _element(term: Term, index: Term) -> Term:
    if (position := as_number(index)) is None:
        return None
    if isinstance(term, list):
        return term[int(position)] if -len(term) <= int(position) < len(term) else None
    if (array := single(term, b"[")) is None or not -access.length(array) <= int(position) < access.length(array):
        return None
    return access.find(array, (int(position),))


def _deviation(values: list[float]) -> float:
    mean = sum(values) / len(values)
    return math.sqrt(sum((value - mean) * (value - mean) for value in values) / len(values))


def _aggregate(reduce: Callable[[list[float]], float], budget: Budget, term: Term) -> Steps[Term]:
    values = []
    for element in elements_of(term) or ():
        if (value := as_number(element)) is None:
            return None
        values.append(float(value))
        if budget.spend():
            yield
    return number_term(reduce(values)) if values else None


def _concat(budget: Budget, *terms: Term) -> Steps[Term]:
    result: Node = b'""'
    for term in terms:
        if (string := single(term, b'"')) is None:
            return None
        if budget.spend(size_of(string) // 8):
            yield
        result = extended(result, access.length(result), string)
    return result


def _keys(budget: Budget, term: Term) -> Steps[Term]:
    objects = [node for node in nodes_of(term) if node[0] == OBJECT]
    names = Listing()
    for node in objects:
        for name in access.names(node):
            names.append(name)
            if budget.spend():
                yield
    return names if objects or isinstance(term, list) else None


def _append(budget: Budget, receiver: Term, *terms: Term) -> Steps[Term]:
    if None in terms:
        return None
    result = Listing()
    elements = elements_of(receiver)
    for element in nodes_of(receiver) if elements is None else elements:
        result.append(element)
        if budget.spend():
            yield
    for term in terms:
        result += [(yield from array_of(term, budget))] if isinstance(term, list) else nodes_of(term)
    return result


def array_of(nodes: list[Node], budget: Budget) -> Steps[Node]:
    """An array with these elements."""
    builder = Builder(ARRAY)
    for node in nodes:
        builder.add(node)
        if budget.spend():
            yield
    return (yield from builder.result())


def regex_matches(budget: Budget, text: Term, source: Term, *, whole: bool = False) -> Steps[bool]:
    """Whether a regular expression matches in a string, or the ``whole`` of it. An invalid one does not."""
    from .regexes import compile_regex  # its library takes long to import

    if (text := single(text, b'"')) is None or (source := single(source, b'"')) is None:
        return False
    quoted = access.text_of(source)
    regex = compile_regex(b'"^(?:%b)$"' % quoted[1:-1] if whole else quoted)
    return regex is not None and (yield from regex.search(pieces_of(text), budget))


def _match(budget: Budget, text: Term, source: Term, *, whole: bool) -> Steps[Term]:
    return b"true" if (yield from regex_matches(budget, text, source, whole=whole)) else b"false"


FUNCTIONS: Final = {
    b"length": Function(_length),
    b"count": Function(_at_once(lambda term: b"%d" % len(nodes_of(term)))),
    b"value": Function(_at_once(lambda term: nodes[0] if len(nodes := nodes_of(term)) == 1 else None)),
    b"keys": Function(_keys),
    b"match": Function(partial(_match, whole=True), 2, 2),
    b"search": Function(partial(_match, whole=False), 2, 2),
    b"concat": Function(_concat, 1, math.inf),
    b"abs": Function(_at_once(partial(_integer_function, abs))),
    b"ceiling": Function(_at_once(partial(_integer_function, math.ceil))),
    b"floor": Function(_at_once(partial(_integer_function, math.floor))),
    b"first": Function(_at_once(partial(_element, index=b"0"))),
    b"last": Function(_at_once(partial(_element, index=b"-1"))),
    b"index": Function(_at_once(_element), 2, 2),
    b"min": Function(partial(_aggregate, min)),
    b"max": Function(partial(_aggregate, max)),
    b"sum": Function(partial(_aggregate, sum)),
    b"avg": Function(partial(_aggregate, lambda values: sum(values) / len(values))),
    b"stddev": Function(partial(_aggregate, _deviation)),
    b"append": Function(_append, 2, math.inf),
}
