"""Gives a primary without slots the search definitions of the cluster, so that it can index the keys it will get."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import trio

from shardkv.cluster.proxy.remote_requests import Plan, RemoteRequest
from shardkv.cluster.view import ClusterView
from shardkv.engine.engine import Engine
from shardkv.errors import ReplyError
from shardkv.state.session import Session

from .proxy import RequestForwarder

_DEFINITIONS: Final = [b"_FT.DEFINITIONS"]
_RETRY_SECONDS: Final = 0.1


class SearchDefinitions:
    """Fetches them when the node first sees another shard, and again when it starts to import slots."""

    def __init__(
        self, engine: Engine, forwarder: RequestForwarder, views: Callable[[], ClusterView], flush: Callable[[], None]
    ) -> None:
        self._engine, self._forwarder, self._views, self._flush = engine, forwarder, views, flush
        self._state = (False, False)
        self._wanted = trio.Event()

    def view_changed(self, view: ClusterView, *, importing: bool = False) -> None:
        """Handle a new view. ``importing``: an atomic slot migration to this node begins."""
        spare = view.me.is_primary and not view.me.slots and any(node.slots for node in view.nodes.values())
        before, self._state = self._state, (spare, bool(view.importing))
        if spare and (importing or before != self._state):
            self._wanted.set()

    async def run(self) -> None:
        """Serve until cancelled."""
        while True:
            await self._wanted.wait()
            self._wanted = trio.Event()
            while self._engine.readiness.loading or not await self._adopt():  # noqa: ASYNC110 - a retry
                await trio.sleep(_RETRY_SECONDS)

    async def _adopt(self) -> bool:
        """Returns False if it has to be tried again."""
        view = self._views()
        others = (node.slots for node in view.nodes.values() if node.id != view.myself)
        largest = max(others, key=int.bit_count, default=0)
        if not largest or view.me.is_replica or self._engine.commands.look_up(_DEFINITIONS) is None:
            return True
        own = self._call(_DEFINITIONS)
        reply = await self._fetch(largest.bit_length() - 1)
        if reply is None or reply.startswith((b"-CLUSTERDOWN", b"-LOADING")) or self._call(_DEFINITIONS) != own:
            return False
        if reply.startswith(b"$") and self._views().me.is_primary:  # a node of an older version answers with an error
            theirs = reply[reply.index(b"\n") + 1 : -2]
            if theirs != own and isinstance(error := self._call([b"_FT.ADOPT", theirs]), ReplyError):
                self._engine.world.log("warning", f"The cluster's search indexes cannot be created here: {error.text}")
            self._flush()
        return True

    def _call(self, words: list[bytes]) -> Any:
        engine = self._engine
        return engine.commands.apart(engine.keys.databases.open(0), words, lambda: engine.commands.run_inside(words))

    async def _fetch(self, slot: int) -> bytes | None:
        def plan() -> Plan:
            return (yield [RemoteRequest((_DEFINITIONS,), slot, repeatable=True)])[0]

        send, receive = trio.open_memory_channel[bytes | None](1)
        session = Session(id=0, db=self._engine.keys.databases.open(0), created=self._engine.time.now)
        self._forwarder.carry(session, plan(), send.send_nowait)
        self._flush()
        return await receive.receive()
