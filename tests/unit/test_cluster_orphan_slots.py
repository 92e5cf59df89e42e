"""Slots of which a node finds keys on its disk."""

from dataclasses import replace

from shardkv.cluster.migration.orphan_slots import claims_of, foreign_slots
from shardkv.cluster.orders import AddSlots
from shardkv.cluster.topology.nodes import MASTER, SLAVE, Node
from shardkv.cluster.topology.view import ClusterView

ME, OTHER = "a" * 40, "b" * 40


def a_view() -> ClusterView:
    """This node has slot 1, the other slot 2, and slot 3 is being imported from it."""
    view = ClusterView.alone(Node(ME, ip="", port=1, bus_port=2, flags=MASTER, shard_id="c" * 40))
    view = view.with_nodes([Node(OTHER, ip="", port=3, bus_port=4, flags=MASTER, shard_id="d" * 40)])
    view = view.assign(ME, 1 << 1).assign(OTHER, 1 << 2 | 1 << 3)
    return replace(view, importing={3: OTHER})


def does_nothing(view: ClusterView, filled: list[int]) -> bool:
    return claims_of(view, filled) == ([], []) and not foreign_slots(view, filled)


def test_unassigned_slots_are_claimed_and_foreign_ones_set_to_importing() -> None:
    orders, said = claims_of(a_view(), [7, 1, 2, 3, 5])
    assert orders == [AddSlots(((5, 5), (7, 7)))]
    assert foreign_slots(a_view(), [7, 1, 2, 3, 5]) == 1 << 2
    assert said == [
        "I have keys for unassigned slot 5. Taking responsibility for it.",
        "I have keys for unassigned slot 7. Taking responsibility for it.",
    ]
    assert does_nothing(a_view(), [1, 3])


def test_strays_are_no_claim() -> None:
    assert does_nothing(replace(a_view(), strays=1 << 5 | 1 << 2), [2, 5])


def test_a_primary_that_was_replaced_while_it_loaded_claims_nothing() -> None:
    assert does_nothing(a_view().amend(OTHER, shard_id="c" * 40), [2])


def test_a_replica_claims_nothing() -> None:
    view = a_view()
    assert does_nothing(view.amend(ME, primary=OTHER, flags=SLAVE), [5, 2])
