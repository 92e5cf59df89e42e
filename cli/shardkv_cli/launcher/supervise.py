"""Keeps node processes alive: starts them, waits until they answer, starts a crashed one again, passes signals on.

A node's states: starting -> ready -> crashed -> starting ..., and finally stopped. If the first start fails, everything
stops, since retrying cannot fix wrong options or a busy port. After a later crash the node is restarted. A node that
exits with code 0 was shut down by a client and stays down.
"""

import os
import signal
import subprocess
from collections.abc import AsyncIterator, Callable, Sequence
from pathlib import Path
from typing import BinaryIO

import trio
from shardkv_node.process.supervision import STARTING_FILE_VARIABLE

from ..access import Access
from ..address import Address
from ..client import connect, is_loading, speaks_tls
from ..exits import OK, PROBLEM, Failure
from .backoff import Backoff
from .board import Board, NodeStatus
from .node_files import may_hand_over
from .plan import NodeSpec

LOG = "node.log"
OUTPUT = "node.out"
STARTING = "node.starting"
PROBE_SECONDS = 0.1
PROBE_TIMEOUT = 2.0
REFRESH_SECONDS = 0.5
#: How long a stopping primary may take to hand over before the next one begins, and how long all of them together.
TURN_SECONDS = 2.0
ALL_TURNS_SECONDS = 20.0
#: After this long, the launcher names the nodes that have not stopped.
SLOW_STOP_SECONDS = 5.0
TAIL_BYTES = 4096


class Launcher:
    """Supervises the nodes of ``specs`` until a signal, or until all of them have been shut down."""

    def __init__(
        self, specs: Sequence[NodeSpec], as_json: bool, record: Callable[[list[tuple[int, int]]], None]
    ) -> None:
        self.nodes = [NodeStatus(spec.probe.port) for spec in specs]
        self.failure: str | None = None
        self._specs = specs
        self._record = record
        self._board = Board(self.nodes, as_json)
        self._processes: dict[int, trio.Process] = {}
        self._answered: set[int] = set()  #: These nodes have answered, perhaps while they were loading.
        self._ready: set[int] = set()
        self._unloaded: dict[int, str] = {}  #: why each of these nodes has ended before it was ready
        self._all_ready = trio.Event()
        self._stop = trio.Event()
        self._unrecorded = False

    async def run(self) -> int:
        """Starts all nodes, waits until they have exited, and returns the exit code."""
        with (
            self._board,
            trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM, signal.SIGQUIT, signal.SIGHUP) as signals,
        ):
            try:
                async with trio.open_nursery() as helpers:
                    helpers.start_soon(self._handle_signals, signals)
                    helpers.start_soon(self._stop_nodes)
                    if self._board.live:
                        helpers.start_soon(self._refresh)
                    async with trio.open_nursery() as keepers:
                        for spec, node in zip(self._specs, self.nodes, strict=True):
                            keepers.start_soon(self._keep, spec, node)
                    helpers.cancel_scope.cancel()
            finally:
                for process in self._processes.values():  # only an internal error leaves any running
                    process.kill()
        return PROBLEM if self.failure is not None else OK

    async def wait_ready(self) -> str:
        """Returns once every node is ready, or has ended while it loaded. The result then says why it has ended."""
        await self._all_ready.wait()
        return next(iter(self._unloaded.values()), "")

    @property
    def answering(self) -> list[Address]:
        """The nodes that answer now."""
        return [spec.probe for spec, node in zip(self._specs, self.nodes, strict=True) if node.state == "ready"]

    async def wait_stopping(self) -> None:
        """Returns once the nodes are being stopped."""
        await self._stop.wait()

    def say(self, line: str) -> None:
        """Shows a line beside the nodes, as it is."""
        self._board.line(line)

    def fail(self, reason: str) -> None:
        """Stops the nodes. The reason is reported at exit."""
        if self.failure is None and not self._stop.is_set():
            self.failure = reason
            self._stop.set()

    async def _handle_signals(self, signals: AsyncIterator[int]) -> None:
        async for number in signals:
            if number == signal.SIGHUP:
                continue  # the terminal has closed; the nodes keep running
            if self._stop.is_set():
                self._board.say("Killing the nodes that are left.")
                for process in self._processes.values():
                    process.kill()
            else:
                self._board.say("Stopping the nodes; a second signal kills them.")
                self._stop.set()

    async def _stop_nodes(self) -> None:
        """Once a stop is requested, by whichever signal, send SIGTERM, which makes a primary hand over first.

        Such primaries take turns, because only one election can be won in an epoch, and writes wait for the others.
        """
        await self._stop.wait()
        primaries = []
        for spec in self._specs:
            if (process := self._processes.get(spec.probe.port)) is None:
                continue
            if may_hand_over(spec.home):
                primaries.append(process)
            else:
                process.terminate()
        for process in primaries:
            process.terminate()
            with trio.move_on_after(min(TURN_SECONDS, ALL_TURNS_SECONDS / len(primaries))):
                await process.wait()
        await trio.sleep(SLOW_STOP_SECONDS)
        for spec in self._specs:
            if spec.probe.port in self._processes:
                self._board.say(f"The node on port {spec.probe.port} has not stopped yet. See {spec.home / LOG}")

    async def _refresh(self) -> None:
        while True:
            self._board.refresh(trio.current_time())
            await trio.sleep(REFRESH_SECONDS)

    async def _keep(self, spec: NodeSpec, node: NodeStatus) -> None:
        backoff = Backoff()
        while not self._stop.is_set():
            log_before = size_of(spec.home / LOG)
            backoff.started(trio.current_time())
            how = ""
            try:
                code = await self._run_once(spec, node)
                how = f"code {code}"
            except OSError as error:
                code, how = PROBLEM, f"no process: {error.strerror}"
            if self._stop.is_set() or (code == 0 and node.port in self._ready):
                break
            if node.port not in self._answered:
                self._abort_start(node, last_line(spec.home, log_before) or f"it ended ({how})")
                return
            wait = backoff.crashed(trio.current_time())
            reason = last_line(spec.home, log_before) if node.state == "starting" else ""
            self._report(node, "crashed", f"{how}, next start in {wait:g} s{reason and f': {reason}'}")
            if node.port not in self._ready:
                self._unloaded[node.port] = f"the node on port {node.port} cannot be started: {reason or how}"
                self._note_start()
            node.restarts += 1
            with trio.move_on_after(wait):
                await self._stop.wait()
        self._report(node, "stopped")

    async def _run_once(self, spec: NodeSpec, node: NodeStatus) -> int:
        """One run of one node, from its start to its exit code. Raises OSError if it cannot be spawned."""
        with output_of(spec.home) as output:
            process = await trio.lowlevel.open_process(
                list(spec.words),
                env=os.environ | {STARTING_FILE_VARIABLE: str(spec.home / STARTING)},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                process_group=0,  # Ctrl-C reaches only the launcher, which passes it on once
            )
        self._processes[node.port] = process
        if self._stop.is_set():  # a stop was requested during its start
            process.terminate()
        node.pid, node.since = process.pid, trio.current_time()
        self._report(node, "starting")
        self._write_record()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._watch_start, spec, node)
            code = await process.wait()
            nursery.cancel_scope.cancel()
        del self._processes[node.port]
        node.pid = node.since = None
        self._write_record()
        return code

    async def _watch_start(self, spec: NodeSpec, node: NodeStatus) -> None:
        """Wait until the node answers and has loaded its data, and report that."""
        while True:
            await trio.sleep(PROBE_SECONDS)
            if await _answers(spec):
                self._answered.add(node.port)
                if not _is_starting(spec):
                    break
        self._ready.add(node.port)
        self._unloaded.pop(node.port, None)
        self._report(node, "ready")
        self._note_start()

    def _note_start(self) -> None:
        """The start is over when each node is ready or has failed to load. Those that are ready keep running."""
        if self._all_ready.is_set() or len(self._ready) + len(self._unloaded) < len(self.nodes):
            return
        if not self.answering and self._unloaded:
            self.fail(next(iter(self._unloaded.values())))
            return
        self._all_ready.set()
        if not self._unloaded:
            self._board.say(f"All {len(self.nodes)} node(s) answer.")

    def _abort_start(self, node: NodeStatus, reason: str) -> None:
        self._report(node, "failed", reason)
        self.fail(f"the node on port {node.port} cannot be started: {reason}")

    def _report(self, node: NodeStatus, state: str, note: str = "") -> None:
        node.state, node.note = state, note
        self._board.changed(node, trio.current_time())

    def _write_record(self) -> None:
        try:
            self._record([(port, process.pid) for port, process in sorted(self._processes.items())])
        except OSError as error:
            if not self._unrecorded:
                self._board.say(f"The process list cannot be saved: {error.strerror}. The nodes keep running.")
            self._unrecorded = True
        else:
            self._unrecorded = False


