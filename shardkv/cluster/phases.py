"""The phases of a node, from loading to stopping. ``serving.py`` takes a cluster node through them."""

from enum import Enum
from typing import Final, NamedTuple, Self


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


class ReasonCode(Enum):
    """Why a node does not answer clients, for programs. The values are those of ``shardkv_not_ready_code`` in INFO."""

    NONE = ""
    LOADING = "loading"
    STOPPING = "stopping"
    JUST_STARTED = "just-started"
    NOT_JOINED = "not-joined"
    CLUSTER_DOWN = "cluster-down"
    CUT_OFF = "cut-off"  #: from the primary that is named
    GIVEN_UP = "given-up"
    REPLACED = "replaced"
    AWAITING_COPIES = "awaiting-copies"  #: the nodes that are named may have more data
    BETTER_COPY = "better-copy"  #: the node that is named has more data
    NO_LEASE = "no-lease"
    NO_LEADERSHIP = "no-leadership"
    TOO_FEW_REPLICAS = "too-few-replicas"
    OUTSIDE_SET = "outside-in-sync-set"
    STALE = "stale"
    REFUSES_SYNC = "refuses-full-sync"
    DISK_FAULT = "disk-fault"
    BUSY_SCRIPT = "busy-script"


class Reason(str):
    """A sentence for people. Programs use its ``code``, and the IDs of the ``nodes`` that it is about."""

    code: ReasonCode
    nodes: tuple[str, ...]

    def __new__(cls, sentence: str = "", code: ReasonCode = ReasonCode.NONE, nodes: tuple[str, ...] = ()) -> Self:
        reason = super().__new__(cls, sentence)
        reason.code, reason.nodes = code, nodes
        return reason


NO_REASON: Final = Reason()
IS_LOADING: Final = Reason("it is loading its data", ReasonCode.LOADING)
JUST_STARTED: Final = Reason("it has just started", ReasonCode.JUST_STARTED)


class Standing(NamedTuple):
    """A node's phase, and the reason why it does not answer clients as its role requires. The reason is empty if it
    does answer."""

    phase: Phase
    reason: Reason = NO_REASON
