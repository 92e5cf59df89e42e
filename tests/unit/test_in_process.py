"""redis-py's clients on an engine in this process, sync and asyncio, and the clock that a test moves."""

import asyncio
import select
import threading
import time
from datetime import timedelta
from typing import Any

import pytest
import redis
import redis.asyncio
from redis.backoff import NoBackoff
from redis.retry import Retry

import shardkv
from shardkv.config import ConfigFault

SOON = 10.0
NEVER = Retry(NoBackoff(), 0)


@pytest.fixture
def client() -> Any:
    """A client of a new engine, with text in its replies."""
    return shardkv.client(decode_responses=True)


def test_the_test_controls_the_clock_of_the_engine() -> None:
    client = shardkv.client()
    client.set("greeting", "hello", ex=60)
    client.clock.advance(minutes=2)
    assert client.get("greeting") is None
    assert client.dbsize() == 0


def test_the_clock_freezes_resumes_and_never_goes_back() -> None:
    source = [1000.0]
    clock = shardkv.Clock(lambda: source[0])
    clock.advance(5)
    clock.freeze()
    source[0] += 100
    assert clock.seconds == 1005.0
    clock.advance(timedelta(seconds=1))
    clock.resume()
    source[0] += 1
    assert clock.seconds == 1007.0
    with pytest.raises(ValueError, match="cannot go back"):
        clock.advance(-1)


def test_expiry_events_reach_their_subscribers() -> None:
    client = shardkv.client()
    client.config_set("notify-keyspace-events", "Ex")
    events = client.pubsub(ignore_subscribe_messages=True)
    events.psubscribe("__keyevent@0__:expired")
    client.set("session", "ada", ex=3600)
    client.clock.advance(hours=2)
    while (message := events.get_message(timeout=SOON)) is None:
        pass
    assert message["data"] == b"session"


def test_a_client_that_waits_is_served_by_another_thread(client: Any) -> None:
    got: list[object] = []
    worker = threading.Thread(target=lambda: got.append(client.blpop(["jobs"], timeout=SOON)))
    worker.start()
    while client.info("clients")["blocked_clients"] == 0:
        time.sleep(0.001)
    client.rpush("jobs", "paint the fence")
    worker.join()
    assert got == [("jobs", "paint the fence")]


def test_a_wait_ends_by_its_time_also_by_that_of_the_test() -> None:
    client = shardkv.client()
    assert client.blpop(["jobs"], timeout=0.05) is None
    client.clock.freeze()
    got: list[object] = []
    worker = threading.Thread(target=lambda: got.append(client.blpop(["jobs"], timeout=3)))
    worker.start()
    while client.info("clients")["blocked_clients"] == 0:
        time.sleep(0.001)
    client.clock.advance(4)
    worker.join(SOON)
    assert got == [None]


def test_transactions_scripts_pipelines_and_large_values(client: Any) -> None:
    with client.pipeline() as pipe:
        pipe.watch("a")
        client.set("a", 1)
        pipe.multi()
        pipe.incr("a")
        with pytest.raises(redis.WatchError):
            pipe.execute()
    assert client.eval("return redis.call('INCR', KEYS[1])", 1, "a") == 2
    large = "x" * 3_000_000
    client.set("large", large)
    assert client.get("large") == large


def test_clients_of_one_engine_share_keys_and_others_do_not() -> None:
    server: Any = shardkv.InProcess()
    one, two = server.client(), server.client(db=1)
    one.set("a", 1)
    assert two.get("a") is None
    assert one.move("a", 1)
    assert two.get("a") == b"1"
    assert shardkv.client().get("a") is None


def test_options_are_those_of_a_node() -> None:
    client = shardkv.InProcess(maxmemory="1mb", maxmemory_policy="noeviction").client()
    with pytest.raises(redis.exceptions.OutOfMemoryError):
        client.set("large", "x" * 2_000_000) and client.set("next", 1)
    with pytest.raises(ConfigFault, match="maxmemry"):
        shardkv.InProcess(maxmemry="1mb")


def test_a_client_thrown_out_connects_again(client: Any) -> None:
    client.ping()
    client.execute_command("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "no")
    assert client.ping()


def test_clients_of_asyncio_wait_listen_and_share_keys() -> None:
    async def story() -> None:
        server: Any = shardkv.InProcess()
        client = server.async_client(decode_responses=True)
        assert await client.set("name", "ada")
        waiting = asyncio.ensure_future(client.blpop(["jobs"], timeout=SOON))
        await asyncio.sleep(0.01)
        server.client().rpush("jobs", "1")
        assert list(await waiting) == ["jobs", "1"]
        assert await client.blpop(["jobs"], timeout=0.05) is None
        async with client.pubsub(ignore_subscribe_messages=True) as listener:
            await listener.subscribe("news")
            thread = threading.Thread(target=lambda: server.client().publish("news", "hi"))
            await listener.get_message(timeout=SOON)
            thread.start()
            while (message := await listener.get_message(timeout=SOON)) is None:
                pass
            thread.join()
            assert message["data"] == "hi"
        await client.aclose()

    asyncio.run(story())


def test_a_cluster_client_finds_all_slots_here() -> None:
    server: Any = shardkv.InProcess(cluster_enabled=True)
    client = server.cluster_client()
    client.set("a", 1)
    assert client.get("a") == b"1"
    with pytest.raises(redis.exceptions.ClusterCrossSlotError):
        server.client().mget("a", "b")


def test_every_connection_is_led_here_while_it_lasts() -> None:
    server: Any = shardkv.InProcess()
    with server.redirect("cache:6379"):
        redis.Redis.from_url("redis://cache:6379/0").set("a", 1)

        async def read() -> Any:
            client = redis.asyncio.from_url("redis://cache:6379/0")
            value = await client.get("a")
            await client.aclose()
            return value

        assert asyncio.run(read()) == b"1"
        with pytest.raises(redis.ConnectionError):
            redis.Redis(port=1, retry=NEVER).ping()
    assert server.client().get("a") == b"1"
    with pytest.raises(redis.ConnectionError):
        redis.Redis(port=1, retry=NEVER).ping()


def test_a_reply_makes_the_descriptor_readable() -> None:
    """This is how kombu's loop waits for BRPOP."""
    server: Any = shardkv.InProcess()
    connection = server.client().connection_pool.get_connection()
    connection.send_command("BRPOP", "jobs", 0)
    sock = connection._sock
    assert not select.select([sock], [], [], 0)[0]
    server.client().lpush("jobs", "one")
    assert select.select([sock], [], [], SOON)[0]
    assert connection.read_response() == [b"jobs", b"one"]
    connection.send_command("BRPOP", "jobs", 0.05)
    assert select.select([sock], [], [], SOON)[0]
    assert connection.read_response() is None
    assert not select.select([sock], [], [], 0)[0]
    connection.disconnect()


def test_snapshots_are_noted(client: Any) -> None:
    client.set("a", 1)
    assert client.bgsave()
    assert client.info("persistence")["rdb_changes_since_last_save"] == 0


def test_a_reset_engine_is_as_new() -> None:
    server: Any = shardkv.InProcess()
    fresh = server.client().config_get("*")
    for words in (("SET", "a", "1"), ("CONFIG", "SET", "maxmemory", "5mb"), ("ACL", "SETUSER", "ada", "on")):
        server.client().execute_command(*words)
        server.reset()
        client = server.client()
        assert client.keys() == []
        assert client.config_get("*") == fresh
        assert client.acl_list() == ["user default on nopass sanitize-payload ~* &* +@all"]
        assert client.info("stats")["total_commands_processed"] < 20
