"""A cluster of the last release, in the production configuration, is upgraded under writes."""

import pytest

from shardkv import __version__
from tests.released.released import LAST
from tests.support.production import Production
from tests.support.writers import Writer
from tests.wire.quorum.answers import answer, info

pytestmark = [pytest.mark.wire, pytest.mark.extended]


def push(client, numbers):
    client.must("RPUSH", "numbers", *numbers)
    return numbers


@pytest.mark.parametrize("order", [(2, 1, 0), pytest.param((0, 1, 2), marks=pytest.mark.long)], ids=str)
def test_quorum_durability_holds_through_a_rolling_upgrade(order):
    cluster = Production(durability="quorum", shutdown_on_sigterm="failover")  # The last release derives neither.
    new_programs = [host.program for host in cluster.hosts]
    for host in cluster.hosts:
        host.program = (*LAST.command(), str(host.conf))
    with cluster:
        with Writer(cluster.client, push, pause=0.01) as writer:
            for number in order:
                host = cluster.hosts[number]
                assert info(host, "server")["shardkv_version"] == LAST.version
                assert host.terminate(60) == 0
                writer.goes_on()
                host.program = new_programs[number]
                host.start()
                cluster.wait_until_healthy()
                writer.goes_on()
        assert set(writer.numbers) <= set(map(int, answer(cluster, "LRANGE", "numbers", 0, -1)))
        assert {info(host, "server")["shardkv_version"] for host in cluster.hosts} == {__version__}
