"""Full-screen terminal mode with unbuffered keys. The terminal is always restored on exit."""

import os
import signal
import sys
import termios
import tty
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack
from typing import Any, Final, Self

import trio

#: Switch to the alternate screen and hide the cursor; and back.
_ENTER: Final = "\x1b[?1049h\x1b[?25l"
_LEAVE: Final = "\x1b[?25h\x1b[?1049l"
_HOME, _REST_OF_LINE, _REST = "\x1b[H", "\x1b[K", "\x1b[J"

_ENDS: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
QUIT: Final = "q"
RESIZED: Final = ""


class Terminal:
    """Standard output as a screen, standard input (if it is a terminal) as keys."""

    def __init__(self) -> None:
        self._keys = sys.stdin.fileno() if sys.stdin.isatty() else None
        self._before: list[Any] | None = None
        self._listening = ExitStack()
        self._received: AsyncIterator[int]

    def __enter__(self) -> Self:
        # Catch signals first, so that none can exit without restoring the terminal.
        self._received = self._listening.enter_context(
            trio.open_signal_receiver(*_ENDS, signal.SIGWINCH, signal.SIGTSTP)
        )
        self._take()
        return self

    def __exit__(self, *error: object) -> None:
        self._restore()
        self._listening.close()

    def _take(self) -> None:
        if self._keys is not None:
            self._before = termios.tcgetattr(self._keys)
            tty.setcbreak(self._keys)
            mode = termios.tcgetattr(self._keys)
            mode[3] |= termios.NOFLSH  # otherwise Ctrl-C flushes pending input and the read blocks
            termios.tcsetattr(self._keys, termios.TCSANOW, mode)
        self._write(_ENTER)

    def _restore(self) -> None:
        try:
            self._write(_LEAVE)
        except OSError:
            pass  # the terminal is gone
        if self._keys is not None and self._before is not None:
            try:
                termios.tcsetattr(self._keys, termios.TCSADRAIN, self._before)
            except termios.error:
                pass

    @property
    def size(self) -> tuple[int, int]:
        """Columns and lines."""
        try:
            size = os.get_terminal_size(sys.stdout.fileno())
        except OSError:
            return 80, 24
        return max(20, size.columns), max(5, size.lines)

    def draw(self, lines: Sequence[str]) -> None:
        """Show these lines, and nothing else."""
        # Clear before writing: after a full line the cursor stays on its last character.
        *others, last = lines
        self._write(_HOME + "".join(f"{_REST_OF_LINE}{line}\r\n" for line in others) + _REST + last)

    def _write(self, text: str) -> None:
        sys.stdout.write(text)
        sys.stdout.flush()

    async def pressed(self) -> AsyncIterator[str]:
        """The keys, as they are pressed. It ends with the terminal."""
        while self._keys is not None:
            await trio.lowlevel.wait_readable(self._keys)
            try:
                data = os.read(self._keys, 64)
            except OSError:
                data = b""
            if not data:
                yield QUIT
                return
            if not data.startswith(b"\x1b"):  # arrow keys and other escape sequences are ignored
                for letter in data.decode("utf-8", "replace"):
                    yield letter

    async def signals(self) -> AsyncIterator[str]:
        """Signals as events: QUIT (also for Ctrl-C) or RESIZED. On Ctrl-Z the terminal is restored until the process
        resumes."""
        async for number in self._received:
            if number == signal.SIGTSTP:
                self._restore()
                os.kill(os.getpid(), signal.SIGSTOP)
                self._take()
            yield QUIT if number in _ENDS else RESIZED
