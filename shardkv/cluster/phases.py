"""The phases of a node, from loading to stopping. ``serving.py`` takes a cluster node through them."""

from __future__ import annotations

from enum import Enum
from typing import NamedTuple


class Phase(Enum):
    """What a node is doing or waiting for. The values are those of ``shardkv_phase`` in INFO."""

    LOADING = "loading"
    FOLLOWING = "following"  #: a replica
    CAMPAIGNING = "campaigning"  #: a replica that stands for election
    IDLE = "idle"  #: a primary without slots
    COMPARING = "comparing"  #: a primary whose data may be older than another copy's
    AWAITING_LEASE = "awaiting-lease"  #: most voters do not back it yet, or any more
    AWAITING_LEADERSHIP = "awaiting-leadership"  #: most acceptors have not recorded its in-sync set
    SERVING = "serving"
    RESIGNING = "resigning"  #: its writes wait while a replica takes over
    GIVEN_UP = "given-up"  #: the cluster has continued without it
    STOPPING = "stopping"


class Standing(NamedTuple):
    """A node's phase, and the reason why it does not answer clients as its role requires. The reason is empty if it
    does answer."""

    phase: Phase
    reason: str = ""
