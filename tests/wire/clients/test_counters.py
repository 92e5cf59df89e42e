"""What INFO reports about requests that are over before anybody asks."""

import socket

import pytest
from shardkv_testing.cluster import Cluster

from tests.support.wire import Client
from tests.support.wire_replies import Refusal

pytestmark = pytest.mark.wire


def field(client: Client, name: str) -> int:
    return int(client.must("INFO", "all").split(f"\n{name}:".encode())[1].split()[0])


@pytest.mark.parametrize("size", [200_000, 5_000_000])
def test_a_large_request_counts_as_a_recent_input_buffer(start_node, size):
    node = start_node()
    with node.client() as client, node.client() as monitoring:
        client.must("SET", "k", "x" * size)
        assert size * 0.9 < field(monitoring, "client_recent_max_input_buffer") < size * 1.1


def test_a_protocol_error_is_counted(start_node):
    node = start_node()
    with socket.create_connection((node.host, node.port)) as client, node.client() as monitoring:
        client.sendall(b"*1\r\n$x\r\n")
        assert client.recv(1000).startswith(b"-ERR Protocol error")
        assert field(monitoring, "total_error_replies") == 1


def test_the_errors_of_scripts_across_shards_are_counted_once():
    scripts = (
        "return redis.call('SET', KEYS[1], ARGV[1])",
        "redis.call('GET', KEYS[1]) return redis.call('INCRBY', KEYS[2], 'x')",
        "return redis.error_reply('REFUSED by the script')",
        "error('failed')",
    )
    with Cluster(shards=3, replicas=0, single_endpoint=True) as cluster:
        nodes = [Client(node.host, node.port) for node in cluster.nodes]
        with nodes[0], nodes[1], nodes[2]:
            others = ("EVALSHA " + 40 * "0" + " 2 a b", "EVAL syntax( 2 a b", "FCALL missing 2 a b", "MSET a b c")
            for request in (*(("EVAL", script, 2, "a", "b") for script in scripts), *map(str.split, others)):
                before = sum(field(node, "total_error_replies") for node in nodes)
                reply = nodes[0](*request)
                assert isinstance(reply, Refusal)
                assert reply.code in ("ERR", "REFUSED", "NOSCRIPT")
                assert sum(field(node, "total_error_replies") for node in nodes) == before + 1, request
