"""A user learns only the names of the keys that it may use."""

import pytest
from shardkv_testing.cluster import Cluster

from tests.support.processes import Node
from tests.support.wire import Client

pytestmark = pytest.mark.wire

OWN = [b"app:%d" % number for number in range(10)]
OTHERS = [b"session:%d" % number for number in range(10)]
EVENTS = {"notify_keyspace_events": "KEASTIV"}


@pytest.fixture(scope="module", params=["node", "endpoint port"])
def address(request):
    if request.param == "node":
        with Node(save="", notify_keyspace_events="KEA") as node:
            yield node.host, node.port
    else:
        with Cluster(shards=3, replicas=0, endpoint=True, **EVENTS) as cluster:
            yield cluster.nodes[0].host, cluster.nodes[0].endpoint_port


@pytest.fixture
def owner(address):
    with Client(*address) as client:
        client.must("FLUSHALL")
        client.must("ACL", "SETUSER", "app", "reset", "on", ">word", "%R~app:[0-4]", "&*", "+@all", "(%W~app:*)")
        yield client


@pytest.fixture
def app(address, owner):
    with Client(*address) as client:
        client.must("AUTH", "app", "word")
        yield client


def scanned(client):
    cursor, names = b"0", []
    while True:
        cursor, page = client.must("SCAN", cursor)
        names += page
        if cursor == b"0":
            return sorted(names)


def test_listings_have_only_the_users_keys(owner, app):
    owner.pipeline([("SET", key, 1) for key in OWN + OTHERS])
    assert scanned(app) == sorted(app.must("KEYS", "*")) == OWN
    assert {app.must("RANDOMKEY") for _ in range(30)} <= set(OWN)
    app.must("MULTI")
    app.must("KEYS", "*")
    assert sorted(app.must("EXEC")[0]) == OWN
    for call in "redis.call('KEYS', '*')", "redis.call('SCAN', 0, 'COUNT', 100)[2]":
        reply = app("EVAL", f"return {call}", 0)
        assert "session" not in str(reply)
    assert scanned(owner) == OWN + OTHERS


def test_randomkey_does_not_say_that_there_is_no_key_unless_it_knows(owner, app):
    assert app("RANDOMKEY") is None
    owner.must("SET", OTHERS[0], 1)
    assert app("RANDOMKEY").code == "NOPERM"


@pytest.mark.parametrize("write", [("SET", 1), ("HSET", "field", 1)])
def test_events_name_only_the_users_keys(owner, app, write):
    app.must("PSUBSCRIBE", "__*key*")
    for key in OTHERS + OWN:
        owner.must(write[0], key, *write[1:])
    heard = b""
    while not all(key in heard for key in OWN):
        heard += b" ".join(app.read()[2:])
    assert b"session" not in heard
