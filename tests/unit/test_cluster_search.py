"""Which addresses a node probes for missing peers. Whole-cluster scenarios are in ``tests/sim``."""

from random import Random

import pytest

from shardkv.cluster.bus.messages import Ping
from shardkv.cluster.effects import Connect, Disconnect, Log, Resolve, Send
from shardkv.cluster.events import LinkLost, LinkUp, Received, Resolved, Tick
from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.settings import Settings
from shardkv.cluster.topology.nodes import Node
from shardkv.cluster.topology.view import ClusterView
from tests.unit.searching_node import ME, OTHER, START, STRANGER, pong


class Lone:
    """A node whose only peer has changed its address."""

    def __init__(self, mine: str = "10.0.0.1", theirs: str = "10.0.0.2", seeds: tuple[str, ...] = ("kv",)) -> None:
        nodes = [
            Node(ME, ip=mine, port=7000, bus_port=17000),
            Node(OTHER, ip=theirs, port=7000, bus_port=17000, hostname="b.kv"),
        ]
        view = ClusterView.alone(nodes[0]).with_nodes(nodes[1:])
        settings = Settings(node_timeout=2.0, seeds=tuple((name, 17000) for name in seeds))
        self.machine = ClusterMachine(view, settings, Random(1), START)
        self.now = START
        self.asked: list[tuple[tuple[str, int], ...]] = []

    def live(self, seconds: float) -> None:
        """Let time pass; whatever is dialled meanwhile refuses."""
        end = self.now + seconds
        while self.now < end:
            self.now = min(max(self.machine.deadline, self.now + 0.001), end)
            for effect in self.machine.handle(Tick(), self.now):
                if isinstance(effect, Resolve):
                    self.asked.append(effect.hosts)
                elif isinstance(effect, Connect):
                    self.machine.handle(LinkLost(effect.link), self.now)

    def dials(self, *ips: str) -> list[Connect]:
        """What is dialled when a seed turns out to have these addresses."""
        event = Resolved(tuple((ip, 17000) for ip in ips))
        return [effect for effect in self.machine.handle(event, self.now) if isinstance(effect, Connect)]


def test_discovery_resolves_seeds_and_missing_hostnames_with_backoff() -> None:
    node = Lone()
    node.live(10)
    assert {frozenset(hosts) for hosts in node.asked} == {frozenset({("kv", 17000), ("b.kv", 17000)})}
    assert 8 <= len(node.asked) <= 14  # after 0.1, 0.3, 0.7, 1.5 s and then every second
    alone = Lone(seeds=())
    alone.live(10)
    assert alone.asked == []


def test_a_known_node_is_found_and_an_unknown_one_ignored() -> None:
    node = Lone()
    node.live(0.5)
    links = {dial.ip: dial.link for dial in node.dials("10.0.0.8", "10.0.0.9")}
    for link in links.values():
        (greeting,) = node.machine.handle(LinkUp(link), node.now)
        assert isinstance(greeting, Send)
        assert isinstance(greeting.message, Ping)  # a MEET would ask an unknown node to join
    effects = node.machine.handle(Received(links["10.0.0.8"], pong(STRANGER), "10.0.0.8", "10.0.0.1"), node.now)
    assert Disconnect(links["10.0.0.8"]) in effects
    assert ["Ignoring unknown node" in effect.text for effect in effects if isinstance(effect, Log)] == [True]
    effects = node.machine.handle(Received(links["10.0.0.9"], pong(OTHER), "10.0.0.9", "10.0.0.1"), node.now)
    assert Disconnect(links["10.0.0.9"]) not in effects
    assert {known.id: known.ip for known in node.machine.view.nodes.values()} == {ME: "10.0.0.1", OTHER: "10.0.0.9"}
    assert node.machine.liveness()[OTHER].connected
    node.live(1.1)
    assert node.dials("10.0.0.8", "10.0.0.9") == []  # no node is missing now


@pytest.mark.parametrize(
    ("mine", "theirs", "found", "dialled"),
    [
        ("10.0.0.1", "10.0.0.2", ["10.0.0.1", "10.0.0.9"], ["10.0.0.9"]),  # the first is its own
        ("10.0.0.1", "10.0.0.2", ["2001:db8::9", "10.0.0.9"], ["10.0.0.9"]),
        ("2001:db8::1", "2001:db8::2", ["2001:db8::9", "10.0.0.9"], ["2001:db8::9"]),
        ("10.0.0.1", "10.0.0.2", ["2001:db8::9"], ["2001:db8::9"]),
        ("10.0.0.1", "10.0.0.2", ["127.0.0.1"], []),  # it would be wrong for nodes of other hosts
        ("127.0.0.1", "127.0.0.1", ["127.0.0.1"], []),
        ("127.0.0.1", "127.0.0.1", ["127.0.0.2"], ["127.0.0.2"]),
        ("127.0.0.1", "127.0.0.1", ["10.0.0.9"], ["10.0.0.9"]),
    ],
)
def test_only_addresses_that_are_of_use_to_all_are_asked_at(
    mine: str, theirs: str, found: list[str], dialled: list[str]
) -> None:
    node = Lone(mine, theirs)
    node.live(0.5)
    assert [dial.ip for dial in node.dials(*found)] == dialled
