"""A ``shardkv-node`` whose system calls fail on a test's request.

Run it as ``failing_node.py FOLDER ARG...`` with the arguments of ``shardkv-node``. Each call that the node's code makes
for files, child processes, pipes, threads and sockets has a *site*: its name and call location. Failures to inject are
read from ``FOLDER/plan`` at each call, and calls are logged to ``FOLDER/calls``. Children follow the same plan.
"""

import builtins
import errno
import io
import json
import mmap
import os
import socket
import stat
import sys
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

from shardkv_cli.node import main
from shardkv_node.disk import sync_thread
from shardkv_node.process.resolver import is_address

PLAN_BYTES: Final = 4096
#: Library frames between the node's code and a call, which are skipped.
PASSED_THROUGH: Final = ("pathlib", "socket", "contextlib", "trio._socket", "trio._highlevel", "trio._threads")
DEPTH: Final = 4  # functions of the node that make a site
SHORT: Final = -1
"""A pseudo errno for a short write: half is written, without an error."""

_FILES: Final = (
    "open", "write", "pwrite", "read", "pread", "fsync", "replace", "unlink", "mkdir", "ftruncate", "fstat", "stat",
    "close", "dup", "pipe", "pipe2", "fork", "waitpid", "kill", "chdir", "chmod",
)  # fmt: skip
_SOCKETS: Final = (
    "_accept", "connect", "bind", "listen", "send", "recv", "setsockopt", "getsockname", "getpeername", "dup",
)  # fmt: skip


def site_of(name: str) -> str | None:
    """The call site in the node; None if other code made the call."""
    frame = sys._getframe(2)
    found: list[str] = []
    while frame is not None and len(found) < DEPTH:
        module = frame.f_globals.get("__name__", "")
        if module.startswith("shardkv_node."):
            place = f"{module.removeprefix('shardkv_node.')}.{frame.f_code.co_qualname}"
            found.append(place if found else f"{place}:{frame.f_lineno}")
        elif not found and not module.startswith(PASSED_THROUGH) and module != __name__:
            return None
        frame = frame.f_back  # type: ignore[assignment]  # None at the end
    return f"{name} in {' < '.join(found)}" if found else None


