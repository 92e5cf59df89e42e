"""Stores the cluster's options and users, and sends them to other nodes; see ``shardkv.cluster.shared_config``.

They go to a node's client port. It takes them only from a login by the cluster's secret; where the nodes log in as a
user, from whoever may change them there anyway.

A node announces the digest of what it has *stored*, so the others repeat what it has failed to write.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio
from hiredis import HiredisError

from shardkv.cluster.nodes import FAILING, UNKNOWN_YET
from shardkv.cluster.shared_config import SharedConfig, pack

from ..disk.shared_config_file import write_shared
from ..process.faults import start_unless_stopping
from .migration.by_key_connections import Route

if TYPE_CHECKING:
    from shardkv.cluster.machine import ClusterMachine
    from shardkv.cluster.nodes import Node, NodeId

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

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Serve until cancelled."""
        if self.config.entries:
            self._write()  # the file may not name this node yet
        async with trio.open_nursery() as self._nursery:
            task_status.started()
            await trio.sleep_forever()

    @property
    def needs_user(self) -> bool:
        """See the port."""
        return not all(self.machine.shares_secret(node.id) for node in self._others())

    def store(self) -> bool:
        """See the port."""
        if (digest := self.config.digest) != self.digest:
            if not self._write():
                return False
            self.digest = digest
            self._stored()
        return True

    def _write(self) -> bool:
        myself = self.machine.view.myself
        try:
            write_shared(self._path, self.config.entries, myself)
        except OSError as error:
            self._report(myself, f"{self._path} cannot be written: {error.strerror}")
            return False
        self._report(myself, "")
        return True

    def spread(self, done: Callable[[bool], None]) -> bool:
        """See the port."""
        nodes = [node for node in self._others() if not node.flags & FAILING and self.machine.shares_config(node.id)]
        if nodes:
            start_unless_stopping(self._nursery, self._spread, nodes, done)
            self._reactor.yield_soon()
        return bool(nodes)

    def forget(self) -> None:
        """This node has left its cluster."""
        self.config.leave()
        self.store()

    def differs(self, node_id: NodeId) -> None:
        """A node has announced another digest."""
        node = self.machine.view.nodes.get(node_id)
        if self.config.entries and node is not None and node.ip and node_id not in self._serving:
            self._serving.add(node_id)
            start_unless_stopping(self._nursery, self._catch_up, node)

    def _others(self) -> list[Node]:
        view = self.machine.view
        return [node for node in view.nodes.values() if node.id != view.myself and not node.flags & UNKNOWN_YET]

    async def _catch_up(self, node: Node) -> None:
        self.store()
        await self._send(node, [])
        await trio.sleep(_PAUSE_SECONDS)
        self._serving.discard(node.id)

    async def _spread(self, nodes: list[Node], done: Callable[[bool], None]) -> None:
        reached: list[Node] = []
        async with trio.open_nursery() as nursery:
            for node in nodes:
                nursery.start_soon(self._send, node, reached)
        done(bool(reached))
        self._reactor.flush_woken()

    async def _send(self, node: Node, reached: list[Node]) -> None:
        try:
            async with self._connections:
                with trio.fail_after(_ANSWER_SECONDS):
                    fault = await self._deliver(node)
        except (OSError, ValueError, HiredisError, trio.BrokenResourceError, trio.TooSlowError) as error:
            fault = str(error) or "it does not answer"
        self._report(node.id, fault and f"The cluster's options and users were not sent to {node.address}: {fault}")
        if not fault:
            reached.append(node)

    async def _deliver(self, node: Node) -> str:
        """Returns the node's error, if any."""
        greeting = [*self._dialler.login(node), (b"CLIENT", b"CAPA", b"cluster")]
        route = Route(await self._dialler.stream(node), trio.current_time())
        try:
            replies = await route.ask(greeting)
            if not any(isinstance(reply, HiredisError) for reply in replies):
                replies = await route.ask([(b"_SHARED", pack(self.config.entries))])
        finally:
            await trio.aclose_forcefully(route.stream)
        return next((str(reply) for reply in replies if isinstance(reply, HiredisError)), "")

    def _report(self, node: NodeId, fault: str) -> None:
        if fault and self._faults.get(node) != fault:
            self._log("warning", fault)
        self._faults[node] = fault
