"""Chooses which replicas a leader wants in its in-sync set, so that writes stay fast. Any choice is safe, because
``leading.py`` changes the set by the rules of ``durability.py``.

Say that A is the primary, and B and C are its replicas. If C falls behind B (``state/replication/pace.py``), A drops C
from the set. C keeps following A as a *standby*, and returns once it has kept pace for a while. If B then falls behind,
fails or announces that it stops, A takes C in its place.

However slow they are, the set keeps the replicas that the shard needs. It needs at least one, and as many as
``min-replicas-to-write`` asks for. It also needs one that may be elected, and one on another host.
"""

from collections.abc import Callable
from math import inf
from typing import TYPE_CHECKING

from ..busy import is_busy
from ..timing import FIRST_TRIAL, FORGIVEN, HOLD_UP, LONGEST_TRIAL, SILENCE, STALL_SECONDS, TRIAL
from ..topology.nodes import NOFAILOVER, Node, NodeId
from .in_sync import Copy, CopyState

if TYPE_CHECKING:
    from ..core import Core


def usable(core: Core, members: tuple[Copy, ...]) -> list[CopyState]:
    """Return the replicas that could be in the set. These are the members that answer, and others that have
    caught up, unless they have been forgotten.

    A replica gets more time if it applies a slow write, if it is about to take over, or if the set cannot do without
    it. A busy one counts as answering in the first case and in the last."""
    patience = core.settings.node_timeout * SILENCE
    fit = [
        state
        for state in core.data.copies
        if state.copy.node in core.peers and (state.copy in members or state.caught_up)
    ]
    prompt = min(HOLD_UP, patience)
    is_needed = sum(state.late < prompt for state in fit) < core.settings.min_replicas

    def answers(state: CopyState) -> bool:
        if is_needed or _follows_slow_write(core, state):
            return state.late < patience or is_busy(core, state.copy.node)
        return state.late < (patience if state.copy.node == core.manual.pausing_for else prompt)

    return list(filter(answers, fit))


def _follows_slow_write(core: Core, state: CopyState) -> bool:
    """A write that is slow on a replica has been slow here, just before the replica fell silent."""
    return core.now - state.late <= core.stalled_until + 2 * STALL_SECONDS


def choose(core: Core, members: tuple[Copy, ...], replicas: list[CopyState]) -> list[CopyState]:
    """Return those of the usable replicas that should be in the set."""
    chosen = [state for state in replicas if _is_welcome(core, state, is_member=state.copy in members)]
    if len(chosen) == len(replicas):
        return chosen
    reserve = sorted(
        (state for state in replicas if state not in chosen),
        key=lambda state: (_is_leaving(core, state.copy), state.behind, state.copy not in members, -state.steady),
    )
    for suits, count in _needs(core, core.view.me):
        missing = count - sum(suits(state.copy) for state in chosen)
        chosen += [state for state in reserve if suits(state.copy) and state not in chosen][: max(missing, 0)]
    return chosen


def _is_welcome(core: Core, state: CopyState, *, is_member: bool) -> bool:
    """Whether a replica belongs in the set even if the shard could do without it."""
    peer = core.peers.get(state.copy.node)
    if peer is None or peer.id == core.manual.pausing_for:
        return True  # A successor must be a member.
    if state.behind or _is_leaving(core, state.copy):
        return False
    return is_member or state.steady >= _trial(core, state.copy)


def _is_leaving(core: Core, copy: Copy) -> bool:
    return core.now < core.as_primary.selection.leaving.get(copy.node, 0.0)


def _trial(core: Core, copy: Copy) -> float:
    count, last = core.as_primary.selection.departures.get(copy.node, (0, -inf))
    if core.now >= last + FORGIVEN:
        return FIRST_TRIAL
    return min(TRIAL * 2.0 ** min(count - 1, 16), LONGEST_TRIAL)


def _needs(core: Core, primary: Node) -> list[tuple[Callable[[Copy], bool], int]]:
    """Return the kinds of replicas that the shard needs, and how many of each kind the set keeps if it can."""
    nodes = core.view.nodes

    def is_electable(copy: Copy) -> bool:
        return copy.node in nodes and not nodes[copy.node].flags & NOFAILOVER

    def is_remote(copy: Copy) -> bool:
        return copy.node in nodes and nodes[copy.node].ip != primary.ip

    return [
        (lambda copy: is_electable(copy) and is_remote(copy), 1),
        (is_electable, 1),
        (is_remote, 1),
        (lambda copy: True, max(1, core.settings.min_replicas)),
    ]


def can_spare(core: Core, primary: Node, replicas: list[NodeId], leaving: NodeId) -> bool:
    """Whether the set of any shard keeps the replicas that it needs if one of these working replicas leaves it."""
    noted = core.view.in_sync.get(primary.shard_id)
    if noted is None or not noted.copies:
        return True
    members = [copy for copy in noted.copies if copy.node in replicas]
    staying = [copy for copy in members if copy.node != leaving]
    return len(staying) >= max(1, core.settings.min_replicas) and all(
        sum(map(suits, staying)) >= min(count, sum(map(suits, members))) for suits, count in _needs(core, primary)
    )


def note_choice(core: Core, members: tuple[Copy, ...], replicas: list[CopyState], wanted: tuple[Copy, ...]) -> bool:
    """Count the departures from ``members`` to the new set ``wanted``. Returns whether the standbys have changed."""
    state, before = core.as_primary.selection, core.as_primary.selection.standby
    outside = [replica.copy for replica in replicas if replica.copy not in wanted]
    for copy in outside:
        if copy in members and not _is_leaving(core, copy):
            count, last = state.departures.get(copy.node, (0, -inf))
            state.departures[copy.node] = (count + 1 if core.now < last + FORGIVEN else 1, core.now)
    state.outside = {copy: -inf if copy in members else state.outside.get(copy, core.now) for copy in outside}
    waited = (copy for copy, since in state.outside.items() if core.now >= since + TRIAL)
    state.standby = tuple(waited) if len(wanted) > 1 else ()
    return state.standby != before
