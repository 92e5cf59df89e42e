"""A standalone replica does not report keys as missing only because it has not received them yet."""

import pytest

from tests.support.ports import free_port
from tests.support.processes import wait_for
from tests.support.replication import link_is_up, link_to

pytestmark = pytest.mark.wire

READS = (("GET", "k"), ("KEYS", "*"), ("EVAL", "return redis.call('GET', 'k')", 0))


def test_reads_are_refused_until_the_first_sync(start_node):
    primary = start_node(repl_diskless_sync_delay=0)
    with start_node(replicaof=f"127.0.0.1 {free_port()}").client() as client:
        assert ["MASTERDOWN" in client(*words).text for words in READS] == [True] * 3
        assert (client("PING"), client("DBSIZE"), client("EVAL", "return 1", 0)) == ("PONG", 0, 1)
        link_to(primary, client)
        primary.kill()
        wait_for(lambda: not link_is_up(client))
        assert [client(*words) for words in READS] == [None, [], None]


def test_a_replica_serves_the_keys_that_it_has_and_a_promoted_one_serves_at_once(start_node):
    with start_node().client() as client:
        client.must("REPLICAOF", "127.0.0.1", free_port())
        client.must("REPLICAOF", "NO", "ONE")
        client.must("SET", "k", "v")
        client.must("REPLICAOF", "127.0.0.1", free_port())
        assert [client(*words) for words in READS] == [b"v", [b"k"], b"v"]


def test_a_given_option_asks_for_the_replies_of_redis(start_node):
    with start_node(replicaof=f"127.0.0.1 {free_port()}", replica_serve_stale_data="yes").client() as client:
        assert [client(*words) for words in READS] == [None, [], None]
