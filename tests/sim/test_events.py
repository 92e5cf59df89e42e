"""The simulator gives a machine every kind of event that a real node does."""

from typing import get_args

from shardkv.cluster.events import Event
from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.orders import SendPublish
from tests.sim.outages.stories import move_a_slot
from tests.sim.outages.world import OutageWorld


def test_no_event_is_left_out(seed, monkeypatch):
    seen, handle = set(), ClusterMachine.handle

    def note(machine, event, now):
        seen.add(type(event))
        return handle(machine, event, now)

    monkeypatch.setattr(ClusterMachine, "handle", note)
    world = OutageWorld(seed, quorum=True, shards=2)
    move_a_slot(world)
    world.wait(2)
    world.compute("n3", 1)
    world.load_keys("n0", [16000])
    world.reconfigure("n0", seeds=(("n1", 17000),))
    world.bandwidth = 1e5
    world.order("n0", SendPublish(b"news", b"text", sharded=False))
    world.crash("n1", "n2")
    world.wait(2)
    assert seen == set(get_args(Event.__value__))
