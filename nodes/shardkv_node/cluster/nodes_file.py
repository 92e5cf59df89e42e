"""Writes and fsyncs nodes.conf without blocking clients.

An fsync can take 0.2 s on a busy disk, so a thread does it, one write at a time. Changes made meanwhile are combined
into the next write. Non-urgent changes are delayed briefly for batching. Urgent ones go to the thread at once, and the
reactor polls for completion: two turns of trio's scheduler per write would cost as much as the disk.

While slots move in quick succession, views go to ``nodes_journal`` and nodes.conf follows within a second.
"""

import errno
import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from queue import Empty, SimpleQueue
from threading import Lock, Thread
from typing import TYPE_CHECKING

import trio

from shardkv.cluster.topology import nodesconf
from shardkv.cluster.topology.view import ClusterView
from shardkv.utf8 import to_bytes

from ..disk.durable_files import close, write_atomically
from ..process.clock import stopwatch
from ..process.tasks import start_task
from .nodes_journal import NodesJournal

if TYPE_CHECKING:
    from ..clients.reactor import Reactor

SOON_SECONDS = 0.1
#: A burst begins after this many slot changes, and ends with a pause of this length.
BURST_WRITES = 8
BURST_PAUSE_SECONDS = 0.05
#: How long nodes.conf may lag behind the journal.
JOURNAL_SECONDS = 0.9


def _moves_slots(before: ClusterView, view: ClusterView) -> bool:
    """Whether a change is a step of resharding. Votes and roles always go to nodes.conf, which any release reads."""
    moved = (before.me.slots, before.migrating, before.importing) != (view.me.slots, view.migrating, view.importing)
    old, new = ((one.myself, one.me.primary, one.last_vote_epoch, one.in_sync) for one in (before, view))
    return moved and old == new


class NodesFileFault(Exception):
    """nodes.conf, or the port of the bus, cannot be used; ``str()`` is one line."""


