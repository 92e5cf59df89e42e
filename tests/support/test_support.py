"""Tests of the test helpers, against a real redis-server."""

import shutil

import pytest
from shardkv_testing import ServerFault
from shardkv_testing.ports import BUS_OFFSET, FIRST, LAST

from tests.support import redis_tools
from tests.support.cluster_sides import without_ports
from tests.support.oracle import SETTINGS, Redis, Redis88, Valkey
from tests.support.ports import free_ports, free_run_of_ports
from tests.support.processes import wait_for
from tests.support.wire import Client
from tests.support.wire_replies import NULL_ARRAY, Boolean, Double, Map, Push, Refusal, as_dict


def test_ports_leave_room_for_the_bus_and_never_repeat() -> None:
    ports = free_ports(20)
    first = free_run_of_ports(6)
    assert len({*ports, *range(first, first + 6)}) == 26
    assert all(FIRST <= port < LAST and port + BUS_OFFSET < 32768 for port in [*ports, first + 5])


def test_replies_keep_their_kinds_apart(oracle: Redis) -> None:
    with oracle.client() as kv:
        assert kv("SET", "k", "v") == "OK"
        assert kv("SET", "k", "v") != b"OK"
        assert kv("GET", "k") == b"v"
        assert kv("GET", "none") is None
        assert kv("LPOP", "none", 1) is NULL_ARRAY
        assert kv("INCR", "k") == Refusal("ERR value is not an integer or out of range")
        assert kv.raw("LRANGE", "none", 0, -1) == b"*0\r\n"


def test_resp3_has_kinds_of_its_own(oracle: Redis) -> None:
    with oracle.client(resp3=True) as kv:
        assert as_dict(kv.greeting)[b"proto"] == 3
        assert kv("DEBUG", "PROTOCOL", "true") == Boolean(True)
        assert kv("DEBUG", "PROTOCOL", "double") == Double("3.141")
        kv.must("HSET", "h", "f", "v")
        assert kv("HGETALL", "h") == Map(((b"f", b"v"),))


def test_pushes_are_laid_aside_for_the_test_to_look_at(oracle: Redis) -> None:
    with oracle.client(resp3=True) as kv, oracle.client() as other:
        assert kv("SUBSCRIBE", "news") == Push((b"subscribe", b"news", 1))
        other.must("PUBLISH", "news", "hello")
        assert kv("PING") == "PONG"
        assert kv.pushes == [Push((b"message", b"news", b"hello"))]


def test_a_pipeline_answers_in_order_and_silence_is_seen(oracle: Redis) -> None:
    with oracle.client() as kv:
        assert kv.pipeline([("INCR", "n"), ("INCR", "n"), ("GET", "n")]) == [1, 2, b"2"]
        assert not kv.pending(0.05)
        kv.send("ECHO", "x" * 300_000)
        assert kv.pending(5)
        assert len(kv.read()) == 300_000


def test_a_server_is_gone_with_its_folder_when_its_block_ends() -> None:
    with Redis(**SETTINGS) as server:
        kv = server.client()
        assert server.folder.exists()
        assert server.cpu_seconds() >= 0
    assert server.ended
    assert not server.folder.exists()
    assert kv.hung_up()
    kv.close()


def test_a_node_that_is_gone_before_its_exit_code_arrives_can_be_signalled(start_node, monkeypatch) -> None:
    node = start_node()
    node.kill()
    with monkeypatch.context() as patch:
        patch.setattr(node.process, "poll", lambda: None)
        assert not node.ended
        node.resume()
    assert node.ended


def test_a_server_that_refuses_to_start_shows_its_log() -> None:
    with pytest.raises(ServerFault, match="nonsense"):
        Redis(nonsense="1").start()


def test_a_unix_socket_is_a_host_with_a_slash() -> None:
    server = Redis(**SETTINGS)
    server.options["unixsocket"] = str(server.folder / "s")
    with server, Client(str(server.folder / "s"), 0) as kv:
        assert kv("PING") == "PONG"


def test_the_second_oracle_is_valkey_9(valkey: Valkey) -> None:
    with valkey.client() as kv:
        assert b"valkey_version:9." in kv("INFO", "server")


def test_waiting_ends_with_the_reason_why_it_was_in_vain() -> None:
    with pytest.raises(AssertionError, match=r"the moon did not come true within 0\.05 seconds"):
        wait_for(lambda: False, 0.05, "the moon")


def test_the_seed_of_a_run_can_be_repeated(seed: int) -> None:
    assert seed >= 0


def test_the_tools_of_redis_are_at_hand() -> None:
    assert redis_tools.version()
    for tool in redis_tools.TOOLS:
        assert shutil.which(tool), tool


def test_a_slot_or_count_with_the_digits_of_a_port_is_left_alone() -> None:
    for reply in (
        b"-MOVED 12005 127.0.0.1:PORT\r\n",
        b"-ERR Slot 12005 is already busy\r\n",
        b"cluster_slots_assigned:12005\r\n",
        b" :PORT@1 master - 0 1712005000 1 connected 12005-12006 12005\n",
        b":12005\r\n:12005\r\n*4\r\n$9\r\n127.0.0.1\r\n:PORT\r\n$40\r\n",
    ):
        assert without_ports(reply.replace(b"PORT", b"12005"), {b"12005": b"PORT"}) == reply


def test_single_tests_can_ask_the_newest_redis(redis88: Redis88) -> None:
    with redis88.client() as kv:
        assert b"redis_version:8.8.0" in kv.raw("INFO", "server")
