"""A cluster of the last release is upgraded node by node, while a client writes and its slot moves to and fro."""

from contextlib import nullcontext

import pytest

from shardkv import __version__
from tests.faults.world import World
from tests.released.released import LAST
from tests.released.routing import answered_by
from tests.support.forks import run_admin
from tests.support.processes import Node, wait_for
from tests.support.writers import Writer

pytestmark = [pytest.mark.wire, pytest.mark.extended]

KEY, SLOT = "b", 3300


class Shards(World):
    def create(self, addresses):
        done = run_admin("create-cluster", *addresses, "--replicas", min(len(addresses) // 2 - 1, 2), "--yes")
        assert done.returncode == 0, done.stdout + done.stderr
        if len(addresses) > 6:  # Several shards on one host get no voters by themselves.
            done = run_admin("voters", addresses[0], "--auto", "--yes")
            assert done.returncode == 0, done.stdout + done.stderr

    def check(self, *options):
        first = self.servers[0]
        wait_for(lambda: run_admin("check", f"{first.host}:{first.port}", *options).returncode == 0, 90)

    def push(self, _, numbers):
        answered_by([server for server in self.servers if not server.ended], ("RPUSH", KEY, *numbers))
        return numbers

    def move_the_slot(self):
        source = wait_for(lambda: self.shard_of(KEY), 30)[0]
        target = next(server for server in self.servers if server is not source and self.is_primary(server))
        name = answered_by([target], ("CLUSTER", "MYID"))
        answered_by([source], ("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", name))
        wait_for(lambda: self.shard_of(KEY)[0] is target, 60, "the slot has moved")

    def restart_each_as(self, program, order, writer):
        for server in (self.servers[number] for number in order):
            self.check()
            assert server.terminate(60) == 0
            server.program = program
            self.start(server)
            self.check()
            self.move_the_slot()
            writer.goes_on()


@pytest.mark.parametrize(
    ("durability", "order"),
    [
        ("quorum", (3, 0, 1, 2)),
        ("local", (3, 0, 1, 2)),
        pytest.param("local", (5, 4, 3, 2, 1, 0), marks=pytest.mark.long),
        pytest.param("quorum", range(17, -1, -1), marks=pytest.mark.long),
    ],
    ids=str,
)
def test_no_write_is_lost_on_the_way_there_and_back(durability, order):
    options = {"durability": durability, "shutdown_on_sigterm": "failover", "cluster_node_timeout": 10_000}
    with Shards(LAST, None, ["right"] * len(order), **options) as world:
        with Writer(nullcontext, world.push, pause=0.02) as writer:
            world.restart_each_as(Node.program, order, writer)
            for server in world.servers:
                assert f"shardkv_version:{__version__}".encode() in answered_by([server], ("INFO", "server"))
            world.restart_each_as(LAST.command(), order, writer)
        assert set(writer.numbers) <= set(map(int, answered_by(world.servers, ("LRANGE", KEY, 0, -1))))
        world.check("--data")
