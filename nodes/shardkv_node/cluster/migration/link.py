"""The connection between the two sides of an atomic slot migration. Its users limit how long they wait."""

from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Any, Final

import trio
from hiredis import Reader
from hiredis import ReplyError as PeerError

from shardkv.engine.cluster.migration.export import AHEAD, ErrorReply
from shardkv.engine.cluster.migration.job import JobFault
from shardkv.resp.request_bytes import pack_request

from ..peer_replies import read_reply

if TYPE_CHECKING:
    from ...clients.tls import Stream
    from .host import MigrationHost

#: A large request is sent in pieces of this size, each of which counts as progress.
_PIECE_BYTES: Final = 1024 * 1024


@asynccontextmanager
async def connect(
    host: MigrationHost, node_id: str, name: str, role: str, log: Callable[[str, str], None]
) -> AsyncIterator[MigrationLink]:
    """An authenticated connection to the other side of a migration, whose ``role`` is source or target. Raises
    JobFault, OSError and trio's errors."""
    node, dialler = host.machine.view.nodes.get(node_id), host.dialler
    if node is None:
        raise JobFault(f"The {role} has left the cluster")
    stream = await dialler.stream(node)
    where = f"{'to' if role == 'target' else 'from'} {node.ip}:{dialler.port(node)}"
    log("notice", f"Slot migration {name} {where}{' by TLS' * dialler.is_secure(node)} begins")
    try:
        link = MigrationLink(stream, role)
        for words in dialler.login(node):
            await link.ask(list(words))
        with suppress(ErrorReply):
            await link.ask([b"CLIENT", b"CAPA", b"cluster"])  # a node may connect beyond maxclients
        yield link
    finally:
        await trio.aclose_forcefully(stream)  # the goodbye of TLS could wait for a dead connection


class MigrationLink:
    """Sends requests in order. Its methods raise ErrorReply for an error reply, perhaps to an earlier request, and
    OSError or trio's errors for a broken connection."""

    def __init__(self, stream: Stream, role: str) -> None:
        self._role = role
        self._stream = stream
        self._reader = Reader(replyError=PeerError)
        self.unanswered: deque[int] = deque()  #: the size of each request
        self._last_reply: Any = None
        self.progress = 0  #: grows with every piece that is sent, and with every reply

    async def ask(self, words: list[bytes]) -> None:
        """Send a request and wait until all are answered."""
        await self.send(words)
        await self.settle()

    async def replies_to(self, requests: list[list[bytes]]) -> list[Any]:
        """Send a few small requests together, and return their replies, which may be errors."""
        await self.settle()
        await self._stream.send_all(b"".join(pack_request(tuple(words)) for words in requests))
        return [await read_reply(self._stream, self._reader, self._role) for _ in requests]

    async def send(self, *requests: list[bytes]) -> None:
        """Send requests, and wait until few are unanswered: the target works while this node reads on."""
        packed = [pack_request(tuple(words)) for words in requests]
        self.unanswered.extend(map(len, packed))
        data = memoryview(b"".join(packed))
        for start in range(0, len(data), _PIECE_BYTES):
            await self._stream.send_all(data[start : start + _PIECE_BYTES])
            self.progress += 1
        while len(self.unanswered) > AHEAD:
            await self._read_answer()

    async def settle(self) -> Any:
        """Wait until all is answered, and return the last reply."""
        while self.unanswered:
            await self._read_answer()
        return self._last_reply

    async def _read_answer(self) -> None:
        reply = await read_reply(self._stream, self._reader, self._role)
        self.unanswered.popleft()
        self.progress += 1
        self._last_reply = reply
        if isinstance(reply, PeerError):
            raise ErrorReply(self._role, str(reply))
