"""Which peers the thread for busy hints is told about, and when."""

import sys
from unittest.mock import Mock

from shardkv_node.cluster import slow_requests
from shardkv_testing.simulation.network import BUS_PORT, Cluster

from shardkv.config import Config


def test_a_new_peer_gets_hints_without_waiting_for_the_periodic_update(monkeypatch):
    thread = Mock(check_in=lambda: 0)
    monkeypatch.setitem(sys.modules, "shardkv_node.clients.hint_thread", Mock(HintThread=lambda: thread))
    monkeypatch.setattr(slow_requests, "is_compiled", lambda *_: True)
    monkeypatch.setattr(slow_requests, "stopwatch", lambda: 1.0)
    world = Cluster(3, node_timeout=2)
    slow = slow_requests.SlowRequests(Mock(config=Config()), Mock(), world.machine("n0"), print, Mock())
    for name in ("n1", "n2"):
        world.meet("n0", name)
        world.wait(2)
        slow.note_sender(world.id(name))
        assert (world.hosts[name].ip, BUS_PORT) in thread.configure.call_args.args[1]
