"""The primary's end of a full synchronization: a snapshot from the saving child, through a file or a pipe, to replicas.

A replica's connection stays with the reactor, which sends nothing during the transfer. This module writes to a
duplicate descriptor. Dropping the replica shuts the socket down, which ends any wait here.
"""

import os
import secrets
import socket
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO, Final

import trio

from shardkv.engine.engine import Engine
from shardkv.persist.rdb.writer import CHUNK, have_field_times
from shardkv.persist.rdb.writer import Snapshot as RdbSnapshot
from shardkv.replication.primary import Replica, Snapshot

from .. import platforms
from ..clients.reactor import Reactor
from ..disk.background import start_thread
from ..disk.durable_files import close, delete, discard
from ..disk.saving_child import Outcome, Report
from ..disk.snapshot_files import temporary_path, write_descriptor, write_file
from ..disk.snapshots import Snapshots, paced
from ..process.tasks import start_task

if TYPE_CHECKING:
    from ..clients.tls import Sharing
    from ..disk.saving_child import Children

#: Bytes that are read from the file or the pipe at a time.
PORTION: Final = 1 << 19
#: The polling interval until the reactor has sent the data that precedes the snapshot.
_SHORT: Final = 0.001


class Transfer:
    """One replica's socket during its snapshot transfer."""

    def __init__(self, replica: Replica, sock: Sharing) -> None:
        self.replica = replica
        self._sock = sock
        self.gone = False

    async def send(self, data: bytes, timeout: float) -> int:
        """Send all of it; the bytes sent. Raises OSError, also if the replica reads nothing for ``timeout`` seconds."""
        view = memoryview(data)
        while view:
            try:
                view = view[self._sock.send(view) :]
            except BlockingIOError:
                with trio.move_on_after(timeout) as waiting:
                    await trio.lowlevel.wait_writable(self._sock)
                if waiting.cancelled_caught:
                    raise TimeoutError(f"it read nothing for {timeout:g} seconds") from None
        return len(data)

    def abort(self) -> None:
        """Shut the socket down, which wakes any task that waits for it."""
        self.gone = True
        try:
            self._sock.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass  # it was not connected any more

    def close(self) -> None:
        """Close the duplicate descriptor. The connection stays open."""
        self._sock.close()


