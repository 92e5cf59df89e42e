"""Chooses which of a node's files a start loads: the one with the latest data.

A snapshot that the user has put in place counts as the latest, since that is how Redis restores a backup. If the
options ask for one file and the other one is the latest, the wish is ambiguous, and the node does not start.
"""

from dataclasses import dataclass
from enum import Enum, auto
from pathlib import PurePath

from ..config import Config
from ..config.derivation import demands_aof, forbids_aof
from .snapshot_record import Relation


class Ambiguous(Exception):
    """The options and the files disagree; ``str()`` names both ways to go on."""


class Choice(Enum):
    """What a start loads. A file that does not exist has no keys."""

    SNAPSHOT = auto()
    AOF = auto()
    AOF_THAT_STAYS_ON = auto()  #: on a cache
    AOF_IF_SNAPSHOT_IS_SAME = auto()  #: as after the stop of another server; otherwise see ``foreign_snapshot``


@dataclass(frozen=True, slots=True)
class FoundSnapshot:
    """A snapshot on disk."""

    changed: float  #: the Unix time when the file was last written, moved or given another owner


@dataclass(frozen=True, slots=True)
class FoundAof:
    """An AOF on disk, and what its record says (``snapshot_record``)."""

    path: PurePath  #: how the paths of its files begin
    written: float  #: the Unix time of its last write
    has_record: bool = False
    was_switched_off: bool = False
    is_outdated: bool = False  #: a snapshot has been saved that has later writes
    relation: Relation | None = None  #: of the snapshot on disk to the AOF as it is now; None if that is not recorded
    ends_at_snapshot: bool = False  #: nothing was written after the recorded snapshot, so any other one came later


def ignores_aof(config: Config) -> bool:
    """Whether the options say that the node keeps nothing, so that it does not even look for an AOF."""
    return forbids_aof(config) and not config.save


def choose(config: Config, snapshot: FoundSnapshot | None, aof: FoundAof | None) -> Choice:
    """The first rule that fits decides. Raises Ambiguous."""
    as_given = Choice.AOF if demands_aof(config) else Choice.SNAPSHOT
    if aof is None:
        return Choice.SNAPSHOT
    if aof.is_outdated:
        return as_given if snapshot is None else Choice.SNAPSHOT
    if snapshot is not None:
        if not aof.has_record:
            return as_given
        if aof.relation is Relation.SAME:
            return Choice.AOF if _continues_aof(config) else Choice.SNAPSHOT
        if aof.relation is None and (aof.ends_at_snapshot or snapshot.changed > aof.written):
            return Choice.AOF_IF_SNAPSHOT_IS_SAME if demands_aof(config) else Choice.SNAPSHOT
    if config.appendonly or aof.was_switched_off:
        return Choice.AOF
    if forbids_aof(config):
        raise Ambiguous(
            f"appendonly is no, but the AOF {aof.path} has writes that no snapshot has. To load them, start with "
            f"appendonly yes. To go on without them, move the files {aof.path}* elsewhere"
        )
    return Choice.AOF_THAT_STAYS_ON


def _continues_aof(config: Config) -> bool:
    """Whether a node prefers its AOF to a snapshot with the same data. The snapshot loads sooner, and only it has the
    replication ID of a standalone node. But a cluster relies on the marks in the AOF, and the history on its times."""
    return config.appendonly and (demands_aof(config) or config.cluster_enabled or config.aof_timestamp_enabled)


def foreign_snapshot(snapshot: PurePath, aof: PurePath) -> Ambiguous:
    """The refusal for a backup, or for the snapshot of a server that has run without the AOF."""
    return Ambiguous(
        f"appendonly is yes, but the snapshot {snapshot} was put in place after the last write to the AOF {aof}, and "
        f"has other data. To load the snapshot, move the files {aof}* elsewhere. To load the AOF, move the snapshot "
        "elsewhere"
    )
