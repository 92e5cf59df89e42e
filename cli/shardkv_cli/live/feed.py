"""Receives one primary's snapshot and stream as a replica, by performing the effects of ``ReplicaLink``."""

from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from sys import maxsize
from tempfile import TemporaryFile, gettempdir
from typing import IO, Final

import trio
from shardkv_node.clients.tls import Stream

from shardkv.replication.replica import ReplicaLink, Settings, acknowledgement
from shardkv.replication.replica_effects import (
    Chunk,
    Continued,
    Dial,
    Effect,
    FullSync,
    Hangup,
    Incoming,
    Note,
    Online,
    Send,
    Streamed,
    Transferred,
)

from ..access import Access
from ..address import Address
from ..client import open_stream, why
from ..exits import Failure
from .patience import Patience
from .source import SlotsMoved

RECEIVE: Final = 1 << 17
#: The timeout for a silent primary, in seconds.
SILENCE: Final = 60.0
#: How long to keep reconnecting a lost link.
PATIENCE: Final = 60.0
#: The delay before a failed request is retried.
PAUSE: Final = 0.2
#: The most stream bytes buffered here. Beyond that the source buffers them, as for any replica.
HELD_MAX: Final = 1 << 28
#: No stream ends at this offset, since every command is longer. A primary that has streamed nothing is at 0.
NO_OFFSET: Final = 1


@dataclass(slots=True)
class Snapshot:
    """A complete snapshot file, and the position at which the stream continues."""

    file: IO[bytes]
    history: str
    offset: int


@contextmanager
def _storing() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise Failure(f"the snapshot cannot be stored in {gettempdir()}: {error.strerror}") from None


