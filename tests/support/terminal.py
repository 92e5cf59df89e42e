"""Runs a program on a pseudo-terminal, with access to its screen, keyboard and window size."""

import fcntl
import os
import pty
import re
import select
import signal
import struct
import subprocess
import sys
import termios
from collections.abc import Sequence
from types import TracebackType
from typing import Any, Final, Self

from .processes import wait_for

PATIENCE: Final = 30.0
#: Make it the controlling terminal, so that Ctrl-C and similar keys send signals.
_CONTROLLED: Final = """import fcntl, os, sys, termios
fcntl.ioctl(0, termios.TIOCSCTTY, 0)
os.execv(sys.argv[1], sys.argv[1:])"""
_STYLES: Final = re.compile(r"\x1b\[[0-9;]*m|\x1b\[[JK]")


class OnTerminal:
    """A Python module run as a program, for the length of a block."""

    def __init__(self, *words: str, columns: int = 80, lines: int = 24) -> None:
        self._ours, self._theirs = pty.openpty()
        self.resize(columns, lines)
        self.before = self.settings()
        command: Sequence[str] = [sys.executable, "-c", _CONTROLLED, sys.executable, "-m", *words]
        self.process = subprocess.Popen(
            command, stdin=self._theirs, stdout=self._theirs, stderr=self._theirs, start_new_session=True
        )
        self._said = b""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()
        os.close(self._ours)
        os.close(self._theirs)

    def settings(self) -> list[Any]:
        """How the terminal treats what is typed."""
        return termios.tcgetattr(self._theirs)

    def resize(self, columns: int, lines: int) -> None:
        """Resize the window and notify the program."""
        fcntl.ioctl(self._ours, termios.TIOCSWINSZ, struct.pack("HHHH", lines, columns, 0, 0))

    def press(self, keys: str) -> None:
        """Type something."""
        os.write(self._ours, keys.encode())

    def signal(self, number: signal.Signals) -> None:
        """Send the program a signal."""
        self.process.send_signal(number)

    @property
    def said(self) -> str:
        """All that it has written."""
        while select.select([self._ours], [], [], 0)[0]:
            self._said += os.read(self._ours, 1 << 16)
        return self._said.decode("utf-8", "replace")

    @property
    def screen(self) -> str:
        """What it has drawn last, as text."""
        drawn = [part for part in self.said.split("\x1b[H") if "\x1b[J" in part]
        return _STYLES.sub("", drawn[-1].partition("\x1b[?")[0]).replace("\r", "") if drawn else ""

    def shows(self, text: str) -> None:
        """Wait until it is on the screen."""
        wait_for(lambda: text in self.screen, PATIENCE, f"{text!r} on the screen")

    def stopped(self) -> bool:
        """Whether the program has been stopped, as by Ctrl-Z."""
        assert self.said  # unread output would block it
        return os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WNOHANG | os.WNOWAIT) is not None

    def ended(self) -> int:
        """Wait for the end of the program; its exit code."""
        wait_for(lambda: (self.said, self.process.poll() is not None)[1], PATIENCE, "the end")
        return self.process.returncode
