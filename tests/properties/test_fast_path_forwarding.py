"""The fast path forwards requests for other nodes' keys with the results that ``cluster-proxy`` gives in Python."""

from random import Random

import pytest

from shardkv.engine.cluster.proxying import Proxying
from shardkv.keyspace.slots import key_slot
from tests.sim.transaction_world import TransactionWorld

#: Of the three shards: two slots each, and a second key in one of them.
KEYS = ["b", "f", "{b}2", "c", "g", "{c}2", "a", "d", "{a}2"]
FORMS = ["GET {}", "GET {}", "STRLEN {}", "INCR {}", "APPEND {} 1", "SET {} 7", "LPUSH {} x", "LLEN {}", "GETDEL {}"]
OTHERS = ["PING", "GET", "NONSENSE a", "DEL {}", "MGET a {}", "OBJECT FREQ {}", "CLIENT SETNAME x"]


def served(seed, *, fast_paths):
    """The replies to random pipelines while slots move, and the counts of the client's node."""
    rng, replies = Random(seed), []
    with TransactionWorld(seed, quorum=False, fast_paths=fast_paths) as world:
        client = world.connect(world.primaries[0])
        for _ in range(60):
            if rng.random() < 0.1:
                world.move(key_slot(rng.choice(KEYS).encode()), rng.randrange(3))
            forms = (rng.choice(FORMS if rng.random() < 0.9 else OTHERS) for _ in range(rng.choice((1, 2, 3, 8))))
            replies.append(world.ask(client, *[form.format(rng.choice(KEYS)) for form in forms]))
        assert bool(world.bundles) == fast_paths
        assert client.session.plain is True
        assert not world.primaries[0].engine.observers.waiting
    return replies


def test_pipelines_get_the_same_replies(seed):
    for number in range(seed, seed + 5):
        assert served(number, fast_paths=True) == served(number, fast_paths=False), f"seed {number}"


@pytest.fixture
def world(seed):
    with TransactionWorld(seed, quorum=False, fast_paths=True) as world:
        yield world


def test_a_pipeline_for_three_shards_takes_one_bundle_for_each_other_and_no_python(world, monkeypatch):
    monkeypatch.delattr(Proxying, "_forward")
    monkeypatch.delattr(Proxying, "finish_run")
    client = world.connect(world.primaries[0])
    replies = world.ask(client, "INCR a", "INCR b", "INCR c", "GET b", "GET d", "GET d", "INCR g")
    assert replies == [b":1\r\n", b":1\r\n", b":1\r\n", b"$1\r\n1\r\n", b"$-1\r\n", b"$-1\r\n", b":1\r\n"]
    assert world.bundles == 2
    stats = world.primaries[0].engine.statistics.stats
    assert (stats.by_command["incr"].calls, stats.by_command["get"].calls, client.session.commands) == (4, 3, 7)


def test_a_restricted_user_is_refused_in_the_middle_of_a_pipeline(world):
    client = world.connect(world.primaries[0])
    world.ask(client, "ACL SETUSER app on nopass ~a ~c +@all -del", "AUTH app x")
    allowed, refused, after = world.ask(client, "INCR a", "INCR d", "INCR c")
    assert (allowed, refused[:7], after, world.bundles) == (b":1\r\n", b"-NOPERM", b":1\r\n", 1)
    assert world.ask(world.connect(world.primaries[0]), "GET d") == [b"$-1\r\n"]


def test_rules_that_change_while_a_client_waits_hold_for_its_next_request(world):
    node = world.primaries[0]
    client, other = world.connect(node), world.connect(node)
    world.ask(client, "ACL SETUSER app on nopass ~* &* +@all", "AUTH app x")
    world.isolate(2, 300)
    client.request([[b"GET", b"a"]], lambda replies: None)
    world.run(200, lambda: client.session.blocked)
    world.ask(other, "ACL SETUSER app -get")
    assert client.session.blocked
    world.run(1000)
    assert world.ask(client, "GET a")[0].startswith(b"-NOPERM")


@pytest.mark.parametrize(("request_", "outcome"), [([b"GET", b"a"], [b"$-1\r\n"]), ([b"INCR", b"a"], None)])
def test_after_a_lost_connection_a_read_is_repeated_and_a_write_disconnects(world, request_, outcome):
    client, got = world.connect(world.primaries[0]), []
    world.isolate(2, 300)
    client.request([request_], got.append)
    world.run(200, lambda: world.bundles)
    world.cut_link()
    world.run(5000, lambda: got)
    assert got == [outcome]
