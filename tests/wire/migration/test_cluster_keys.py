"""Keys stay until another node has them, whatever an operator types, and wherever a node or redis-cli is killed."""

import itertools
import os
import secrets
import subprocess
import time
from random import Random
from typing import Any

import pytest
from redis.cluster import RedisCluster

from shardkv.keyspace.slots import key_slot
from tests.support.formed_clusters import Start, addresses, id_of, redis_cli, state_of
from tests.support.processes import Node, wait_for
from tests.support.wire_replies import Refusal
from tests.wire.admin.agreement import agree
from tests.wire.migration.filled_slots import OPTIONS, job, make, text

pytestmark = pytest.mark.wire

KEYS = 30
#: One slot of each of three nodes.
SLOTS = (100, 6000, 12000)
#: ``redis-cli --cluster fix`` asks before it assigns an uncovered slot, whatever its flags.
YES = b"yes\n" * 10


def tag_of(slot: int) -> str:
    """A hash tag whose keys are in a slot."""
    return next(tag for tag in map(str, itertools.count()) if key_slot(tag.encode()) == slot)


TAGS = {slot: tag_of(slot) for slot in SLOTS}


def names_in(slot: int) -> set[bytes]:
    """The keys that were written to a slot."""
    return {f"{{{TAGS[slot]}}}{number}".encode() for number in range(KEYS)}


def held(node: Node, slot: int) -> set[bytes]:
    """The keys that a node lists for a slot."""
    with node.client() as client:
        reply = client("CLUSTER", "GETKEYSINSLOT", slot, 1000)
        assert isinstance(reply, list)
        assert client("CLUSTER", "COUNTKEYSINSLOT", slot) == len(reply)
    return set(reply)


def filled(nodes: list[Node]) -> None:
    """Have each slot hold its keys."""
    with RedisCluster(host="127.0.0.1", port=nodes[0].port) as client:
        for slot in SLOTS:
            client.mset({name: name for name in names_in(slot)})


def all_somewhere(nodes: list[Node], after: str) -> None:
    """Every key is on a node."""
    for slot in SLOTS:
        lost = names_in(slot) - set().union(*(held(node, slot) for node in nodes))
        assert not lost, f"{len(lost)} key(s) of slot {slot} are lost after: {after}"


def mended(nodes: list[Node], *flags: str) -> None:
    """``redis-cli --cluster fix`` brings all keys to where clients find them."""
    deadline = time.monotonic() + 600
    place = addresses(nodes)[0]
    while not agree(place) or any(names_in(slot) - held(owner_of(nodes, slot), slot) for slot in SLOTS):
        assert time.monotonic() < deadline, redis_cli("--cluster", "check", place)
        subprocess.run(
            ["redis-cli", "--cluster", "fix", place, *flags], input=YES, capture_output=True, timeout=600, check=False
        )
        all_somewhere(nodes, "redis-cli --cluster fix")
    wait_for(lambda: all(state_of(node) == "ok" for node in nodes), 30)
    with RedisCluster(host="127.0.0.1", port=nodes[0].port) as client:
        for slot in SLOTS:
            names = sorted(names_in(slot))
            assert client.mget(names) == names


def owner_of(nodes: list[Node], slot: int) -> Node:
    """A slot's owner according to the first node, or else that node."""
    with nodes[0].client() as client:
        told: Any = client("CLUSTER", "SLOTS")
    ports = [owner[1] for start, end, owner, *_ in told if start <= slot <= end]
    return next((node for node in nodes if node.port in ports), nodes[0])


