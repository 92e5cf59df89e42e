"""The phases of a node, from loading to stopping. ``serving.py`` takes a cluster node through them."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

from .view import ClusterView


class Phase(Enum):
    """The values are those of INFO's ``shardkv_phase``."""

    LOADING = "loading"
    FOLLOWING = "following"  #: a replica
    CAMPAIGNING = "campaigning"  #: a replica that stands for election
    IDLE = "idle"  #: a primary without slots
    COMPARING = "comparing"  #: the owner of slots, whose data may be older than another copy's
    AWAITING_LEASE = "awaiting-lease"  #: most voters do not back it yet, or any more
    AWAITING_LEADERSHIP = "awaiting-leadership"  #: most nodes have not recorded its in-sync set
    SERVING = "serving"
    RESIGNING = "resigning"  #: its writes wait while a replica takes over
    STOPPING = "stopping"


class Standing(NamedTuple):
    """A node's phase, and why it does not answer clients as its role requires; empty if it does."""

    phase: Phase
    reason: str = ""


@dataclass(slots=True)
class Health:
    """What ``failure_detection.assess`` remembers."""

    due: float
    newborn: bool = False
    """The cluster has never served a client, so this node cannot have missed any change."""
    backed: bool = False
    """Most voters are reachable, and no other node can have replaced this one."""
    minority_until: float = -1e18
    assessed: ClusterView | None = None
    scan_paused_until: float = 0.0