class Feed:
    """Follows a primary from ``offer`` (replication id and offset), or with a full sync if its backlog is too short.
    ``find`` returns the primary's current address."""

    def __init__(self, find: Callable[[], Awaitable[Address]], access: Access, offer: tuple[str, int] | None) -> None:
        self._find = find
        self._access = access
        settings = Settings(SILENCE, (access.user or "").encode(), (access.password or "").encode(), b"", 0)
        self._link = ReplicaLink(settings, trio.current_time())
        self._stream: Stream | None = None
        self._file: IO[bytes] | None = None
        self._sync = FullSync("", 0)
        self._pieces: deque[bytes] = deque()
        self._held = 0
        self._reason = ""
        self.address: Address | None = None  #: the primary's address at the last connection attempt
        self.history, self.received = offer or ("", 0)  #: the replication id and the last offset received
        self.acknowledged = NO_OFFSET  #: see ``release_at``
        self.snapshot: Snapshot | None = None  #: not yet taken; it precedes the buffered stream
        self.size: int | None = None  #: of the incoming snapshot, if known
        self.online = False
        self.news = trio.Event()

    @property
    def read(self) -> int:
        """Bytes of the snapshot so far."""
        return self._link.transfer_read

    def take(self, enough: int = maxsize) -> bytes:
        """The next stream bytes that were received: all of them, or about so many."""
        taken = bytearray()
        while self._pieces and len(taken) < enough:
            taken += self._pieces.popleft()
        self._held -= len(taken)
        return bytes(taken)

    def take_snapshot(self) -> Snapshot | None:
        """The snapshot, once it is complete; the caller closes its file."""
        snapshot, self.snapshot = self.snapshot, None
        return snapshot

    async def more(self, seconds: float) -> None:
        """Wait for more data, with a timeout."""
        with trio.move_on_after(seconds):
            if not self._pieces and self.snapshot is None:
                self.news = trio.Event()
            await self.news.wait()  # a checkpoint even if it is set

    def release_at(self, offset: int) -> None:
        """Tell a primary that is shutting down, and waits for its replicas, that the target has everything up to here.

        Otherwise the import acknowledges nothing, because it cannot take over. FAILOVER would choose it if it had
        acknowledged the whole stream, and WAIT would count it as a replica."""
        self.acknowledged = offset

    async def reconnect(self) -> None:
        """Reconnect, because the primary may have changed."""
        if self._stream is not None:
            await trio.aclose_forcefully(self._stream)  # the next read detects the loss

    async def start_over(self) -> None:
        """Ask for a new snapshot. Call this only while the feed is online."""
        self.history, self.online = "", False
        await self.reconnect()

    async def run(self) -> None:
        """Run until cancelled. Raises Failure if the primary refuses replication or stays unreachable."""
        todo: deque[Effect] = deque()
        patience = Patience(PATIENCE)
        try:
            while True:
                while todo:
                    await self._perform(todo.popleft(), todo)
                data = await self._receive()
                now = trio.current_time()
                if self.online or self._file is not None:  # a snapshot transfer may take hours
                    patience.renew()
                elif not patience.bears_failure() and self._stream is None:
                    raise Failure(f"{self.address} is unreachable: {self._reason}")
                if data is None:
                    offer = (self.history, self.received) if self.history else None
                    todo += self._link.tick(now, self.acknowledged, offer)
                elif data:
                    todo += self._link.received(data, now)
                else:
                    await self._disconnect()
                    todo += self._link.lost(now, "it has closed the connection")
        finally:
            with trio.CancelScope(shield=True):
                await self._disconnect()
            self._drop_snapshot()

    async def _receive(self) -> bytes | None:
        """The next bytes; empty at EOF; None at the link's deadline."""
        with trio.move_on_at(self._link.deadline):
            if self._stream is None or self._held > HELD_MAX:
                await trio.sleep_forever()
            else:
                try:
                    return bytes(await self._stream.receive_some(RECEIVE))
                except trio.BrokenResourceError, trio.ClosedResourceError:
                    return b""
        return None

    async def _perform(self, effect: Effect, todo: deque[Effect]) -> None:
        match effect:
            case Streamed(data):
                self._pieces.append(data)
                self._held += len(data)
                self.received += len(data)
                self.news.set()
            case Send(data):
                await self._send(acknowledgement(self.acknowledged) if self.online else data, todo)
            case Dial():
                todo += await self._dial()
            case Hangup():
                await self._disconnect()
            case FullSync():
                self._sync = effect
            case Incoming(size):
                self.size = size
                self._begin_file()
            case Chunk(data):
                self._write(data)
            case Transferred():
                todo.extendleft(reversed(self._complete()))
            case Continued(history):
                self.history = history
            case Online():
                self.online = True
            case Note("warning", text):
                self._handle_failure(text)

    def _handle_failure(self, reason: str) -> None:
        """Handle a failed link. Raises Failure if retrying is pointless."""
        self._reason = reason
        if any(word in reason for word in ("NOPERM", "WRONGPASS", "NOAUTH", "Unable to AUTH")):
            raise Failure(
                f"{self.address} refuses replication for this user: {reason} (the user needs +psync and +replconf)"
            )

    # ---- the connection

    async def _dial(self) -> list[Effect]:
        try:
            with trio.fail_after(self._access.timeout):
                self.address = await self._find()
                self._stream = await open_stream(self.address, self._access)
        except SlotsMoved:
            raise
        except (OSError, trio.BrokenResourceError, trio.TooSlowError, Failure) as error:
            text = error.message if isinstance(error, Failure) else why(error) or "no answer"
            return self._link.lost(trio.current_time(), text)
        return self._link.connected(trio.current_time())

    async def _send(self, data: bytes, todo: deque[Effect]) -> None:
        if self._stream is None:
            return
        try:
            with trio.fail_after(SILENCE):
                await self._stream.send_all(data)
        except trio.BrokenResourceError, trio.ClosedResourceError, trio.TooSlowError:
            todo.clear()
            await self._disconnect()
            todo += self._link.lost(trio.current_time(), "nothing can be sent to it")

    async def _disconnect(self) -> None:
        self.online, self.acknowledged = False, NO_OFFSET
        stream, self._stream = self._stream, None
        if stream is not None:
            await trio.aclose_forcefully(stream)
        self._drop_file()

    # ---- the snapshot

    def _begin_file(self) -> None:
        self._drop_file()
        try:
            self._file = TemporaryFile()  # noqa: SIM115  # it lives on, and without a name: nothing is left of it
        except OSError as error:
            raise Failure(
                f"there is no room for the snapshot: {error.strerror} (TMPDIR selects the directory)"
            ) from None

    def _write(self, data: bytes) -> None:
        assert self._file is not None
        with _storing():
            self._file.write(data)

    def _drop_snapshot(self) -> None:
        if snapshot := self.take_snapshot():
            snapshot.file.close()

    def _drop_file(self) -> None:
        if self._file is not None:
            try:
                self._file.close()
            except OSError:
                pass  # what could not be written is of no use anyway
            self._file = None

    def _complete(self) -> list[Effect]:
        """Finish the snapshot. The stream can start at once, since it is buffered here."""
        file, self._file = self._file, None
        assert file is not None
        with _storing():
            file.flush()
        self._drop_snapshot()
        self.take()  # discard data of the previous stream
        self.history, self.received = self._sync.replication_id, self._sync.offset
        self.snapshot = Snapshot(file, self.history, self.received)
        self.news.set()
        return self._link.loaded(trio.current_time(), self.received)
