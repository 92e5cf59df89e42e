"""A user's suite, which ``test_other_tools.py`` runs. Each test runs twice, and leaves behind what it can."""

import socket
import threading
import weakref

import pytest
import redis

pytestmark = pytest.mark.parametrize("turn", range(2))


def test_the_engine_is_new_and_obeys_its_controls(shardkv, turn):
    assert shardkv.keys() == []
    assert shardkv.eval("return cjson.encode(1.23456)", 0) == b"1.23456"
    shardkv.eval("cjson.encode_number_precision(3)", 0)
    shardkv.set("session", 1, ex=600)
    shardkv.clock.advance(601)
    assert shardkv.get("session") is None
    shardkv.set("left", 1)
    shardkv.server.connected = False
    with pytest.raises(redis.ConnectionError):
        shardkv.ping()


def test_parts_that_are_imported_late_work(shardkv, turn):
    shardkv.execute_command("FT.CREATE index ON JSON SCHEMA $.name AS name TEXT")
    shardkv.json().set("user", "$", {"name": "ada"})
    assert shardkv.json().get("user") == {"name": "ada"}
    assert "ada" in str(shardkv.execute_command("FT.SEARCH index ada"))
    assert shardkv.bf().add("filter", "ada")


def test_a_wait_ends_by_a_push_or_by_its_time(shardkv, turn):
    def push():
        while not other.info("clients")["blocked_clients"]:
            threading.Event().wait(0.005)
        other.rpush("jobs", "one")

    other = shardkv.server.client()
    pusher = threading.Thread(target=push)
    pusher.start()
    assert shardkv.blpop("jobs", 0)[1] == b"one"
    pusher.join()
    assert shardkv.blpop("jobs", 0.01) is None


def test_a_port_serves_the_engine(shardkv, turn):
    with shardkv.server.listen() as port, socket.create_connection(("127.0.0.1", port)) as peer:
        peer.sendall(b"INCR a\r\n")
        assert peer.recv(100) == b":1\r\n"
        peer.sendall(b"RPUSH jobs one\r\n")
        assert shardkv.blpop("jobs", 0)[1] == b"one"


def test_finalizers_use_another_database(shardkv, turn):
    class Owner:
        pass

    other = shardkv.server.client(db=1)
    for number in range(20):
        owner = Owner()
        owner.cycle = owner
        weakref.finalize(owner, other.delete, "scratch").atexit = False
        del owner
        shardkv.eval("for n = 1, 20 do redis.call('RPUSH', ARGV[1] .. n, 1) end", 0, f"{number}:")
    assert (shardkv.dbsize(), other.dbsize()) == (400, 0)


def test_the_node_is_new_and_can_be_killed(shardkv_server, turn):
    client = shardkv_server.client(retry=None)
    assert client.incr("a") == 1
    client.save()
    assert "Ready to accept connections" in shardkv_server.log
    shardkv_server.kill()
    with pytest.raises(redis.ConnectionError):
        client.ping()


def test_the_cluster_is_new(shardkv_clusters, turn):
    assert shardkv_clusters(shards=1, replicas=0).client().incr("a") == 1
