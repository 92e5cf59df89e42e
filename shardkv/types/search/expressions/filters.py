"""The FILTER of FT.CREATE: which keys enter an index."""

from collections.abc import Callable
from functools import lru_cache

from ....errors import ReplyError
from .parser import parse_expression
from .values import Value


@lru_cache(maxsize=1)  # FT.CREATE checks a filter, and then its index uses it
def compile_filter(text: bytes) -> Callable[[Callable[[bytes], Value]], bool]:
    """A predicate over a function that looks up a document's properties. Raises ReplyError for a bad expression.

    As in Redis, a document for which the expression cannot be evaluated (a field is missing) is indexed.
    """
    expression = parse_expression(text)

    def accepts(look_up: Callable[[bytes], Value]) -> bool:
        expression.meter.spent = 0
        try:
            return bool(expression.evaluate([look_up(name) for name in expression.properties]))
        except ReplyError:
            return True

    return accepts
