"""The plans that move slots: pure, so no sockets here."""

import itertools
from collections import Counter
from dataclasses import replace
from random import Random

import pytest
from shardkv_cli.cluster.migration.atomic import groups
from shardkv_cli.commands.fix import repairs
from shardkv_cli.planning.slot_moves import Move, MoveError, drain, rebalance, reshard, shares_of
from shardkv_cli.slots import to_ranges
from shardkv_cli.survey.reports import AnsweringNode, NodeReport, Survey, slots_of
from shardkv_cli.survey.view import NodeLine

from shardkv.cluster.clients.front import FRONT_SLOT

ONES = dict.fromkeys(range(16384), 1.0)


def primary(number: int, *ranges: tuple[int, int], migrating: object = (), importing: object = ()) -> NodeReport:
    """A primary with these slots, as it sees itself."""
    line = NodeLine(
        f"{number}" * 40, "127.0.0.1", 7000 + number, 17000 + number, ("master",), None, number, True, ranges
    )
    own = NodeLine(
        *(line.id, line.host, line.port, line.bus_port, ("myself", "master"), None, number, True, ranges),
        migrating,  # type: ignore[arg-type]  # the stars hide the places
        importing,  # type: ignore[arg-type]  # as above
    )
    return AnsweringNode(line, line.address, (own,), "ok", 0)


THREE = [primary(1, (0, 5460)), primary(2, (5461, 10922)), primary(3, (10923, 16383))]


def after(nodes: list[NodeReport], moves: tuple[Move, ...]) -> Counter[str]:
    """How many slots each has once the moves are made."""
    counts = Counter({node.line.id: node.line.slot_count for node in nodes})
    for move in moves:
        counts[move.source.line.id] -= 1
        counts[move.target.line.id] += 1
    return counts


def test_a_reshard_takes_from_each_in_proportion() -> None:
    new = primary(4)
    moves = reshard(THREE, new, 4096)
    assert after([*THREE, new], moves)[new.line.id] == 4096
    assert max(Counter(move.source.line.id for move in moves).values()) == 1366
    assert len({move.slot for move in moves}) == 4096


@pytest.mark.parametrize("count", [0, 20000])
def test_more_slots_than_there_are_is_refused(count: int) -> None:
    with pytest.raises(MoveError):
        reshard(THREE[:1], THREE[1], count)


@pytest.mark.parametrize(("keys", "steps"), [(0, 1), (10, 1), (20, 2), (500, 11)])
def test_slots_between_the_same_two_nodes_migrate_together(keys: int, steps: int) -> None:
    """``keys`` are in each slot."""
    moves = rebalance([*THREE, primary(4)], dict.fromkeys([f"{number}" * 40 for number in (1, 2, 3, 4)], 1.0), ONES, 2)
    together = list(groups(moves, dict.fromkeys(range(16384), keys)))
    assert sorted(move.slot for group in together for move in group) == sorted(move.slot for move in moves)
    assert all(len({(move.source.line.id, move.target.line.id) for move in group}) == 1 for group in together)
    assert len(together) == 3 * steps  # three nodes give 1365 slots each


def test_a_removed_primary_hands_out_all_its_slots_evenly_and_in_ranges() -> None:
    moves = drain(THREE[0], THREE[1:])
    assert len(moves) == 5461
    counts = after(THREE, moves)
    assert counts[THREE[0].line.id] == 0
    assert abs(counts[THREE[1].line.id] - counts[THREE[2].line.id]) <= 1
    assert sum(a.target is not b.target for a, b in itertools.pairwise(moves)) == 1
    with pytest.raises(MoveError):
        drain(THREE[0], [])


def test_an_even_cluster_is_left_alone() -> None:
    assert rebalance(THREE, dict.fromkeys((n.line.id for n in THREE), 1.0), ONES, 2.0) == ()


