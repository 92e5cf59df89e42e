"""While a redirect is in effect, no request reaches a real server, also on a connection that was open before."""

import asyncio
from collections.abc import Iterator

import pytest
import redis
import redis.asyncio

import shardkv
from tests.support.any_cluster import ask, place
from tests.support.processes import Node

pytestmark = pytest.mark.wire


@pytest.fixture(scope="module")
def real() -> Iterator[Node]:
    with Node(save="") as node:
        ask(node, "SET", "order", "paid")
        yield node


@pytest.mark.parametrize("single", [False, True])
def test_an_open_connection_follows_each_redirect(real: Node, single: bool) -> None:
    first, second = shardkv.InProcess(), shardkv.InProcess()
    with redis.Redis(real.host, real.port, single_connection_client=single) as application:
        for _ in range(2):  # In between, it connects to the real server again.
            assert application.get("order") == b"paid"
            with first.redirect():
                application.pipeline().flushdb().set("test", 1).execute()
                with second.redirect(place(real)):
                    application.set("test", 2)
    assert [each.client().get("test") for each in (first, second)] == [b"1", b"2"]
    assert ask(real, "KEYS", "*") == [b"order"]


def test_an_open_connection_of_asyncio_follows_too(real: Node) -> None:
    engine = shardkv.InProcess()

    async def work() -> None:
        async with redis.asyncio.Redis(host=real.host, port=real.port) as application:
            await application.ping()
            with engine.redirect():
                await application.flushdb()
                await application.set("test", 1)
            assert await application.get("order") == b"paid"

    asyncio.run(work())
    assert (engine.client().keys(), ask(real, "KEYS", "*")) == ([b"test"], [b"order"])


def test_the_connections_that_are_not_redirected_stay_open(real: Node) -> None:
    with shardkv.Server() as server, redis.Redis(real.host, real.port) as unlisted:
        for client, addresses in ((server.client(), ()), (shardkv.client(), ()), (unlisted, ("cache:6379",))):
            before = client.client_id()
            with shardkv.InProcess().redirect(*addresses):
                assert client.client_id() == before


@pytest.mark.parametrize("library", ["redis", "valkey"])
@pytest.mark.parametrize("is_listed", [False, True])
def test_a_sentinel_client_reaches_the_engine(real: Node, library: str, is_listed: bool) -> None:
    plain, asynchronous = (pytest.importorskip(f"{library}.{name}") for name in ("sentinel", "asyncio.sentinel"))
    engine, sentinels = shardkv.InProcess(), [(real.host, real.port)]

    async def work() -> None:
        manager = asynchronous.Sentinel(sentinels)
        async with manager.master_for("orders") as master, manager.slave_for("orders") as replica:
            assert (await master.incr("visits"), await replica.get("visits")) == (2, b"2")

    with engine.redirect(*[place(real)] * is_listed):
        manager = plain.Sentinel(sentinels, min_other_sentinels=2)
        with manager.master_for("orders", password="of production") as master, manager.slave_for("orders") as replica:
            assert (master.incr("visits"), replica.get("visits")) == (1, b"1")
        asyncio.run(work())
    assert engine.client().get("visits") == b"2"
    assert ask(real, "KEYS", "*") == [b"order"]
