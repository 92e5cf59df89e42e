"""Output formatting: rich tables on stdout, progress on stderr, and JSON documents."""

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import IO, Any

import click
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, SpinnerColumn, TextColumn, TimeElapsedColumn
from rich.progress import Progress as Bars

from .exits import Failure, Unverified
from .shell_commands import printable

# Without a terminal rich would wrap tables at 80 columns, which is too narrow for a log file.
WIDTH_WITHOUT_TERMINAL = 140


def console(stream: IO[str]) -> Console:
    """A rich console for ``stream`` that prints text as it is, without markup or emoji codes. It obeys NO_COLOR."""
    width = None if stream.isatty() else WIDTH_WITHOUT_TERMINAL
    return Console(file=stream, markup=False, emoji=False, highlight=False, soft_wrap=False, width=width)


def show(*things: Any, err: bool = False) -> None:
    """Prints tables and lines of text. Only the terminal wraps a line, so that a command in it can be copied."""
    target = console(sys.stderr if err else sys.stdout)
    for thing in things:
        if isinstance(thing, str):
            target.print(printable(thing.replace("\r\n", "\n"), keep="\n\t"), soft_wrap=True)
        else:
            target.print(thing)


def emit(document: dict[str, Any]) -> None:
    """Prints the one JSON document of a command on stdout."""
    click.echo(json.dumps(document, indent=2))


def finish(verb: str, result: str, as_json: bool, line: str, **more: Any) -> None:
    """Prints a command's outcome, as a line of text or as its JSON document."""
    if as_json:
        emit({"command": verb, "result": result, **more})
    else:
        show(line)


@contextmanager
def errors_as_json(wanted: bool, **heading: Any) -> Iterator[None]:
    """With --json, prints a Failure or declined prompt as a document of ``heading`` and ``error``, then re-raises
    it."""
    try:
        yield
    except Failure as failure:
        if wanted:
            result = {"result": "unverified"} if isinstance(failure, Unverified) else {}
            emit({**heading, **result, "error": failure.message})
        raise
    except click.Abort:
        if wanted:
            emit({**heading, "error": "not confirmed; nothing was changed"})
        raise


class Progress:
    """The phases of long work on stderr: bars on a terminal, otherwise one line for each phase that is done."""

    def __init__(self, quiet: bool = False) -> None:
        self._quiet = quiet
        self._console = console(sys.stderr)
        self._bars: Bars | None = None
        self._tasks: dict[str, Any] = {}
        self._told: set[str] = set()

    def __enter__(self) -> Progress:
        if self._console.is_terminal and not self._quiet:
            self._bars = Bars(
                SpinnerColumn(),
                TextColumn("{task.description}", markup=False),
                BarColumn(),
                MofNCompleteColumn(),
                TimeElapsedColumn(),
                console=self._console,
            )
            self._bars.start()
        return self

    def __exit__(self, *exc: object) -> None:
        if self._bars is not None:
            self._bars.stop()

    def update(self, phase: str, done: int, total: int) -> None:
        """Reports the progress of ``phase``."""
        if self._bars is not None:
            if phase not in self._tasks:
                self._tasks[phase] = self._bars.add_task(phase, total=total)
            self._bars.update(self._tasks[phase], completed=done, total=total)
        elif done == total and phase not in self._told and not self._quiet:
            self._told.add(phase)
            self._console.print(f"{phase}: {done}/{total}")


def show_bytes(count: float) -> str:
    """``1.5M``."""
    for unit in ("B", "K", "M", "G"):
        if count < 1024 or unit == "G":
            return f"{count:.0f}{unit}" if unit == "B" else f"{count:.1f}{unit}"
        count /= 1024
    raise AssertionError(count)


def show_count(count: float) -> str:
    """``950``, ``12.3k``, ``4.5M``."""
    for unit in ("", "k", "M", "G"):
        if count < 999.5 or unit == "G":
            return f"{count:.0f}" if not unit else f"{count:.1f}{unit}"
        count /= 1000
    raise AssertionError(count)


def show_microseconds(count: float) -> str:
    """``13us``, ``2.4ms``, ``1.5s``."""
    if count < 1000:
        return f"{count:.0f}us"
    return f"{count / 1000:.1f}ms" if count < 1e6 else f"{count / 1e6:.1f}s"


def print_lines(as_json: bool, *lines: str) -> None:
    """Print lines of text, on stderr if stdout is reserved for JSON."""
    show(*lines, err=as_json)