def test_a_new_primary_gets_its_share_by_weight() -> None:
    nodes = [*THREE, primary(4)]
    weights = dict.fromkeys((node.line.id for node in nodes), 1.0)
    assert set(after(nodes, rebalance(nodes, weights, ONES, 2.0)).values()) == {4096}
    weights[nodes[3].line.id] = 2.0
    assert after(nodes, rebalance(nodes, weights, ONES, 2.0))[nodes[3].line.id] == pytest.approx(6553, abs=2)
    weights[nodes[3].line.id] = 0.0
    assert after(nodes, rebalance(nodes, weights, ONES, 2.0))[nodes[3].line.id] == 0


def test_by_keys_the_heavy_slots_are_spread() -> None:
    costs = dict.fromkeys(range(30), 100.0)
    moves = rebalance(THREE, dict.fromkeys((n.line.id for n in THREE), 1.0), costs, 2.0)
    assert len(moves) == 20
    assert Counter(move.target.line.id for move in moves) == {THREE[1].line.id: 10, THREE[2].line.id: 10}


@pytest.mark.parametrize(("keys", "most"), [(None, 3), (300, 8), (200_000, 12)])
def test_one_shard_grows_into_three_with_few_ranges(keys: int | None, most: int, seed: int) -> None:
    nodes = [primary(1, (0, 16383)), primary(2), primary(3)]
    costs = ONES if keys is None else Counter(Random(seed).choices(range(16384), k=keys))
    owners = dict.fromkeys(range(16384), nodes[0])
    for move in rebalance(nodes, {node.line.id: 1.0 for node in nodes}, costs, 2.0):
        owners[move.slot] = move.target
    held = [[slot for slot, owner in owners.items() if owner is node] for node in nodes]
    assert sum(len(to_ranges(slots)) for slots in held) <= most
    for slots in held:
        assert sum(costs[slot] for slot in slots) == pytest.approx(sum(costs.values()) / 3, rel=0.02)


def test_a_primary_of_weight_zero_gives_up_its_empty_and_its_heavy_slots_too() -> None:
    weights = {node.line.id: float(node is not THREE[0]) for node in THREE}
    assert after(THREE, rebalance(THREE, weights, {7: 1000.0, 9: 1.0, 6000: 5.0}, 2.0))[THREE[0].line.id] == 0


def test_shares_add_up() -> None:
    assert sum(shares_of({"a": 1, "b": 1, "c": 1}, 100).values()) == 100
    with pytest.raises(MoveError):
        shares_of({"a": 0}, 1)


def test_the_leftovers_of_an_interrupted_move_are_found_and_fixed() -> None:
    one, two, three = "1" * 40, "2" * 40, "3" * 40
    nodes = (
        primary(1, (0, 5460), migrating=((5, two), (6, three))),
        primary(2, (5461, 10922), importing=((5, one), (7, one))),
        primary(3, (10923, 16382), importing=((5, one), (7, one))),
    )
    found = repairs(Survey(nodes[0].address, nodes))
    assert [(repair.how, repair.slot, repair.source, repair.target) for repair in found] == [
        ("finish", 5, nodes[0], nodes[1]),
        ("return", 5, nodes[1], nodes[2]),  # the first importer has keys too
        ("close", 6, nodes[0], None),
        ("return", 7, nodes[0], nodes[1]),
        ("return", 7, nodes[0], nodes[2]),
        ("assign", 16383, None, None),
    ]
    assert slots_of(nodes[2])[-1] == 16382


def test_a_slot_is_not_closed_at_its_source_while_the_target_may_have_its_keys() -> None:
    nodes = (primary(1, (0, 8191), migrating=((5, "3" * 40), (8191, "2" * 40))), primary(2, (8191, 16383)))
    found = repairs(Survey(nodes[0].address, nodes))
    assert [(repair.how, repair.slot) for repair in found] == [("finish", 8191), ("wait", 5)]


def test_the_slot_of_the_front_moves_only_when_its_owner_gives_all() -> None:
    old, new = replace(primary(1, (0, 16383)), endpoint_port=6379), primary(2)
    for kept in (1, 0):
        balanced = rebalance([old, new], {old.line.id: kept, new.line.id: 16384 - kept}, ONES, 0)
        for moves in (balanced, reshard([old], new, 16384 - kept)):
            assert ONES.keys() - {move.slot for move in moves} == set([FRONT_SLOT] * kept)
