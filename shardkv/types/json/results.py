"""The ways in which a write combines the results for its matches into one reply."""

from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Final

from ...module import Context
from ...resp.replies import Reply
from .arguments import no_path
from .building import Builder
from .nodes import ARRAY, Steps
from .paths import Path
from .replies import Elements, as_text

#: The result for a match of a type that the command does not apply to.
SKIPPED: Final = object()


class Results(ABC):
    """Collects the results of one write."""

    @abstractmethod
    def note(self, result: Reply) -> None:
        """Notes the result for a match."""

    @abstractmethod
    def reply(self) -> Steps[Reply]:
        """The reply of the command."""


class Each(Results):
    """An array."""

    def __init__(self, resp3: bool) -> None:
        self._elements = Elements(resp3)

    def note(self, result: Reply) -> None:
        self._elements.add(None if result is SKIPPED else result)

    def reply(self) -> Steps[Reply]:
        return self._elements.result()


class Last(Results):
    """The last result, or an error that names the path and what it should have led to."""

    def __init__(self, shown: str, alternative: str) -> None:
        self._missing = shown, alternative
        self._last: Reply = SKIPPED

    def note(self, result: Reply) -> None:
        if result is not SKIPPED:
            self._last = result

    def reply(self) -> Steps[Reply]:
        yield from ()
        if self._last is SKIPPED:
            raise no_path(*self._missing)
        return self._last


class JsonArray(Results):
    """The text of a JSON array."""

    def __init__(self) -> None:
        self._builder = Builder(ARRAY)

    def note(self, result: Reply) -> None:
        self._builder.add(b"null" if result is SKIPPED else result)

    def reply(self) -> Steps[Reply]:
        return (yield from as_text((yield from self._builder.result())))


class Count(Results):
    """The number of results that are true."""

    _count = 0

    def note(self, result: Reply) -> None:
        self._count += result is True

    def reply(self) -> Steps[Reply]:
        yield from ()
        return self._count


def usual(ctx: Context, path: Path, alternative: str, shown: str = "") -> Callable[[], Results]:
    """An array for a JSONPath, the last result for a legacy path."""
    return lambda: Last(shown or path.text, alternative) if path.legacy else Each(ctx.resp3)
