"""Whether this node's data plane is compiled: the rounds of the reactor over the engine's lane."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Protocol

from shardkv.engine.lane import make_lane

if TYPE_CHECKING:
    from shardkv.engine.engine import Engine
    from shardkv.state.session import Session

    from .connection import Connection
    from .poller import Poller
    from .rounds import Rounds


class RoundsHost(Protocol):
    """The methods of the reactor that the compiled rounds and the lane call."""

    def attend_to(self, fd: int, bits: int) -> None: ...
    def leave(self, connection: Connection, data: bytes) -> None: ...
    def answered(self, connection: Connection) -> None: ...
    def raised(self, connection: Connection, error: Exception) -> None: ...
    def gone(self, connection: Connection) -> None: ...
    def settle(self) -> None: ...
    def may_answer(self) -> bool: ...
    def send_out(self, connection: Connection) -> None: ...
    def hold(self, replies: list[tuple[Connection, bytes]]) -> None: ...


def make_rounds(
    engine: Engine,
    reactor: RoundsHost,
    poller: Poller,
    answered: list[Connection],
    woken: dict[Session, None],
    postponed: dict[Session, None],
) -> Rounds | None:
    """The compiled rounds, or None where there are none or ``SHARDKV_PURE`` is set: the reactor has its own."""
    if os.environ.get("SHARDKV_PURE"):
        return None
    lane = make_lane(engine, reactor)
    if lane is None:
        return None
    from .rounds import Rounds

    return Rounds(lane, reactor, engine, poller.fileno(), answered, woken, postponed)
