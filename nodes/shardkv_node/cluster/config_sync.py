"""Stores the cluster's options and users, and sends them to other nodes; see ``shardkv.cluster.shared.shared_config``.

They go to a node's client port. It takes them only from a login by the cluster's secret; where the nodes log in as a
user, from whoever may change them there anyway.

A node announces the digest of what it has *stored*, so the others repeat what it has failed to write.
"""

from collections.abc import Callable, Collection
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio
from hiredis import HiredisError, Reader

from shardkv.cluster.shared.shared_config import Entries, SharedConfig, pack
from shardkv.cluster.topology.nodes import FAILING, UNKNOWN_YET
from shardkv.resp.request_bytes import pack_request
from shardkv.utf8 import to_text

from ..disk.shared_config_file import shard_mark, write_shared
from ..process.tasks import start_task
from .peer_replies import read_reply

if TYPE_CHECKING:
    from shardkv.cluster.machine import ClusterMachine
    from shardkv.cluster.topology.nodes import Node, NodeId

    from ..clients.reactor import Reactor
    from ..process.logs import Log
    from .dialling import Dialler

#: How long a node may take to store them; a client's reply waits no longer.
_ANSWER_SECONDS: Final = 3.0
#: The least time between two unasked deliveries to one node.
_PAUSE_SECONDS: Final = 0.5
_AT_ONCE: Final = 64


class ConfigSync:
    """Implements ``shardkv.state.ports.SharedConfigPort``. ``stored`` is called when ``digest`` has changed."""

    def __init__(
        self, config: SharedConfig, path: Path, dialler: Dialler, reactor: Reactor, log: Log, stored: Callable[[], None]
    ) -> None:
        self.config = config
        self.digest = config.digest  #: of the file
        self._former: tuple[bytes, float] = (b"", 0.0)  #: the digest before, and until when others may still have it
        self.users_in_files: Callable[[], Collection[bytes]] = tuple
        self.machine: ClusterMachine
        self._path = path
        self._dialler = dialler
        self._reactor = reactor
        self._log = log
        self._stored = stored
        self._nursery: trio.Nursery
        self._connections = trio.CapacityLimiter(_AT_ONCE)
        self._serving: set[NodeId] = set()
        self._faults: dict[NodeId, str] = {}  #: the last that was logged about each node, this one included

    def start(self, nursery: trio.Nursery) -> None:
        """Begin to serve."""
        if self.config.entries:
            self._write()  # the file may not name this node yet
        self._nursery = nursery

    @property
    def needs_user(self) -> bool:
        """See the port."""
        return not all(self.machine.shares_secret(node.id) for node in self._others())

    def store(self) -> bool:
        """See the port."""
        if (digest := self.config.digest) != self.digest:
            if not self._write():
                return False
            self._former, self.digest = (self.digest, trio.current_time() + _ANSWER_SECONDS), digest
            self._stored()
        return True

    def _write(self, owner: str = "") -> bool:
        myself = self.machine.view.myself
        try:
            write_shared(self._path, self.config.entries, owner or myself)
        except OSError as error:
            self._report(myself, f"{self._path} cannot be written: {error.strerror}")
            return False
        self._report(myself, "")
        return True

    def spread(self, done: Callable[[bool], None]) -> bool:
        """See the port."""
        nodes = [node for node in self._others() if not node.flags & FAILING]
        if nodes:
            sent = dict(self.config.entries)
            replies: dict[NodeId, object] = {}
            finish = partial(self._finish_spreading, sent, replies, done)
            start_task(self._nursery, "Spreading options", self._spread, nodes, pack(sent), replies, afterwards=finish)
            self._reactor.yield_soon()
        else:
            self._drop_deletions(dict(self.config.entries), {})
        return bool(nodes)

    def tie_to_shard(self) -> None:
        """Let the file count only until nodes.conf says that this node was reset, which gives it a new shard."""
        if self.config.entries:
            self._write(shard_mark(self.machine.view.me.shard_id))

    def forget(self) -> None:
        """This node has left its cluster."""
        self.config.leave()
        self.store()

    def differs(self, node_id: NodeId, digest: bytes | None = None) -> None:
        """A node has announced another digest. If it lacks only the latest change, its author gets time to send it."""
        if digest == self._former[0] and trio.current_time() < self._former[1]:
            return
        node = self.machine.view.nodes.get(node_id)
        if self.config.entries and node is not None and node.ip and node_id not in self._serving:
            self._serving.add(node_id)
            finish = partial(self._serving.discard, node_id)
            start_task(self._nursery, "Repeating options", self._catch_up, node, afterwards=finish)

    def _others(self) -> list[Node]:
        view = self.machine.view
        return [node for node in view.nodes.values() if node.id != view.myself and not node.flags & UNKNOWN_YET]

    async def _catch_up(self, node: Node) -> None:
        self.store()
        await self._send(node, pack(self.config.entries), {})
        await trio.sleep(_PAUSE_SECONDS)

    async def _spread(self, nodes: list[Node], packed: bytes, replies: dict[NodeId, object]) -> None:
        async with trio.open_nursery() as nursery:
            for node in nodes:  # A node that misses them gets them through ``differs``.
                start_task(nursery, "Sending options", self._send, node, packed, replies, afterwards=lambda: None)

    def _finish_spreading(self, sent: Entries, replies: dict[NodeId, object], done: Callable[[bool], None]) -> None:
        done(bool(replies))
        self._reactor.flush_woken()
        self._drop_deletions(sent, replies)

    def _drop_deletions(self, sent: Entries, replies: dict[NodeId, object]) -> None:
        """Drop long deleted users if every node has answered with the digest of the entries that were sent."""
        view, digest, in_files = self.machine.view, SharedConfig(sent).digest, set(self.users_in_files())
        for node in view.nodes.keys() - {view.myself}:
            reply = replies.get(node)
            if not isinstance(reply, list) or reply[:1] != [digest]:
                return
            in_files.update(name for name in reply[1:] if isinstance(name, bytes))
        if self.config.drop_deletions(sent, view.nodes, set(map(to_text, in_files))):
            self.store()
            self.spread(lambda is_stored: None)

    async def _send(self, node: Node, packed: bytes, replies: dict[NodeId, object]) -> None:
        fault = ""
        try:
            async with self._connections:
                with trio.fail_after(_ANSWER_SECONDS):
                    replies[node.id] = await self._deliver(node, packed)
        except (OSError, ValueError, HiredisError, trio.BrokenResourceError, trio.TooSlowError) as error:
            fault = str(error) or "it does not answer"
        self._report(node.id, fault and f"The cluster's options and users were not sent to {node.address}: {fault}")

    async def _deliver(self, node: Node, packed: bytes) -> object:
        """Return the node's reply, or raise its error."""
        greeting = [*self._dialler.login(node), (b"CLIENT", b"CAPA", b"cluster")]
        stream, reader = await self._dialler.stream(node), Reader()
        try:
            for requests in (greeting, [(b"_SHARED", packed)]):
                await stream.send_all(b"".join(map(pack_request, requests)))
                for _ in requests:
                    if isinstance(reply := await read_reply(stream, reader, "node"), HiredisError):
                        raise HiredisError(str(reply))
            return reply
        finally:
            await trio.aclose_forcefully(stream)

    def _report(self, node: NodeId, fault: str) -> None:
        last = self._faults.pop(node, "")
        if fault:
            self._faults[node] = fault
            if fault != last:
                self._log("warning", fault)
