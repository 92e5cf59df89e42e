"""A process that has everything imported, and forks nodes: each starts in a few hundredths of a second.

``Spawner`` starts one and asks it for nodes over a socket: one JSON object per line,
``{"words": [...], "output": FILE}``, answered by ``{"pid": 12}`` or ``{"error": "..."}``; ``{"signal": 9, "pid": 12}``
is passed on to a node that runs and answered by ``{"signalled": 12}``; ``{"ended": 12, "code": 0}`` comes when a node
has ended. The process and all its nodes exit when its parent does, even if that is killed.
"""

import gc
import importlib
import json
import os
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from importlib import import_module
from threading import RLock
from time import monotonic
from typing import Any, Final, NoReturn

from . import platforms


class SpawnFault(Exception):
    """No node could be started; ``str()`` is the reason."""


def _readable(descriptors: list[int], timeout: float | None) -> list[int]:
    """Wait until some descriptors can be read. ``select`` would fail in a process with over 1,024 open files."""
    poll = select.poll()
    for descriptor in descriptors:
        poll.register(descriptor, select.POLLIN)
    return [descriptor for descriptor, _ in poll.poll(None if timeout is None else max(0.0, timeout) * 1000)]


class Spawner:
    """The client side. Thread-safe."""

    def __init__(self, program: str = "shardkv_cli.node") -> None:
        """Returns at once; the first node waits until the process is ready. ``program``: the module whose ``start``
        gets a fork's arguments and returns its exit code."""
        ours, theirs = socket.socketpair()
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-m", "shardkv_cli.spawner", str(theirs.fileno()), program],
                pass_fds=[theirs.fileno()],
                stdin=subprocess.DEVNULL,
                env=os.environ | {"PYTHONPATH": os.pathsep.join(path for path in sys.path if path)},
                start_new_session=True,  # Ctrl-C must reach the parent, not the nodes
            )
        self._socket = ours
        self._lines = b""
        self._lock = RLock()
        self._codes: dict[int, int] = {}

    def spawn(self, words: list[str], output: str, path: list[str] | None = None) -> int:
        """Start ``shardkv-node`` with these arguments and an output file, and return its pid. ``path`` becomes its
        ``sys.path``, where it looks for modules. Raises SpawnFault."""
        with self._lock:
            try:
                self._socket.sendall(_line(words=words, output=output, path=path))
                while True:
                    answer = self._next(None)
                    if "pid" in answer:
                        self._codes.pop(answer["pid"], None)  # of an earlier process with this number
                        return int(answer["pid"])
                    if "error" in answer:
                        raise SpawnFault(answer["error"])
            except OSError as error:
                raise SpawnFault(f"the process that starts nodes has exited: {error}") from None

    def signal(self, pid: int, number: signal.Signals) -> None:
        """Send a signal to a node, if it still runs. After SIGSTOP the node has stopped when this returns."""
        with self._lock:
            try:
                self._socket.sendall(_line(signal=int(number), pid=pid))
                while self._next(None).get("signalled") != pid:
                    pass
            except OSError:
                pass  # they have all ended with the spawner

    def ended(self, pid: int, timeout: float | None = 0) -> int | None:
        """The exit code of a node (the negative signal of one that was killed); None if it has not ended within the
        timeout."""
        until = None if timeout is None else monotonic() + timeout
        with self._lock:
            while pid not in self._codes:
                left = None if until is None else max(0.0, until - monotonic())
                try:
                    if not self._next(left):
                        return None
                except OSError:
                    return -signal.SIGKILL  # they have all ended with the spawner
            return self._codes[pid]

    def _next(self, timeout: float | None) -> dict[str, Any]:
        """The next message, or an empty one on timeout. Records node exits. Raises OSError at EOF."""
        while b"\n" not in self._lines:
            if self._socket.fileno() < 0:
                raise ConnectionResetError("closed")
            if not _readable([self._socket.fileno()], timeout):
                return {}
            data = self._socket.recv(65536)
            if not data:
                raise ConnectionResetError("end of file")
            self._lines += data
        line, _, self._lines = self._lines.partition(b"\n")
        message: dict[str, Any] = json.loads(line)
        if "ended" in message:
            self._codes[message["ended"]] = message["code"]
        return message

    def close(self) -> None:
        """End the process, and the nodes that still run."""
        self._socket.close()
        self._process.wait()


