"""The tool's client and a node never wait for each other to read."""

import os

import pytest
import trio
from shardkv_cli.access import Access
from shardkv_cli.address import Address
from shardkv_cli.client import Closed, NoAnswer, connect

from tests.support.processes import Node

pytestmark = pytest.mark.wire

VALUE = os.urandom(1 << 20)


def test_a_batch_may_have_more_replies_than_a_node_buffers() -> None:
    async def exchange(node: Node) -> None:
        async with connect(Address(node.host, node.port), Access(timeout=60)) as client:
            await client.ask("SET", "a", VALUE)
            requests = [("GET", "a")] * 100 + [("SET", "b", VALUE)] * 30
            assert await client.many(requests) == [VALUE] * 100 + [b"OK"] * 30
            with pytest.raises(Closed):
                await client.many([("QUIT",), *requests])

    with Node(save="") as node:
        trio.run(exchange, node)


@pytest.mark.parametrize(("megabytes", "seconds"), [(1, "0.1"), (25, "0.3")])
def test_a_large_request_gets_more_time(megabytes: int, seconds: str) -> None:
    async def exchange(node: Node) -> None:
        async with connect(Address(node.host, node.port), Access(timeout=60)) as client:
            node.pause()
            client.timeout = 0.1
            with pytest.raises(NoAnswer, match=f"within {seconds} s"):
                await client.call("SET", "a", VALUE * megabytes)

    with Node(save="") as node:
        trio.run(exchange, node)
