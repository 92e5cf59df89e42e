"""Makes a primary catch up with the definitions of the other shards; see ``shardkv.cluster.shared.definitions``.

A primary that has restarted or was promoted takes over what is newer. One without slots has no say: it takes over the
cluster's definitions when it joins, when it starts to import slots, and when it gets its first. Of its own it keeps
only the libraries that the cluster has never had.
"""

from collections.abc import Callable, Sequence
from enum import Enum, auto
from typing import Any, Final

import trio
from hiredis import Reader

from shardkv.cluster.proxy.remote_requests import Plan, RemoteRequest, is_refusal
from shardkv.cluster.shared.definitions import UNKNOWN, Definitions, Entries, Kind, changes, reconciled
from shardkv.cluster.topology.nodes import Node
from shardkv.cluster.topology.view import ClusterView
from shardkv.engine.engine import Engine
from shardkv.errors import ReplyError
from shardkv.state.session import Session
from shardkv.state.sharding.definitions import adopt, definitions_of
from shardkv.values.corruption import Malformed

from ..process.tasks import contained, vital_section
from .proxy.forwarder import RequestForwarder

#: How many shards are asked, so that the restart of a large cluster does not connect all nodes with each other.
_SOURCES: Final = 8
_WAIT_SECONDS: Final = 0.1
_ANSWER_SECONDS: Final = 30.0
#: How long a difference must last before a shard acts on it: a client's change may be on its way here.
_CONFIRM_SECONDS: Final = 0.25
_FIRST_RETRY_SECONDS: Final = 0.25
_LONGEST_RETRY_SECONDS: Final = 15.0


class _Role(Enum):
    STARTING = auto()
    ALONE = auto()  #: no other node has slots
    REPLICA = auto()
    SPARE = auto()
    SHARD = auto()


def _role(view: ClusterView) -> _Role:
    if view.me.is_replica:
        return _Role.REPLICA
    if not any(node.slots and node.id != view.myself for node in view.nodes.values()):
        return _Role.ALONE
    return _Role.SHARD if view.me.slots else _Role.SPARE