def test_a_slot_that_another_claims_keeps_its_keys(cluster_nodes: Start) -> None:
    """ADDSLOTS at a node that has received nothing: the keys stay where they are, are counted and reported, and can be
    moved."""
    nodes = cluster_nodes(3, **OPTIONS)
    make(nodes)
    filled(nodes)
    loser, winner, _ = nodes
    with loser.client() as client, winner.client() as other:
        assert client("CLUSTER", "DELSLOTS", 100) == "OK"
        assert held(loser, 100) == names_in(100)
        assert client("CLUSTER", "ADDSLOTS", 100) == "OK"
        for words in (("DELSLOTS", 100), ("ADDSLOTS", 100)):
            assert other("CLUSTER", *words) == "OK"
        other("CLUSTER", "BUMPEPOCH")
        wait_for(lambda: f"[100-<-{id_of(winner)}]" in redis_cli("-p", loser.port, "CLUSTER", "NODES"), 10)
        assert held(loser, 100) == names_in(100)
        assert client("DBSIZE") == KEYS
        keys: Any = client("KEYS", "*")
        assert set(keys) == names_in(100)
        # An atomic migration would start by emptying the slot on the target.
        assert other("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 100, 100, "NODE", id_of(loser)) == "OK"
        wait_for(lambda: job(other)["state"] == "failed", 10)
        assert held(loser, 100) == names_in(100)
        first = min(names_in(100))
        assert client("MIGRATE", "127.0.0.1", winner.port, first, 0, 1000) == "OK"
        assert other("GET", first) == first
    mended(nodes)
    assert sorted(len(held(node, 100)) for node in nodes) == [0, 0, KEYS]


def test_keys_of_a_deleted_slot_are_found_after_another_node_claims_it(cluster_nodes: Start) -> None:
    nodes = cluster_nodes(3, **OPTIONS)
    make(nodes)
    filled(nodes)
    loser, winner, _ = nodes
    with loser.client() as client, winner.client() as other:
        client.must("CLUSTER", "DELSLOTS", 100)
        other.must("CLUSTER", "SETSLOT", 100, "NODE", id_of(winner))
    wait_for(lambda: f"[100-<-{id_of(winner)}]" in redis_cli("-p", loser.port, "CLUSTER", "NODES"), 10)
    mended(nodes)


def test_a_node_that_lost_all_slots_but_has_keys_stays_a_primary(cluster_nodes: Start) -> None:
    """Redis would make it a replica of the empty winner, which would erase its keys."""
    nodes = cluster_nodes(3, **OPTIONS)
    make(nodes)
    filled(nodes)
    loser, winner, _ = nodes
    with winner.client() as client:
        for command in ("DELSLOTSRANGE", "ADDSLOTSRANGE"):
            assert client("CLUSTER", command, 0, 5460) == "OK"
        client("CLUSTER", "BUMPEPOCH")
    wait_for(lambda: f"[100-<-{id_of(winner)}]" in redis_cli("-p", loser.port, "CLUSTER", "NODES"), 10)
    assert held(loser, 100) == names_in(100)
    with loser.client() as client:
        names = sorted(names_in(100))
        assert client("MIGRATE", "127.0.0.1", winner.port, "", 0, 1000, "KEYS", *names) == "OK"
        assert "role:master" in text(client("INFO", "replication"))
        assert client("CLUSTER", "SETSLOT", 100, "STABLE") == "OK"
    # Once it is empty it becomes a replica, as in Redis.
    wait_for(lambda: "role:slave" in redis_cli("-p", loser.port, "INFO", "replication"), 20)
    with RedisCluster(host="127.0.0.1", port=winner.port) as cluster:
        assert cluster.mget(names) == names


def slip(nodes: list[Node], dice: Random) -> str:
    """Send a random operator command to a random node and return its description."""
    node, other = dice.sample(nodes, 2)
    slot = dice.choice(SLOTS)
    words: tuple[str | int, ...] = dice.choice(
        [
            ("DELSLOTS", slot),
            ("ADDSLOTS", slot),
            ("SETSLOT", slot, "IMPORTING", id_of(other)),
            ("SETSLOT", slot, "MIGRATING", id_of(other)),
            ("SETSLOT", slot, "NODE", id_of(other)),
            ("SETSLOT", slot, "NODE", id_of(node)),
            ("SETSLOT", slot, "STABLE"),
            ("BUMPEPOCH",),
            ("FLUSHSLOTS",),
            ("RESET", "SOFT"),
        ]
    )
    with node.client() as client:
        reply = client("CLUSTER", *words)
        if words[0] == "RESET" and not isinstance(reply, Refusal):
            with other.client() as greeter:
                assert greeter("CLUSTER", "MEET", "127.0.0.1", node.port) == "OK"
    return f"{words} at {node.port}: {reply}"


def interrupted(nodes: list[Node], dice: Random) -> str:
    """Kill a reshard or fix, or a node during one, and return a description."""
    place = addresses(nodes)[0]
    source, target = dice.sample(nodes, 2)
    ends = ["--cluster-from", id_of(source), "--cluster-to", id_of(target), "--cluster-slots", "200"]
    words = dice.choice([["fix", place], ["reshard", place, *ends, "--cluster-yes", "--cluster-pipeline", "1"]])
    work = subprocess.Popen(["redis-cli", "--cluster", *words], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    assert work.stdin is not None
    with work.stdin:
        work.stdin.write(YES)
    time.sleep(dice.random())  # at any moment
    victim = dice.choice([None, source, target])
    if victim is None:
        work.kill()
    else:
        victim.kill()
        victim.start()
    work.wait(600)  # a third of all slots may have to be assigned one by one
    return f"{words[0]}, with {victim and victim.port} killed"


@pytest.mark.parametrize("rounds", [2, pytest.param(40, marks=pytest.mark.long)])
def test_no_key_is_lost_in_any_order_of_commands(cluster_nodes: Start, rounds: int) -> None:
    # The short form has a fixed seed: after a random FLUSHSLOTS, redis-cli needs minutes to assign each slot again.
    seed = int(os.environ.get("SEED") or (secrets.randbits(32) if rounds > 2 else 2))
    print(f"seed {seed}")
    dice = Random(seed)
    nodes = cluster_nodes(
        3,
        **OPTIONS,
        appendonly="yes",
        appendfsync="always",
        cluster_allow_replica_migration="no",
    )
    make(nodes)
    filled(nodes)
    for _ in range(rounds):
        story = []
        for _ in range(dice.randrange(3, 9)):
            story.append(slip(nodes, dice) if dice.random() < 0.7 else interrupted(nodes, dice))
            print(story[-1])
            all_somewhere(nodes, "; ".join(story))
        # As in Redis, SETSLOT STABLE clears the importing state even if keys remain. Only a search finds those.
        cleared = any("STABLE" in step for step in story)
        mended(nodes, *(["--cluster-search-multiple-owners"] if cleared else []))


def test_keys_of_two_slots_are_refused_even_if_nothing_is_there() -> None:
    with Node(cluster_enabled="yes") as node, node.client() as client:
        client.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_for(lambda: client("SET", "a", "1") == "OK", 20, "the cluster serves")
        for words in (
            ("SMOVE", "x", "y", "m"),
            ("BITOP", "OR", "x", "y"),
            ("MGET", "x", "y"),
            ("MSET", "x", 1, "y", 2),
        ):
            reply = client(*words)
            assert isinstance(reply, Refusal), words
            assert reply.code == "CROSSSLOT", words