class Surroundings:
    """Intercepts the node's system calls."""

    def __init__(self, folder: Path) -> None:
        with (folder / "plan").open("rb") as file:
            self._plan = mmap.mmap(file.fileno(), PLAN_BYTES, access=mmap.ACCESS_READ)
        self._calls = str(folder / "calls")
        self._raw = b""
        self._event_loop = os.getpid(), threading.get_ident()
        self._order: dict[str, Any] = {}
        self._open, self._write, self._close = os.open, os.write, os.close

    def _ordered(self) -> dict[str, Any]:
        raw = self._plan[:]
        if raw != self._raw:
            try:
                self._order = json.loads(raw.rstrip(b"\0") or b"{}")
            except ValueError:
                return {}  # it is being written just now
            self._raw = raw
        return self._order

    def refuses(self, name: str, *, changes: bool = False) -> int:
        """The errno to inject, 0 if none. ``changes``: it would change what is on disk."""
        order = self._ordered()
        if not order:
            return 0
        site = site_of(name)
        if site is None:
            return 0
        if " in process.logs.Log._write:" in site and order.get("record") != "event loop":
            return 0  # The log never fails, because the tests read from it what else has failed.
        if name in ("read", "pipe.write") and " in disk.sync_thread." in site:
            return 0  # These pipes stay within the process, and hold one message at most.
        if order.get("record"):
            if order["record"] != "event loop" or (os.getpid(), threading.get_ident()) == self._event_loop:
                self._note(site)
            return 0
        if site != order.get("site") and name not in order.get("calls", ()) and not (changes and order.get("changes")):
            return 0
        if order.get("once"):
            self._order = {}
        self._note(f"! {site}")
        return int(order["errno"])

    def _note(self, line: str) -> None:
        # A child closes unknown descriptors, so reopen the file each time.
        descriptor = self._open(self._calls, os.O_WRONLY | os.O_APPEND)
        self._write(descriptor, f"{line}\n".encode())
        self._close(descriptor)

    def install(self) -> None:
        """Patch the functions that the node calls."""
        for name in _FILES:
            setattr(os, name, self._guarded(name, getattr(os, name)))
        for name in _SOCKETS:
            setattr(socket.socket, name, self._guarded(f"socket.{name.lstrip('_')}", getattr(socket.socket, name)))
        sys.addaudithook(self._note_hidden_lookup)
        socket.getaddrinfo = self._guarded("getaddrinfo", socket.getaddrinfo)
        sync_thread.is_compiled = lambda *_: False  # The compiled thread would call the system past these patches.
        self._guard_files()
        self._guard_new_sockets()
        self._guard_threads()

    def _note_hidden_lookup(self, event: str, words: tuple[Any, ...]) -> None:
        """Python has just looked up the name that a socket was given in place of an address."""
        if event in ("socket.connect", "socket.bind") and isinstance(words[1], tuple) and not is_address(words[1][0]):
            self.refuses("getaddrinfo")

    def _guarded(self, name: str, call: Callable[..., Any]) -> Callable[..., Any]:
        changing = name in ("write", "pwrite", "fsync", "replace", "unlink", "mkdir", "ftruncate", "chmod")

        def guarded(*words: Any, **more: Any) -> Any:
            called, changes = name, changing
            if name == "write" and not _is_file(words[0]):
                called, changes = "pipe.write", False
            elif name == "getaddrinfo" and (is_address(str(words[0])) or _is_numeric_only(words)):
                return call(*words, **more)  # This only parses an address, and asks no name server.
            elif name == "open":
                changes = bool(words[1] & (os.O_WRONLY | os.O_RDWR))
            error = self.refuses(called, changes=changes)
            if error == SHORT:
                at = int(not isinstance(words[0], socket.socket) or name == "socket.send")
                data = memoryview(words[at])
                return call(*words[:at], data[: max(1, len(data) // 2)], *words[at + 1 :], **more)
            if error:
                if name == "close":
                    call(*words)  # the descriptor is closed even on an error
                raise OSError(error, os.strerror(error))
            return call(*words, **more)

        return guarded

    def _guard_files(self) -> None:
        """Files that Python reads and writes by itself."""
        surroundings, plain_open = self, io.open

        class Raw(io.FileIO):
            def readinto(self, buffer: Any) -> int:
                surroundings.check("file.read")
                return super().readinto(buffer) or 0

            def readall(self) -> bytes:
                surroundings.check("file.read")
                return super().readall() or b""

            def write(self, data: Any) -> int:
                surroundings.check("file.write", changes=True)
                return super().write(data) or 0

        def guarded(file: Any, mode: str = "r", buffering: int = -1, *words: Any, **more: Any) -> Any:
            changes = not mode.startswith("r") or "+" in mode
            if isinstance(file, int) or "+" in mode or buffering != -1:
                return plain_open(file, mode, buffering, *words, **more)
            self.check("open", changes=changes)
            raw = Raw(file, mode.replace("b", "").replace("t", ""))
            buffered = io.BufferedWriter(raw) if changes else io.BufferedReader(raw)
            return buffered if "b" in mode else io.TextIOWrapper(buffered, *words, **more)

        io.open = builtins.open = guarded

    def _guard_new_sockets(self) -> None:
        begin = socket.socket.__init__

        def guarded(sock: socket.socket, *words: Any, **more: Any) -> None:
            if more.get("fileno") is None and len(words) < 4:
                self.check("socket")
            begin(sock, *words, **more)

        socket.socket.__init__ = guarded  # type: ignore[method-assign, assignment]  # as it is meant

    def _guard_threads(self) -> None:
        start = threading.Thread.start

        def guarded(thread: threading.Thread) -> None:
            if self.refuses("thread"):
                raise RuntimeError("can't start new thread")
            start(thread)

        threading.Thread.start = guarded  # type: ignore[method-assign, assignment]  # as it is meant

    def check(self, name: str, *, changes: bool = False) -> None:
        """Raise OSError if the call is to fail."""
        if error := self.refuses(name, changes=changes):
            error = errno.EIO if error == SHORT else error
            raise OSError(error, os.strerror(error))


def _is_numeric_only(words: Sequence[Any]) -> bool:
    return len(words) > 5 and bool(words[5] & socket.AI_NUMERICHOST)


def _is_file(descriptor: int, status: Callable[[int], os.stat_result] = os.fstat) -> bool:
    return stat.S_ISREG(status(descriptor).st_mode)


def run(words: Sequence[str]) -> None:
    """Install the patches and run the node."""
    Surroundings(Path(words[0])).install()
    main(words[1:])


if __name__ == "__main__":
    run(sys.argv[1:])