class DefinitionSync:
    """Fetches the definitions of other shards when the node's role calls for it."""

    def __init__(
        self,
        engine: Engine,
        forwarder: RequestForwarder,
        views: Callable[[], ClusterView],
        flush: Callable[[], None],
        *,
        newborn: bool,
    ) -> None:
        """``newborn``: the cluster has never served a client, so there is nothing to catch up with."""
        self._engine, self._forwarder, self._views, self._flush = engine, forwarder, views, flush
        self._state = (_Role.ALONE if newborn else _Role.STARTING, False)
        self._wanted = trio.Event()
        self._joining = False  #: its own definitions do not count

    def view_changed(self, view: ClusterView, *, importing: bool = False) -> None:
        """Handle a new view. ``importing``: an atomic slot migration to this node begins."""
        role, before = _role(view), self._state
        self._state = (role, bool(view.importing))
        if role is _Role.SPARE:
            wanted = importing or before != self._state
        else:
            wanted = role is not before[0] and (role is not _Role.SHARD or before[0] is not _Role.ALONE)
        if wanted:
            self._joining = role is _Role.SPARE or (role is _Role.SHARD and before[0] is _Role.SPARE)
            self._wanted.set()

    async def run(self) -> None:
        """Serve until cancelled."""
        while True:
            await self._wanted.wait()
            self._wanted, pause = trio.Event(), _FIRST_RETRY_SECONDS
            while not self._wanted.is_set() and not await self._try_to_catch_up():
                with trio.move_on_after(pause):
                    await self._wanted.wait()
                pause = min(2 * pause, _LONGEST_RETRY_SECONDS)

    async def _try_to_catch_up(self) -> bool:
        with contained("Fetching definitions"):
            return await self._catch_up()
        return False

    async def _catch_up(self) -> bool:
        """Returns False if it has to be tried again."""
        while self._engine.readiness.loading:  # noqa: ASYNC110 - nothing signals the end
            await trio.sleep(_WAIT_SECONDS)
        if self._state[0] not in (_Role.SPARE, _Role.SHARD):
            self._engine.sharding.revisions.saved_at = None
            return True
        before = definitions_of(self._engine.context).entries
        wanted, complete, heard = await self._differences()
        if wanted and self._state[0] is _Role.SHARD:
            await trio.sleep(_CONFIRM_SECONDS)
            first, (wanted, complete, heard) = wanted, await self._differences()
            complete = complete and wanted.items() <= first.items()
            wanted = {name: entry for name, entry in wanted.items() if first.get(name) == entry}
        now = definitions_of(self._engine.context).entries if wanted else {}
        wanted = {name: entry for name, entry in wanted.items() if now.get(name) == before.get(name)}
        if wanted and not self._adopt(wanted):
            return False
        if heard and self._state[0] is _Role.SHARD and not self._wanted.is_set():
            self._joining = False
        if heard and complete:
            self._engine.sharding.revisions.saved_at = None
        return complete

    async def _differences(self) -> tuple[Entries, bool, bool]:
        """What this node has to change, whether all shards have answered, and whether any has told its definitions."""
        view = self._views()
        others = [node for node in view.nodes.values() if node.slots and node.id != view.myself]
        nodes = sorted(others, key=lambda node: (node.failing, -node.slots.bit_count()))[:_SOURCES]
        replies = await self._ask(nodes, (b"_DEFINITIONS",))
        complete = None not in replies
        try:
            shards = [Definitions.unpack(reply) for reply in replies if isinstance(reply, bytes)]
        except Malformed as error:
            self._engine.world.log("warning", f"The definitions of another shard cannot be read: {error}")
            return {}, True, False
        own = definitions_of(self._engine.context)
        if not self._joining:
            wanted = reconciled([own, *shards])
            # A shard that has not answered may still have what FLUSHALL has removed from the others.
            wanted = {
                name: entry for name, entry in wanted.items() if complete or entry.requests or not entry.flushed_at
            }
        else:
            # A library that the cluster has never had was loaded here on purpose.
            unknown = (name for name in own.entries if shards and name[0] is not Kind.LIBRARY)
            wanted = dict.fromkeys(unknown, UNKNOWN) | reconciled(shards)
        return changes(own.entries, wanted), complete, bool(shards)

    def _adopt(self, wanted: Entries) -> bool:
        """Returns False if the node may not write now."""
        engine = self._engine
        if not self._views().me.is_primary or engine.keys.expiring.suspended or engine.readiness.loading:
            return False
        if engine.readiness.busy is not None:
            return False
        database = engine.keys.databases.open(0)
        with vital_section():
            error = engine.commands.apart(database, [b"_SETDEFINITIONS"], lambda: adopt(engine.context, wanted))
        if isinstance(error, ReplyError):
            engine.world.log("warning", f"This node lacks definitions of the cluster: {error.text}")
        else:
            engine.world.log("notice", f"{len(wanted)} definition(s) were brought up to date from other shards")
        self._flush()
        return True

    async def _ask(self, nodes: Sequence[Node], words: Sequence[bytes]) -> list[Any]:
        """The reply of each node; None if it cannot answer now. The connections are closed afterwards."""
        received: list[bytes] = []

        def plan() -> Plan:
            asked = [RemoteRequest((words,), node=node.id, repeatable=True, private=True) for node in nodes]
            received.extend((yield asked))
            return b""

        send, receive = trio.open_memory_channel[bytes | None](1)
        session = Session(id=0, db=self._engine.keys.databases.open(0), created=self._engine.time.now)
        self._forwarder.carry(session, plan(), send.send_nowait)
        self._flush()
        with trio.move_on_after(_ANSWER_SECONDS):
            await receive.receive()
        self._forwarder.disconnect(session)
        return [_decoded(data) for data in received or [b""] * len(nodes)]


def _decoded(data: bytes) -> Any:
    if is_refusal(data) or data.startswith(b"-BUSY"):
        return None
    reader = Reader(replyError=ReplyError)
    reader.feed(data)
    return reader.gets()
