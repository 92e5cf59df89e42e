"""Output that many clients wait for counts once in ``used_memory``, and in full for the limits of each client."""

import re
import socket
from collections.abc import Callable
from contextlib import ExitStack

import pytest

import shardkv
from tests.support.processes import Node, wait_for
from tests.support.wire import Client

pytestmark = pytest.mark.wire

SIZE = 8_000_000
READERS = 12


def field(client: Client, name: str) -> int:
    return int(re.findall(rf"\n{name}:(\d+)", client.raw("INFO").decode())[0])


def connect(stack: ExitStack, port: int) -> list[Client]:
    readers = [stack.enter_context(Client("127.0.0.1", port, resp3=True, timeout=60)) for _ in range(READERS)]
    for reader in readers:
        reader.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 256 * 1024)
    return readers


@pytest.mark.parametrize("requests", ["GET a", "MGET a b", "MULTI;GET a;EXEC", "CLIENT TRACKING ON;GET a"])
def test_a_value_counts_for_its_readers_only_after_its_key_is_gone(
    start_node: Callable[..., Node], requests: str
) -> None:
    node = start_node()
    with node.client() as client, ExitStack() as stack:
        client.must("SET", "a", bytes(SIZE))
        *first, last = map(str.split, requests.split(";"))
        for reader in connect(stack, node.port):
            reader.pipeline(first)
            reader.send(*last)
            assert reader.pending(20)
        assert SIZE < field(client, "used_memory") < 1.5 * SIZE
        assert sum(map(int, re.findall(rb" omem=(\d+)", client.raw("CLIENT", "LIST")))) > 2 * SIZE
        client.must("DEL", "a")
        assert SIZE < field(client, "used_memory") < 1.5 * SIZE
        stack.close()
        wait_for(lambda: field(client, "mem_clients_normal") == 0)


@pytest.mark.parametrize("size", [2000, SIZE])
@pytest.mark.parametrize("is_invalidation", [False, True])
def test_a_message_counts_once(start_node: Callable[..., Node], size: int, is_invalidation: bool) -> None:
    node, text = start_node(), bytes(size)
    with node.client() as client, ExitStack() as stack:
        readers = connect(stack, node.port)
        for reader in readers:
            reader.send(*(("CLIENT", "TRACKING", "ON", "BCAST") if is_invalidation else ("SUBSCRIBE", "news")))
            reader.read()
        for _ in range(SIZE // size):
            client.must(*(("SET", text, 1) if is_invalidation else ("PUBLISH", "news", text)))
        assert 0 < field(client, "mem_clients_normal") < 1.5 * SIZE
        for _ in range(SIZE // size):
            assert readers[0].read()[-1] in (text, [text])
        for reader in readers[1:]:
            reader.close()
        wait_for(lambda: field(client, "mem_clients_normal") == 0)


def test_replies_that_wait_for_a_quorum_share_their_value() -> None:
    options = {"durability": "quorum", "min_replicas_to_write": 1, "cluster_node_timeout": 60_000}
    with shardkv.Cluster(shards=1, replicas=1, **options) as cluster, ExitStack() as stack:
        primary = cluster.primary_of("a")
        client = stack.enter_context(Client(primary.host, primary.port))
        wait_for(lambda: client("SET", "a", bytes(SIZE)) == "OK", 60)
        readers = connect(stack, primary.port)
        for reader in readers:
            reader.send("GETEX", "a", "EX", 1000)  # As a write, it always waits for the replica.
            reader.send("GET", "a")
            assert reader.pending(20)
        assert field(client, "mem_clients_normal") < SIZE / 2
        assert [readers[0].read(), readers[0].read()] == [bytes(SIZE)] * 2
        client.must("CONFIG", "SET", "client-output-buffer-limit", f"normal {SIZE} 0 0")
        readers[0].send("GETEX", "a", "EX", 1000)
        assert readers[0].hung_up(20)
