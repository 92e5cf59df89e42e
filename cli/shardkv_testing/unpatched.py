"""Threads, locks, descriptors and the process ID, whatever a test suite has patched and whenever it did so.

gevent, pyfakefs and mocks change the standard modules, before or after this package is imported. The engine's own
threads therefore use private copies of the built-in modules, and the socket class of C, which those tools leave alone.
"""

import _socket
import socket
import sys
from collections.abc import Callable
from importlib import import_module
from importlib.machinery import BuiltinImporter
from importlib.util import module_from_spec
from typing import TYPE_CHECKING, Any, Final


def built_in(name: str) -> Any:
    """A new copy of a standard module that is written in C."""
    spec = BuiltinImporter.find_spec(name) or import_module(name).__spec__
    assert spec is not None
    assert spec.loader is not None
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


if TYPE_CHECKING:
    import _thread as threads
    import time
else:
    threads, time = built_in("_thread"), built_in("time")

Socket = _socket.socket
new_lock: Final = threads.allocate_lock
new_reentrant_lock: Final[Callable[[], Any]] = vars(threads)["RLock"]
thread_id: Final = threads.get_ident
sleep: Final = time.sleep
system_calls: Final = built_in("nt" if sys.platform == "win32" else "posix")
getpid: Final[Callable[[], int]] = system_calls.getpid
#: The wait for an ended thread to leave the system is limited, because a later thread may have got its ID.
_EXIT_POLLS: Final = 10_000


def start_thread(work: Callable[..., object], *arguments: object) -> Callable[[], object]:
    """Start a thread that does not keep the process alive. Returns a function that waits for its end."""
    running = new_lock()
    running.acquire()
    task = ""

    def run() -> None:
        nonlocal task
        try:
            task = f"/proc/self/task/{threads.get_native_id()}"
            work(*arguments)
        finally:
            running.release()

    def join() -> None:
        running.acquire()
        for _ in range(_EXIT_POLLS):  # Linux still counts the thread for a moment, and so does the warning of a fork.
            if not system_calls.access(task, 0):
                break
            sleep(0.0001)

    threads.start_new_thread(run, ())
    return join


def blocking(sock: socket.socket) -> Socket:
    """Take over the descriptor of a socket, for use in such a thread."""
    plain = Socket(sock.family, sock.type, sock.proto, sock.detach())
    plain.setblocking(True)
    return plain


def accept(listener: Socket) -> Socket:
    """Wait for the next TCP connection."""
    descriptor, _ = listener._accept()  # type: ignore[attr-defined]  # the stubs omit it
    peer = Socket(listener.family, listener.type, listener.proto, descriptor)
    peer.setblocking(True)
    return peer
