"""Plans slot moves for resharding and rebalancing. No I/O.

A plan is an ordered tuple of ``Move``s, one per slot. Plans are computed from the current state, so an interrupted one
is simply recomputed and has fewer moves.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from shardkv.cluster.clients.front import FRONT_SLOT

from ..slots import to_ranges
from ..survey.reports import NodeReport, slots_of


class MoveError(ValueError):
    """The request cannot be met; ``str()`` is the reason."""


@dataclass(frozen=True, slots=True)
class Move:
    """One slot goes from one primary to another."""

    slot: int
    source: NodeReport
    target: NodeReport


def _moves_the_front(node: NodeReport, slot: int) -> bool:
    """Whether moving a slot away would disconnect the clients of the endpoint ports."""
    return slot == FRONT_SLOT and node.failure is None and bool(node.endpoint_port)


def reshard(sources: Sequence[NodeReport], target: NodeReport, count: int) -> tuple[Move, ...]:
    """``count`` slots from these primaries to ``target``, each giving in proportion to what it has. Raises
    MoveError."""
    held = {source.line.id: sorted(slots_of(source), key=partial(_moves_the_front, source)) for source in sources}
    total = sum(map(len, held.values()))
    if target.line.id in held:
        raise MoveError("a node cannot give slots to itself")
    if not 0 < count <= total:
        raise MoveError(f"{count} slots were requested from nodes that have {total}")
    shares = shares_of({source.line.id: float(len(held[source.line.id])) for source in sources}, count)
    return tuple(
        Move(slot, source, target) for source in sources for slot in held[source.line.id][: shares[source.line.id]]
    )


def drain(source: NodeReport, others: Sequence[NodeReport]) -> tuple[Move, ...]:
    """All slots of a primary to the others, the emptiest of them first. Raises MoveError."""
    slots = slots_of(source)
    if slots and not others:
        raise MoveError(f"there is no other primary to take the slots of {source.address}")
    return tuple(Move(slot, source, taker) for slot, taker in spread(slots, others).items())


def spread(slots: Sequence[int], others: Sequence[NodeReport]) -> dict[int, NodeReport]:
    """A new owner for each slot, so that these primaries end up as even as possible."""
    counts = {node.line.id: node.line.slot_count for node in others}
    shares = dict.fromkeys(counts, 0)
    for _ in slots:
        taker = min(counts, key=lambda node: (counts[node], node))
        counts[taker] += 1
        shares[taker] += 1
    takers = (node for node in others for _ in range(shares[node.line.id]))  # each gets a contiguous range
    return dict(zip(slots, takers, strict=True))


def shares_of(weights: Mapping[str, float], total: int) -> dict[str, int]:
    """Split ``total`` into integers by weight, using the largest remainder method."""
    weight = sum(weights.values())
    if weight <= 0:
        raise MoveError("no primary has a weight above zero")
    exact = {node: total * part / weight for node, part in weights.items()}
    shares = {node: int(part) for node, part in exact.items()}
    for node in sorted(exact, key=lambda node: (shares[node] - exact[node], node))[: total - sum(shares.values())]:
        shares[node] += 1
    return shares


def rebalance(
    primaries: Sequence[NodeReport], weights: Mapping[str, float], costs: Mapping[int, float], threshold: float
) -> tuple[Move, ...]:
    """The moves after which every primary carries its share of the ``costs`` of the slots (1 each: slots are counted).

    Nothing moves if all primaries are within ``threshold`` percent of their shares. Slots go from the one that carries
    most above its share to the one most below, as long as that brings both nearer to it. They go in ranges, since every
    gap lengthens the slot tables that nodes and clients exchange. Raises MoveError.
    """
    by_id = {node.line.id: node for node in primaries}
    held = {node.line.id: slots_of(node) for node in primaries}
    load = {node: sum(costs.get(slot, 0.0) for slot in slots) for node, slots in held.items()}
    total, weight = sum(load.values()), sum(weights.values())
    if weight <= 0:
        raise MoveError("no primary has a weight above zero")
    goal = {node: total * weights[node] / weight for node in by_id}
    if all(abs(load[node] - goal[node]) <= max(goal[node], 1.0) * threshold / 100 for node in by_id):
        return ()
    moves: list[Move] = []

    def neediest() -> str:
        return min((node for node in by_id if weights[node]), key=lambda node: (load[node] - goal[node], node))

    def give(giver: str, taker: str, slots: Sequence[int]) -> None:
        cost = sum(costs.get(slot, 0.0) for slot in slots)
        held[giver] = sorted(set(held[giver]).difference(slots))
        load[giver] -= cost
        load[taker] += cost
        moves.extend(Move(slot, by_id[giver], by_id[taker]) for slot in sorted(slots))

    givers = set(by_id)
    while givers:
        giver, taker = max(givers, key=lambda node: (load[node] - goal[node], node)), neediest()
        gap = min(load[giver] - goal[giver], goal[taker] - load[taker])
        movable = [slot for slot in held[giver] if not _moves_the_front(by_id[giver], slot)]
        ends = [_fitting(slots, costs, gap) for slots in (movable, movable[::-1])]
        if any(ends):
            give(giver, taker, min(filter(None, ends), key=len))
        else:
            givers.remove(giver)
    for giver in (node for node in by_id if not weights[node]):
        for first, last in to_ranges(held[giver]):
            give(giver, neediest(), range(first, last + 1))
    return tuple(moves)


def _fitting(slots: Sequence[int], costs: Mapping[int, float], gap: float) -> list[int]:
    """The first slots that fill the gap; the last may overshoot by up to half its cost. Those that are too costly are
    left out. Empty slots come along if they lie between two others that are taken."""
    taken: list[int] = []
    empty: list[int] | None = None
    for slot in slots:
        cost = costs.get(slot, 0.0)
        if not cost:
            if empty is not None:
                empty.append(slot)
        elif cost < 2 * gap - 1e-9:
            taken += [*(empty or ()), slot]
            gap, empty = gap - cost, []
        else:
            empty = None
    return taken


def summary(moves: Iterable[Move]) -> dict[tuple[str, str], list[int]]:
    """The moves by (source, target) address."""
    found: dict[tuple[str, str], list[int]] = {}
    for move in moves:
        found.setdefault((str(move.source.address), str(move.target.address)), []).append(move.slot)
    return found