class NodesFile:
    """Implements ``driver.Records``. Views are numbered in the order in which they are to be written."""

    def __init__(
        self,
        path: Path,
        log: Callable[[str, str], None],
        on_written: Callable[[], None],
        reactor: Reactor,
        on_error: Callable[[str], None] = lambda error: None,
    ) -> None:
        """``on_written`` is called whenever ``written`` has grown. ``on_error`` gets each new write error, and an empty
        string when writes work again. Any thread may call it."""
        self._on_error = on_error
        self._path = path
        self._log = log
        self._on_written = on_written
        self._reactor = reactor
        self._asked = 0
        self._view: ClusterView
        self._due = 0  #: the number of the last view that must be written without delay
        self._running = False
        self._changed = trio.Event()
        self._jobs: SimpleQueue[tuple[int, ClusterView] | None] = SimpleQueue()
        self._given = 0  #: the number of the view being written, if any
        self._writing = Lock()
        self._stored = 0  #: guarded by the lock
        self._refused = ""  #: the write error last logged
        self._journal = NodesJournal(path)
        self._conf = b""  #: the content of nodes.conf; empty if it is not known
        self._replaced_at = 0.0
        self.written = 0

    def read(self) -> bytes:
        """The latest stored version; empty if there is none. Raises OSError."""
        try:
            conf = self._path.read_bytes()
        except FileNotFoundError:
            conf = b""
        return self._journal.recover(conf)

    def write(self, view: ClusterView, *, urgent: bool) -> int:
        """Schedule a view to be written, without delay if ``urgent``, and return its number. Synchronous unless the
        task of ``start`` runs."""
        self._asked, self._view = self._asked + 1, view
        if not self._running:
            self.settle()
        elif urgent:
            self.write_now()
        else:
            self._changed.set()
        return self._asked

    def settle(self) -> None:
        """Try to write any pending view synchronously. Not for use from within an effect."""
        if self.written < self._asked and self._store(self._asked, self._view):
            self._note(self._asked)

    def start(self, nursery: trio.Nursery) -> None:
        """Write in the background until cancelled, leaving no partial write. If no thread can be started, each change
        is written synchronously."""
        read_end = write_end = -1
        try:
            read_end, write_end = os.pipe()
            os.set_blocking(read_end, False)
            os.set_blocking(write_end, False)
            thread = Thread(target=self._work, args=(write_end,), name="nodes.conf", daemon=True)
            thread.start()
        except (OSError, RuntimeError) as error:  # RuntimeError: no more threads
            for end in (read_end, write_end):
                if end >= 0:
                    close(end)
            reason = error.strerror if isinstance(error, OSError) else os.strerror(errno.EAGAIN)
            self._log("warning", f"{self._path} is written synchronously: {reason}")
            self.settle()
            return
        self._reactor.add_reader(read_end, lambda: self._ended(read_end))
        self._running = True
        if self.written < self._asked:
            self._changed.set()  # earlier writes failed
        start_task(nursery, "Writing nodes.conf", self._run, thread, read_end, write_end, vital=True)

    async def _run(self, thread: Thread, read_end: int, write_end: int) -> None:
        try:
            while True:
                await self._changed.wait()
                await trio.sleep(SOON_SECONDS)
                self._changed = trio.Event()
                self.write_now()
        finally:
            self._running = False
            self._reactor.remove_reader(read_end)  # the targets of the held effects are shut down
            self._jobs.put(None)
            thread.join()
            if self._journal.exists and self._asked:
                self._store(self._asked, self._view)  # Redis and other programs read only nodes.conf.
            close(read_end)
            close(write_end)

    def write_now(self) -> None:
        """See ``Records``: it is written as soon as the thread is free."""
        self._due = self._asked
        if not self._given and self.written < self._due:
            self._submit()

    def _submit(self) -> None:
        self._given = self._asked
        self._jobs.put((self._asked, self._view))

    def _work(self, write_end: int) -> None:
        """The thread."""
        job, burst = self._jobs.get(), 0
        while job is not None:
            number, view = job
            self._store(number, view, journal=burst >= BURST_WRITES)
            os.write(write_end, b"\0")
            try:
                job = self._jobs.get(timeout=BURST_PAUSE_SECONDS)
                burst = burst + 1 if job is not None and _moves_slots(view, job[1]) else 0
            except Empty:
                if self._journal.exists:
                    self._store(number, view)
                job, burst = self._jobs.get(), 0

    def _ended(self, ends: int) -> None:
        """Handle the completion of the thread's write."""
        with suppress(BlockingIOError):
            os.read(ends, 64)
        number, self._given = self._given, 0
        if self._stored < number:
            self._changed.set()  # the write failed: retry shortly
            return
        self._note(number)
        if not self._given and self.written < self._due:
            self._submit()

    def _note(self, number: int) -> None:
        if number > self.written:
            self.written = number
            self._on_written()

    def _store(self, number: int, view: ClusterView, *, journal: bool = False) -> bool:
        """Write a view; True if it or a later one is on disk. While writes fail, commitments are not announced, so a
        crash cannot lose one."""
        with self._writing:
            if number < self._stored or (number == self._stored and not self._journal.exists):
                return True
            try:
                self._write(to_bytes(nodesconf.dump(view)), journal=journal)
            except OSError as error:
                self._warn(error.strerror or str(error))
                return False
            if self._refused:
                self._refused = ""
                self._on_error("")
                self._log("warning", f"The cluster config file {self._path} can be updated again.")
            self._stored = number
            return True

    def _write(self, text: bytes, *, journal: bool) -> None:
        recent = self._conf and stopwatch() < self._replaced_at + JOURNAL_SECONDS
        if not (journal and recent and self._journal.add(self._conf, text)):
            self._conf = b""
            write_atomically(self._path, text)
            self._journal.remove()
            self._conf, self._replaced_at = text, stopwatch()

    def _warn(self, reason: str) -> None:
        if self._refused != reason:
            self._refused = reason
            self._on_error(reason)
            self._log("warning", f"Can't update cluster config file {self._path}, trying again: {reason}")
