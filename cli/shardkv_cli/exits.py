"""Exit codes, one-line error messages, and the entry point for async commands.

0: success. 1: refused, failed, or problems found. 2: usage error (from click). 3: could not be verified.
"""

from collections.abc import Awaitable, Callable

import click
import trio

from .shell_commands import printable

OK = 0
PROBLEM = 1
UNVERIFIED = 3


class Failure(click.ClickException):
    """An error for the user; click prints ``Error: <message>`` on stderr and exits 1, without a traceback."""

    exit_code = PROBLEM

    def format_message(self) -> str:
        return printable(self.message, keep="\n\t")

    @property
    def after_changes(self) -> str:
        """The message, for a command whose earlier steps have changed something."""
        return self.message


class Unchanged(Failure):
    """A refusal before the first change. A short ``hint`` or a longer ``advice`` gives the way out."""

    def __init__(self, reason: str, advice: str = "", *, hint: str = "") -> None:
        end = f". {advice}" if advice else ""
        super().__init__(f"{reason} (nothing was changed{f'; {hint}' if hint else ''}){end}")
        self._after_changes = f"{reason}{f'; {hint}' if hint else ''}{end}"

    @property
    def after_changes(self) -> str:
        return self._after_changes


class Resumable(Failure):
    """A command has stopped after some changes, and the message says how to finish them."""


class Unverified(Failure):
    """Nothing is known to be wrong, but the result could not be verified. That calls for no repair or repetition."""

    exit_code = UNVERIFIED


def run[T](main: Callable[[], Awaitable[T]]) -> T:
    """Runs ``main`` under trio and gives its result.

    A ``Failure`` or Ctrl-C is unwrapped from exception groups, so the user sees one line. Of several failures only the
    first is reported, since they usually share a cause.
    """
    try:
        return trio.run(main)
    except BaseExceptionGroup as group:
        for kind in (KeyboardInterrupt, Failure):
            found = first_of(group, kind)
            if found is not None:
                raise found from None
        raise


def first_of(group: BaseExceptionGroup[BaseException], kind: type[BaseException]) -> BaseException | None:
    """The first leaf of ``group`` that is a ``kind``, if every leaf is a failure or Ctrl-C."""
    _, strange = group.split((KeyboardInterrupt, Failure))
    matched = group.subgroup(kind)
    if strange is not None or matched is None:
        return None
    found: BaseException = matched
    while isinstance(found, BaseExceptionGroup):
        found = found.exceptions[0]
    return found
