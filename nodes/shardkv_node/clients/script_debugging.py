"""The connection of a client that debugs a script, and the forked child that serves it.

As in Redis, the child has a copy of all data. It keeps only that client's descriptor and a pipe that signals its end,
never touches trio, and exits with ``os._exit``.
"""

import gc
import os
import select
import signal
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from ..disk.durable_files import close
from ..disk.saving_child import close_all_but, exit_code, fork, reset_signals, send_signal
from ..process.logs import exit_process
from ..process.tasks import start_task

if TYPE_CHECKING:
    from shardkv.scripting.debugger import Conversation

    from .connection import Connection

RECEIVE: Final = 65536
#: Sending is abandoned when the client reads nothing for this long.
SEND_PATIENCE_MS: Final = 5000

#: The pids of the children that have not been reaped.
_children: Final[set[int]] = set()


class Line:
    """Blocking access to a client's connection: a ``Conversation``."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    @property
    def descriptor(self) -> int:
        """The socket's descriptor."""
        return self._connection.sock.fileno()

    def send(self, data: bytes) -> None:
        """Send all data, unless the client stops reading or disconnects."""
        rest = memoryview(data)
        while rest:
            try:
                rest = rest[self._connection.send(rest) :]
            except BlockingIOError:
                if not self._wait(select.POLLOUT, SEND_PATIENCE_MS):
                    return
            except OSError:
                return  # disconnected; the next receive() reports it

    def receive(self) -> bytes:
        """Wait for input; empty at its end."""
        while True:
            try:
                return self._connection.receive(RECEIVE)
            except BlockingIOError:
                self._wait(select.POLLIN, None)
            except OSError:
                return b""

    def _wait(self, events: int, milliseconds: int | None) -> bool:
        poll = select.poll()
        poll.register(self.descriptor, events)
        return bool(poll.poll(milliseconds))


def debug_in_a_fork(line: Line, work: Callable[[Conversation], bytes], log: Callable[[str, str], None]) -> None:
    """Fork a child that runs ``work`` and sends its result to the client. Raises OSError."""
    read_end, write_end = os.pipe()
    try:
        pid = fork()
    except OSError:
        close(read_end)
        close(write_end)
        raise
    if pid == 0:
        _be_child(line, work, write_end, log)
    close(write_end)
    _children.add(pid)
    log("notice", f"Redis forked for debugging eval: {pid}")
    start_task(None, "Waiting for a debugger", _wait_for_child, pid, read_end, afterwards=partial(_reap, pid, read_end))


def end_debuggers() -> None:
    """Kill the children of a node that exits without cancelling its tasks."""
    for pid in _children:
        send_signal(pid, signal.SIGKILL)


def _be_child(
    line: Line, work: Callable[[Conversation], bytes], write_end: int, log: Callable[[str, str], None]
) -> None:
    """The child's main function. Does not return."""
    try:
        gc.disable()
        reset_signals()
        close_all_but({line.descriptor, write_end})
        line.send(work(line))
    except BaseException as error:  # whatever it is, this process must not run on as a second node
        log("warning", f"The debugging session has failed: {type(error).__name__}: {error}")
    finally:
        exit_process(0)


async def _wait_for_child(pid: int, read_end: int) -> None:
    try:
        await trio.lowlevel.wait_readable(read_end)
    except trio.Cancelled:  # The node stops.
        _reap(pid, read_end)
        raise


def _reap(pid: int, read_end: int) -> None:
    """Reap the child. If it still runs it is killed, so this does not wait."""
    _children.discard(pid)
    send_signal(pid, signal.SIGKILL)
    close(read_end)
    exit_code(pid)
