"""The progress display of a live import: bars while it copies and compares, then a status line."""

import sys
from types import TracebackType

from rich.status import Status

from ..render import Progress, console, show, show_bytes
from .following import ImportProgress


class Display:
    """On stderr. ``total``: how many keys the source had in the beginning."""

    def __init__(self, total: int, *, quiet: bool) -> None:
        self._total = total
        self._quiet = quiet
        self._progress: Progress | None = Progress(quiet=quiet)
        self._status: Status | None = None

    def __enter__(self) -> Display:
        assert self._progress is not None
        self._progress.__enter__()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._end_bars()
        if self._status is not None:
            self._status.stop()

    def update(self, seen: ImportProgress) -> None:
        """Show the current progress."""
        if self._status is not None:
            self._status.update(lag_line(seen))
        if self._progress is None:
            return
        if seen.copying and seen.size and seen.received < seen.size:
            self._progress.update("MB received", seen.received >> 20, (seen.size >> 20) + 1)
        elif seen.copied:
            # Keys are added and deleted meanwhile, so only the final count is exact.
            expected = max(self._total, seen.copied + 1) if seen.copying else seen.copied
            self._progress.update("Keys copied", seen.copied, expected)
        if not seen.copying:
            expected = seen.compared if seen.whole else max(self._total, seen.compared + 1)
            self._progress.update("Keys compared", seen.compared, expected)

    def in_step(self, lines: list[str], *, follows: bool) -> None:
        """Show that the target has caught up. ``follows``: the import continues."""
        self._end_bars()
        if self._quiet:
            return
        show(*lines, err=True)
        err = console(sys.stderr)
        if follows and err.is_terminal:
            self._status = err.status("in step")
            self._status.start()

    def _end_bars(self) -> None:
        if self._progress is not None:
            self._progress.__exit__(None, None, None)
            self._progress = None


def lag_line(seen: ImportProgress) -> str:
    """The target's current lag, as text."""
    if not seen.in_step:
        return f"behind by {show_bytes(seen.lag)}" + (f", {seen.in_doubt} key(s) to reread" if seen.in_doubt else "")
    return f"in sync: {show_bytes(seen.lag)} in flight (Ctrl-C stops)"
