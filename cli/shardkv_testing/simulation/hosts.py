"""A simulated host: its disk, its data and its connections."""

from dataclasses import dataclass, field
from typing import Any

from shardkv.cluster.bus.messages import Header
from shardkv.cluster.effect_order import EffectOrder
from shardkv.cluster.effects import (
    Deliver,
)
from shardkv.cluster.events import (
    Progress,
)
from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.settings import Settings
from shardkv.cluster.topology.view import ClusterView

from .processors import Processor


class Link:
    """One connection: its two ends and its link number at each."""

    __slots__ = ("_silence", "accepted", "acceptor", "busy_until", "dialled", "dialler", "header", "latest", "open")

    def __init__(self, dialler: str, dialled: int, acceptor: str, accepted: int) -> None:
        self.dialler, self.dialled = dialler, dialled
        self.acceptor, self.accepted = acceptor, accepted
        self.open = True
        self.latest: dict[str, float] = {}
        self.busy_until = 0.0  #: when the dialler's published messages have been sent
        self.header: Header | None = None  #: the last one that the dialler has sent
        self._silence = (0.0, 0.0)

    def note_silence(self, now: float) -> float:
        """This second's probe has had no answer. Returns for how long that has been so."""
        first, last = self._silence
        self._silence = (first if now < last + 2 else now), now
        return now - self._silence[0]

    def other(self, name: str) -> tuple[str, int]:
        """The other end and the link's number there."""
        if name == self.dialler:
            return self.acceptor, self.accepted
        return self.dialler, self.dialled


@dataclass
class Host:
    """A simulated machine, which outlives the node process that runs on it."""

    name: str
    ip: str
    disk: ClusterView
    settings: Settings
    unwritten: ClusterView | None = None
    """A view that is not on disk yet."""
    disk_seconds: float = 0.0
    """How long a write of nodes.conf takes."""
    disk_waited: float = 0.0
    """The sum of those times."""
    disk_is_full: bool = False
    machine: ClusterMachine | None = None
    effects: EffectOrder | None = None
    links: dict[int, Link] = field(default_factory=dict)
    accepted: int = 0
    lives: int = 0
    tick_at: float = float("inf")
    skew: float = 0.0
    routed: ClusterView | None = None
    following: str | None = None
    source: str = ""
    """The address that it replicates from."""
    dropped: list[tuple[int, ...]] = field(default_factory=list)
    keys: dict[int, set[str]] = field(default_factory=dict)
    """Its keys by slot, in scenarios that track keys."""
    delivered: list[Deliver] = field(default_factory=list)
    counting: int | None = None
    """The slots of a ``CountKeys`` to answer before its next event."""
    logs: list[str] = field(default_factory=list)
    answers: dict[int, Any] = field(default_factory=dict)
    data: list[int] = field(default_factory=list)
    """What was written here, in order; the replication offset is its length."""
    copy_of: str | None = None
    """The primary that this replica has fully synced with since its start."""
    byte_at: float = 0.0
    """When the last byte of the primary's stream came."""
    paused_until: float = 0.0
    processor: Processor | None = None

    def may_sync(self, primary: Host, now: float, *, replaces_data: bool) -> bool:
        """Whether this replica asks a running primary for a sync, and gets one. The nodes' own rules decide that."""
        assert self.machine is not None
        assert primary.machine is not None
        return self.machine.may_ask_for_sync and primary.gives_sync(now, replaces_data=replaces_data)

    def gives_sync(self, now: float, *, replaces_data: bool) -> bool:
        """Whether this node runs, and would serve a replica that asks it."""
        machine = self.machine
        return machine is not None and not machine.why_give_no_sync(now + self.skew, replaces_data=replaces_data)

    def replicate(self, primary: Host, now: float) -> None:
        """One step of replication from a running, reachable primary."""
        if self.copy_of != primary.name:
            if not self.may_sync(primary, now, replaces_data=primary.data[: len(self.data)] != self.data):
                return
            self.copy_of, self.byte_at = primary.name, now
            self.data = list(primary.data)
        elif len(primary.data) > len(self.data) and primary.data[: len(self.data)] == self.data:
            self.data, self.byte_at = list(primary.data), now
        elif primary.data != self.data:
            self.copy_of = None  # another history: a full sync next time
        elif now - self.byte_at >= 10:
            self.byte_at = now

    def progress(self, now: float) -> Progress:
        """The state of its data, as a node reports it to its machine."""
        silence = now - self.byte_at if self.copy_of is not None else None
        keys = len(self.data) + sum(map(len, self.keys.values()))
        state = None if self.machine is None else self.machine.slot_state
        return Progress(len(self.data), keys=keys, silence=silence, linked=self.copy_of is not None, replicated=state)
