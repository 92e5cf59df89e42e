"""Says which acknowledged writes a failure can lose. The log, the dashboard and ``shardkv-admin`` show that."""

from enum import StrEnum
from typing import Final

from ..config import Config


class Persistence(StrEnum):
    """How a node stores its writes, from the safest way to the least safe. The first three are ``appendfsync``."""

    ALWAYS = "always"
    EVERYSEC = "everysec"
    NO = "no"
    SNAPSHOTS = "snapshots"
    NONE = "none"


ON_DISK: Final = {
    Persistence.ALWAYS: "Each write is on the primary's disk before its reply, so a crash or a power cut loses none. "
    "appendfsync everysec is faster, but can lose two seconds of writes.",
    Persistence.EVERYSEC: "A power cut can lose two seconds of writes. appendfsync always prevents that.",
    Persistence.NO: "A power cut loses the writes that the kernel still holds. appendfsync always prevents that.",
    Persistence.SNAPSHOTS: "A crash loses the writes since the last snapshot, unless a replica takes over. "
    "appendonly yes prevents that.",
    Persistence.NONE: "A restart loses all writes, unless a replica takes over. appendonly yes prevents that.",
}
WITH_QUORUM: Final = "Each write is on the in-sync replicas before its reply, so a failover loses none."
ON_REPLICA: Final = "This node is a replica, so the options of its primary decide what a crash can lose."


def without_quorum(reason: str) -> str:
    """The sentence for a cluster with ``durability local``."""
    return f"A failover can lose writes, because {reason}. durability quorum prevents that."


def persistence_of(config: Config) -> Persistence:
    """The way that is in force."""
    if config.appendonly:
        return Persistence(config.appendfsync)
    return Persistence.SNAPSHOTS if config.save else Persistence.NONE