async def _answers(spec: NodeSpec) -> bool:
    """The launcher has no credentials, so any reply except LOADING counts, even NOAUTH or a TLS handshake. A
    node gives those while it loads, too."""
    if "port" not in spec.ports:
        return await speaks_tls(spec.probe, PROBE_TIMEOUT)
    try:
        async with connect(spec.probe, Access(timeout=PROBE_TIMEOUT)) as client:
            return not is_loading(await client.call("PING"))
    except Failure:
        return False


def _is_starting(spec: NodeSpec) -> bool:
    """A node keeps this file until it has loaded its data."""
    return os.path.exists(spec.home / STARTING)


def output_of(home: Path) -> BinaryIO:
    """The file for a node's output, which is discarded if the file cannot be opened."""
    try:
        return (home / OUTPUT).open("wb")
    except OSError:
        return open(os.devnull, "wb")


def size_of(path: Path) -> int:
    """Bytes in a file; 0 when it is not there."""
    try:
        return path.stat().st_size
    except OSError:
        return 0


def last_line(home: Path, log_before: int) -> str:
    """A node's last line in its latest run: in its log (from byte ``log_before`` on), else on its output."""
    for path, begin in ((home / LOG, log_before), (home / OUTPUT, 0)):
        size = size_of(path)
        if size <= begin:
            continue
        with path.open("rb") as file:
            file.seek(max(begin, size - TAIL_BYTES))
            lines = [line for line in file.read().decode("utf-8", "replace").splitlines() if line.strip()]
        if lines:
            return lines[-1].strip()
    return ""
