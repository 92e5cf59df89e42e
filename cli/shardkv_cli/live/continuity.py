"""Decides whether a primary of the source still has the writes that were imported from it. No I/O.

A restart from an older snapshot and a failover to a lagging replica look the same: the primary names the imported
history as its second one, which ends before the last imported write.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from enum import IntEnum

from ..survey.view import parse_info
from .servers import ids_of

#: A replication id, and the offset at which the last write that the target may have ends.
Reached = tuple[str, int]


class Continuity(IntEnum):
    """How a primary relates to what was imported. The worst is the greatest."""

    INTACT = 0  #: its differences from the target are later writes
    UNKNOWN = 1  #: it has restarted without its replication id, or is another server
    SET_BACK = 2  #: it has lost writes


def continuity_of(info: str, reached: Iterable[Reached], known: Collection[str]) -> Continuity:
    """Judge a primary by its INFO. ``reached`` may include other shards. ``known``: all ids that the source has had."""
    facts = parse_info(info)
    ends = {
        facts.get("master_replid2"): int(facts.get("second_repl_offset", "0")) - 1,
        facts.get("master_replid"): int(facts.get("master_repl_offset", "0")),
    }
    if covered := [ends[history] >= offset for history, offset in reached if history in ends]:
        return Continuity.INTACT if all(covered) else Continuity.SET_BACK
    if facts.get("run_id") in known:  # A primary takes a new id when it frees its backlog.
        return Continuity.INTACT
    # If it has a known id, it has branched off before the history that was imported last.
    return Continuity.UNKNOWN if ids_of(info).isdisjoint(known) else Continuity.SET_BACK
