"""Searches with a long filter in slices.

A graph search cannot pause. So it runs with the verdicts that are known and notes the attributes that lack one. These
are evaluated with pauses, and the search runs again, until it needs no more. That last run sees the set as it is then.
"""

from collections.abc import Callable, Generator
from contextlib import suppress
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from .filters import Filter


#: A filter with more terms is evaluated in slices.
AT_ONCE_TERMS: Final = 64
#: The attributes that the first run may note. Later ones may double the number of verdicts.
_FIRST_NOTED: Final = 256
#: Each run evaluates so many more itself, so that a set that keeps changing does not keep it from ending.
_EVALUATED_IN_RUN: Final = 4


class _TooManyUnknown(Exception):
    """Ends a run early."""


def with_pauses[T](wanted: Filter, run: Callable[[Callable[[bytes | None], bool]], T]) -> Generator[None, None, T]:
    """The result of ``run(wanted)``."""
    verdicts: dict[bytes | None, bool] = {}
    unknown: dict[bytes | None, None] = {}
    allowance = 0

    def known(attributes: bytes | None) -> bool:
        nonlocal allowance
        if attributes not in verdicts and allowance:
            allowance -= 1
            verdicts[attributes] = wanted(attributes)
        if attributes in verdicts:
            return verdicts[attributes]
        unknown[attributes] = None
        if len(unknown) > max(_FIRST_NOTED, len(verdicts)):
            raise _TooManyUnknown
        return False

    attempts = 0
    while True:
        attempts += 1
        allowance = _EVALUATED_IN_RUN * attempts
        with suppress(_TooManyUnknown):
            result = run(known)
            if not unknown:
                return result
        for attributes in unknown:
            verdicts[attributes] = wanted(attributes)
            yield
        unknown.clear()
