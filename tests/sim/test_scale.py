"""Cost at scale: a thousand nodes form, elect and agree; a node's traffic and CPU time as the cluster grows.

The figures are printed. Simulated seconds say how long people would wait; processor seconds are those of the whole
simulation, the virtual network included.
"""

import gc
import os
import time
from collections.abc import Iterator

import pytest
from shardkv_testing.simulation.network import START, Cluster

from shardkv.cluster.bus.messages import Message
from shardkv.cluster.bus.wire import BUS
from tests.sim.conftest import WITHOUT_LIST
from tests.sim.outages import search

TIMEOUT = 15.0
HEADER_BYTES = 2600
"""Two kilobytes of slots, ids and names."""
ENTRY_BYTES = 110
SECONDS_PER_EVENT = 0.0004


@pytest.fixture(autouse=True)
def _without_collector() -> Iterator[None]:
    """Disable garbage collection: scanning a thousand tables of a thousand nodes would dominate the run time."""
    gc.disable()
    yield
    gc.enable()


def weight(message: Message) -> int:
    """Bytes of a message's frame."""
    return len(BUS.pack(message)) + 4


class Meter:
    """Measures a cluster's activity per node over a period."""

    def __init__(self, world: Cluster) -> None:
        self._world = world
        self._from = (world.now, world.messages, world.bytes, time.process_time())

    def __str__(self) -> str:
        seconds, messages, sent, work = self.measured()
        return (
            f"{messages:.1f} messages and {sent / 1000:.0f} KB a second and node sent, "
            f"{work * 1e3:.1f} ms of processor (in {seconds:.0f} s)"
        )

    def measured(self) -> tuple[float, float, float, float]:
        """Simulated seconds, and messages, bytes and CPU seconds per node and second."""
        now, messages, sent, work = self._from
        world = self._world
        seconds = world.now - now
        each = seconds * len(world.hosts)
        used = time.process_time() - work
        return seconds, (world.messages - messages) / each, (world.bytes - sent) / each, used / each


@pytest.mark.extended
def test_a_node_has_no_more_to_do_than_in_redis_however_many_there_are(seed: int) -> None:
    """Redis pings each node once per half node timeout, with gossip about a tenth of the nodes. We send at most that,
    and pure liveness pings carry no gossip."""
    print()
    for count in (20, 40, 80):
        world = Cluster(count, seed, node_timeout=TIMEOUT)
        world.form_shards(count // 2, 1)
        world.wait(TIMEOUT)
        world.bytes_of = weight
        meter = Meter(world)
        world.wait(TIMEOUT)
        _, messages, sent, _ = meter.measured()
        print(f"{count} nodes: {meter}")
        asked = 1 + count / (TIMEOUT / 2)
        assert messages <= 2 * asked  # and as many answers
        assert sent <= 2 * asked * (HEADER_BYTES + ENTRY_BYTES * max(3, count // 10))


@pytest.mark.extended
def test_a_packet_gossips_about_a_tenth_of_the_nodes(seed: int) -> None:
    world = Cluster(60, seed, node_timeout=TIMEOUT, **WITHOUT_LIST)  # With voters, only news cause gossip.
    world.form()
    told: list[int] = []

    def count_entries(message: Message) -> int:
        told.append(len(getattr(message, "gossip", ())))
        return 0

    world.bytes_of = count_entries
    world.wait(TIMEOUT)
    assert 0 < max(told) <= 6
    world.crash("n1", "n2")
    world.until(lambda: world.failed("n1", "n0") and world.failed("n2", "n0"), 2 * TIMEOUT, "both are found out")
    assert max(told) <= 6 + 2  # plus all suspected nodes


@pytest.mark.long
def test_a_thousand_nodes_elect_and_agree(seed: int) -> None:
    """A quarter of them are primaries with three replicas each, a fifth of which die in one moment."""
    count = int(os.environ.get("NODES", "1000"))
    shards = count // 4
    world = Cluster(count, seed, node_timeout=TIMEOUT)
    began = time.process_time()
    world.form_shards(shards, 3)
    formed, work = world.messages, time.process_time() - began
    print(
        f"\n{count} nodes: formed after {world.now - START:.0f} s with {formed / count:.0f} messages a node "
        f"({work:.0f} s of processor)"
    )
    victims = [f"n{number}" for number in range(shards // 5)]
    heirs = [[f"n{number + shards * turn}" for turn in (1, 2, 3)] for number in range(shards // 5)]
    began = time.process_time()
    world.crash(*victims)

    def replaced() -> bool:
        return all(sum(bool(world.view(successor).me.slots) for successor in shard) == 1 for shard in heirs)

    took = world.until(replaced, 60, "one replica of each takes over")
    agreed = took + world.until(world.agreed, 300, "all agree", every=1.0)
    work = time.process_time() - began
    print(
        f"{len(victims)} primaries lost: replaced after {took:.1f} s, agreed after {agreed:.1f} s, "
        f"{(world.messages - formed) / count:.0f} messages a node ({work:.0f} s of processor)"
    )
    assert took < TIMEOUT + 5.0
    assert world.agreed()
    world.bytes_of = weight
    meter = Meter(world)
    world.wait(TIMEOUT / 3)
    print(f"at peace: {meter}")
    world.check()


@pytest.mark.long
def test_201_nodes_with_a_core_each_serve_two_node_timeouts_after_losing_a_host(seed: int) -> None:
    case = search.Case(seed, "quorum", "steady", "n0", "vanish", shards=67)
    world = search.healthy_world(case)
    for name in world.hosts:
        world.share_processor([name], SECONDS_PER_EVENT)
    world.wait(1)
    assert not search.find_violation(case, world)