def _line(**message: object) -> bytes:
    return json.dumps(message).encode() + b"\n"


# ---- the process

#: With what they import, the modules that a node loads until it serves.
_PRELOADED: Final = (
    "encodings.idna",
    "shardkv.engine.cluster.proxying",
    "shardkv_cli.node_options",
    "shardkv_node.app",
    "shardkv_node.cluster.cluster",
)


def main(descriptor: int, program: str = "shardkv_cli.node") -> NoReturn:
    """Fork nodes until the client disconnects."""
    from shardkv_node.process.pinned_files import pin_installation

    from shardkv.engine.fast_path import import_handlers
    from shardkv.engine.modules.tables import tables_with

    # The slow part of a start is done once, before any fork.
    for name in _PRELOADED:
        import_module(name)
    import_handlers()
    start = import_module(program).start
    tables_with()
    pin_installation()
    gc.collect()
    gc.freeze()  # a collection in a node would copy every page
    parent = _Parent(socket.socket(fileno=descriptor), start)
    try:
        parent.serve()
    except OSError:
        pass  # the client has disconnected
    parent.end_all()
    os._exit(0)


class _Parent:
    """The parent of the running nodes."""

    def __init__(self, control: socket.socket, start: Callable[[list[str]], int]) -> None:
        self._control = control
        self._start = start
        self._running: set[int] = set()
        self._wakeup_read, self._wakeup_write = os.pipe()
        os.set_blocking(self._wakeup_write, False)
        signal.set_wakeup_fd(self._wakeup_write)
        signal.signal(signal.SIGCHLD, lambda *_: None)

    def serve(self) -> None:
        """Serve requests until the client disconnects. Raises OSError if a send detects that."""
        rest = b""
        while True:
            ready = _readable([self._control.fileno(), self._wakeup_read], None)
            if self._wakeup_read in ready:
                os.read(self._wakeup_read, 4096)
                self._reap()
            if self._control.fileno() in ready:
                data = self._control.recv(65536)
                if not data:
                    return
                *lines, rest = (rest + data).split(b"\n")
                for line in lines:
                    self._handle(json.loads(line))

    def _handle(self, order: dict[str, Any]) -> None:
        if "signal" in order:
            self._signal(order["pid"], order["signal"])
            return
        parent = os.getpid()  # read before the fork: this process may be dead by the time the child runs
        try:
            pid = os.fork()
        except OSError as error:
            self._control.sendall(_line(error=f"no process: {error.strerror}"))
            return
        if not pid:
            for end in (self._control.detach(), self._wakeup_read, self._wakeup_write):
                os.close(end)
            _run_node(self._start, order, parent)
        self._running.add(pid)
        self._control.sendall(_line(pid=pid))

    def _signal(self, pid: int, number: int) -> None:
        if pid in self._running:  # an unreaped process keeps its pid
            os.kill(pid, number)
            if number == signal.SIGSTOP:
                platforms.wait_until_stopped(pid)
        self._control.sendall(_line(signalled=pid))

    def _reap(self) -> None:
        while self._running:
            pid, status = os.waitpid(-1, os.WNOHANG)
            if not pid:
                return
            self._running.discard(pid)
            self._control.sendall(_line(ended=pid, code=os.waitstatus_to_exitcode(status)))

    def end_all(self) -> None:
        """Kill those that still run."""
        for pid in self._running:
            os.kill(pid, signal.SIGKILL)
        for pid in self._running:
            os.waitpid(pid, 0)


def _run_node(start: Callable[[list[str]], int], order: dict[str, Any], parent: int) -> NoReturn:
    """Run a node in the forked child."""
    code = 1
    try:
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.setpgid(0, 0)
        platforms.end_with_parent(parent)
        output = os.open(order["output"], os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o666)
        os.dup2(output, 1)
        os.dup2(output, 2)
        os.close(output)
        if order["path"] is not None:
            sys.path[:] = order["path"]
            importlib.invalidate_caches()
        code = start(order["words"])
    except SystemExit as leave:
        code = leave.code if isinstance(leave.code, int) else 1
    except BaseException:
        import traceback

        traceback.print_exc()
    finally:
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(code)


if __name__ == "__main__":
    main(int(sys.argv[1]), *sys.argv[2:])