class SnapshotSender:
    """Makes the snapshots that replicas wait for. ``nursery`` is set while the node serves."""

    nursery: trio.Nursery

    def __init__(
        self,
        engine: Engine,
        reactor: Reactor,
        snapshots: Snapshots,
        children: Children,
        log: Callable[[str, str], None],
    ) -> None:
        self._engine = engine
        self._reactor = reactor
        self._snapshots = snapshots
        self._children = children
        self._log = log
        self._transfers: dict[int, Transfer] = {}
        self._idle_file = False  #: the file being written is only for replicas

    def make(self, order: Snapshot) -> None:
        """Start a snapshot, unless a child is running; it is then requested again soon."""
        if self._children.running is not None:
            return
        if order.to_file and order.for_valkey and have_field_times(self._engine.keys.databases):
            order = replace(order, to_file=False)  # the node's own file must be in Redis's format
        target = "disk" if order.to_file else "replicas sockets"
        self._log("notice", f"Starting BGSAVE for SYNC with target: {target}")
        try:
            if order.to_file:
                self._begin_file(order)
            else:
                self._begin_pipe(order)
        except OSError as error:
            logged = order.to_file and not _is_filtered(order)  # already logged by the regular BGSAVE
            self._log("warning", "BGSAVE for replication failed" + ("" if logged else f": {error.strerror}"))
            for replica in order.replicas:
                self._drop(replica, "no snapshot could be created")

    def forget(self, replica: Replica) -> None:
        """Remove a replica, and stop the child if its file is no longer needed."""
        transfer = self._transfers.get(replica.id)
        if transfer is not None:
            transfer.abort()
        if self._idle_file and not self._engine.replication.primary.wants_snapshot():
            self._idle_file = False
            self._children.kill()

    # ---- through a file

    def _begin_file(self, order: Snapshot) -> None:
        path = self._snapshots.path
        apart = _is_filtered(order)
        if apart:
            path = path.with_name(f"temp-repl-{os.getpid()}.rdb")
            snapshot = self._content(order)
            self._children.start(
                "replication file",
                lambda report: self._write(snapshot, path, report),
                lambda outcome: self._file_done(path, outcome, remove=True),
                total=snapshot.total,
            )
        else:
            self._snapshots.save_in_background(lambda outcome: self._file_done(path, outcome, remove=False))
            path = self._snapshots.path  # The save may have had to take another name.
        self._idle_file = apart or not self._engine.config.save
        self._engine.replication.syncs.snapshot_begins(order)

    def _write(self, snapshot: RdbSnapshot, path: Path, report: Report) -> None:
        write_file(path, paced(snapshot, self._engine.config.rdb_key_save_delay, report))

    def _content(self, order: Snapshot) -> RdbSnapshot:
        lone = order.replicas[0]
        return self._snapshots.snapshot(
            without_data=lone.without_data, without_functions=lone.without_functions, valkey=order.for_valkey
        )

    def _file_done(self, path: Path, outcome: Outcome, *, remove: bool) -> None:
        replicas = self._engine.replication.primary.snapshot_written()
        self._idle_file = False
        if not outcome.ok:
            discard(temporary_path(path, outcome.pid))
            if remove and not outcome.aborted:
                self._log("warning", f"Background saving error: {outcome.reason}")
            for replica in replicas:
                self._drop(replica, "SYNC failed. BGSAVE child returned an error")
            return
        for replica in replicas:
            try:
                file = path.open("rb")
            except OSError as error:
                self._drop(replica, f"SYNC failed. Can't open DB after BGSAVE: {error.strerror}")
            else:
                start_task(self.nursery, "Sending a snapshot", self._send_file, replica, file, vital=True)
        if remove or self._deletes_files():
            try:
                delete(path)
            except OSError as error:
                self._log("warning", f"Could not remove {path}: {error.strerror}")

    def _deletes_files(self) -> bool:
        config = self._engine.config
        return config.rdb_del_sync_files and not config.save and not config.appendonly

    async def _send_file(self, replica: Replica, file: BinaryIO) -> None:
        try:
            await self._send_content(replica, file)
        finally:
            start_thread(file.close)  # Closing a deleted file frees its blocks.

    async def _send_content(self, replica: Replica, file: BinaryIO) -> None:
        transfer = await self._open(replica)
        if transfer is None:
            return
        timeout = self._engine.config.repl_timeout
        try:
            size = os.fstat(file.fileno()).st_size
            await transfer.send(b"$%d\r\n" % size, timeout)
            while data := file.read(PORTION):
                self._engine.statistics.stats.replication_bytes_out += await transfer.send(data, timeout)
                await trio.lowlevel.checkpoint()
        except OSError as error:
            self._close(transfer)
            self._fail(replica, error)
            return
        self._finish(transfer, to_file=True)

    # ---- through a pipe

    def _begin_pipe(self, order: Snapshot) -> None:
        reading, writing = os.pipe()
        os.set_blocking(reading, False)
        platforms.widen_pipe(reading, 2 * PORTION)
        snapshot = self._content(order)
        delay = self._engine.config.rdb_key_save_delay
        ended = _Ending()
        try:
            child = self._children.start(
                "replication",
                lambda report: _write_pipe(writing, snapshot, delay, report),
                ended.set_outcome,
                total=snapshot.total,
                keep=(writing,),
            )
        except OSError:
            close(reading)
            raise
        finally:
            close(writing)
        self._log("notice", f"Background RDB transfer started by pid {child.pid}")
        self._engine.replication.syncs.snapshot_begins(order)
        start_task(self.nursery, "Sending a snapshot", self._pump, order.replicas, reading, ended, vital=True)

    async def _pump(self, replicas: tuple[Replica, ...], reading: int, ended: _Ending) -> None:
        """From the child to all replicas. The slowest of them sets the pace, as in Redis."""
        mark = secrets.token_hex(20).encode()
        transfers = [transfer for replica in replicas if (transfer := await self._open(replica)) is not None]
        transfers = await self._send_to(transfers, b"$EOF:" + mark + b"\r\n")
        try:
            while transfers:
                try:
                    data = os.read(reading, PORTION)
                except BlockingIOError:
                    await trio.lowlevel.wait_readable(reading)
                    continue
                if not data:
                    left = f"{len(transfers)} replicas still up"
                    self._log("notice", f"Diskless rdb transfer, done reading from pipe, {left}.")
                    break
                transfers = await self._send_to(transfers, data)
        finally:
            close(reading)
        if not transfers and not ended.event.is_set():
            self._log("warning", "Diskless rdb transfer, last replica dropped, killing fork child.")
            self._children.kill()
        await ended.event.wait()
        self._engine.replication.primary.snapshot_ends()
        if ended.outcome is None or not ended.outcome.ok:
            reason = "" if ended.outcome is None else ended.outcome.reason
            for transfer in transfers:
                self._close(transfer)
                self._drop(transfer.replica, f"the snapshot child failed: {reason}")
            return
        self._log("notice", "Background RDB transfer terminated with success")
        for transfer in await self._send_to(transfers, mark):
            self._finish(transfer, to_file=False)

    async def _send_to(self, transfers: list[Transfer], data: bytes) -> list[Transfer]:
        """Send to each replica and return those still connected."""
        left: list[Transfer] = []
        for transfer in transfers:
            try:
                sent = await transfer.send(data, self._engine.config.repl_timeout)
                self._engine.statistics.stats.replication_bytes_out += sent
                left.append(transfer)
            except OSError as error:
                self._close(transfer)
                self._fail(transfer.replica, error)
        return left

    # ---- both

    async def _open(self, replica: Replica) -> Transfer | None:
        """The replica's socket, once its pending output is sent; None if the replica is gone or must be dropped."""
        session = self._engine.clients.sessions.get(replica.id)
        # The reactor has no notification for a drained socket, so poll.
        while (  # noqa: ASYNC110  # the reactor has no event for an emptied output buffer
            session is not None and not session.closed and (session.out or session.unsent)
        ):
            await trio.sleep(_SHORT)
        try:
            sock = None if session is None or session.closed else self._reactor.duplicate(session)
        except OSError as error:
            self._fail(replica, error)
            return None
        if sock is None:
            return None
        transfer = self._transfers[replica.id] = Transfer(replica, sock)
        return transfer

    def _close(self, transfer: Transfer) -> None:
        self._transfers.pop(transfer.replica.id, None)
        transfer.close()

    def _finish(self, transfer: Transfer, *, to_file: bool) -> None:
        self._close(transfer)
        if not transfer.gone and transfer.replica.phase is not None:
            self._engine.replication.syncs.snapshot_sent(transfer.replica, to_file=to_file)
            self._reactor.flush_woken()

    def _fail(self, replica: Replica, error: OSError) -> None:
        """Disconnect a replica whose transfer failed."""
        if isinstance(error, TimeoutError):
            name = f"{replica.shown_address}:{replica.port}"
            self._log("warning", f"Disconnecting timedout replica (full sync): {name}")
        self._drop(replica, f"sending the snapshot failed: {error.strerror or error}")

    def _drop(self, replica: Replica, reason: str) -> None:
        session = self._engine.clients.sessions.get(replica.id)
        if session is not None and not session.closed:
            self._log("warning", f"Closing the connection of replica {replica.shown_address}:{replica.port}: {reason}")
            self._reactor.close(session)


def _is_filtered(order: Snapshot) -> bool:
    """Whether a snapshot is filtered, and so cannot be the node's own file."""
    lone = order.replicas[0]
    return lone.without_data or lone.without_functions


class _Ending:
    """Passes the child's outcome to the task that reads the pipe."""

    def __init__(self) -> None:
        self.event = trio.Event()
        self.outcome: Outcome | None = None

    def set_outcome(self, outcome: Outcome) -> None:
        self.outcome = outcome
        self.event.set()


def _write_pipe(descriptor: int, snapshot: RdbSnapshot, delay: int, report: Report) -> None:
    """Write the snapshot to the pipe, in the child."""
    chunks = paced(snapshot, delay, report)
    write_descriptor(descriptor, chunks if delay else _portions(chunks))


def _portions(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """The chunks joined into fewer, since each write wakes the parent and the replicas."""
    held: list[bytes] = []
    size = 0
    for chunk in chunks:
        held.append(chunk)
        size += len(chunk)
        if size >= PORTION - CHUNK * 2:
            yield b"".join(held)
            held, size = [], 0
    yield b"".join(held)
