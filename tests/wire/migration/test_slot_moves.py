"""Slot migration under client load: by redis-cli, by shardkv-admin, and atomically."""

import contextlib
import json
import secrets
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any

import pytest
import trio
from redis.cluster import RedisCluster
from shardkv_cli.access import Access
from shardkv_cli.address import Address
from shardkv_cli.cluster.migration import atomic
from shardkv_cli.cluster.migration.mover import Mover
from shardkv_cli.planning.slot_moves import Move
from shardkv_cli.render import Progress
from shardkv_cli.survey.asking import survey

from shardkv.keyspace.slots import key_slot
from tests.support.formed_clusters import Start, addresses, admin, id_of, redis_cli, state_of
from tests.support.oracle import Redis, Valkey
from tests.support.processes import Node, Server, wait_for
from tests.support.slot_changes import hidden_keys
from tests.support.wire_replies import Refusal
from tests.wire.migration.filled_slots import (
    OPTIONS,
    all_there,
    beside,
    counting,
    fill,
    is_linked,
    job,
    make,
    slots_of,
    text,
)

pytestmark = pytest.mark.wire


def test_redis_cli_moves_slots_and_nodes_while_clients_write(cluster_nodes: Start) -> None:
    nodes = cluster_nodes(4, **OPTIONS)
    places = make(nodes[:3])
    fill(nodes[0], 2000)
    one, two, four = (id_of(nodes[index]) for index in (0, 1, 3))
    with counting(nodes[1], "f") as told:  # its slot, 3168, is not among the first
        options = ["--cluster-from", one, "--cluster-to", two, "--cluster-slots", 20, "--cluster-yes"]
        redis_cli("--cluster", "reshard", places[0], *options)
        wait_for(lambda: slots_of(nodes[2], one) == 5441, 20)  # older gossip can briefly undo the last step
        redis_cli("--cluster", "add-node", addresses(nodes)[3], places[0])
        wait_for(lambda: all(four in redis_cli("-p", node.port, "CLUSTER", "NODES") for node in nodes), 20)
        # All of 20 slots to the newcomer by weight, and away again.
        redis_cli("--cluster", "reshard", places[0], "--cluster-from", one, "--cluster-to", four, *options[4:])
        wait_for(lambda: slots_of(nodes[2], four) == 20, 20)
        redis_cli("--cluster", "reshard", places[0], "--cluster-from", four, "--cluster-to", one, *options[4:])
        wait_for(lambda: "[OK] All nodes agree" in redis_cli("--cluster", "check", places[0]), 30)
        wait_for(lambda: is_linked(nodes[3]), 20)  # it replicates the node that took its last slot
        redis_cli("--cluster", "del-node", places[0], four)
    assert "keys | " in redis_cli("--cluster", "info", places[0])
    assert redis_cli("--cluster", "call", places[0], "PING").count("PONG") == 3
    assert all_there(nodes[1], 2000)
    with RedisCluster(host="127.0.0.1", port=nodes[0].port) as client:
        assert {number: int(client.get(f"{{f}}:{number}")) for number in told} == told


def test_a_move_killed_half_way_is_fixed_by_redis_cli_and_by_shardkv_admin(cluster_nodes: Start) -> None:
    """Keys of the slot are on both sides; then both sides are killed."""
    nodes = cluster_nodes(3, **OPTIONS, appendonly="yes", appendfsync="always")
    places = make(nodes)
    for slot, mend in ((3168, "redis-cli"), (3300, "shardkv-admin")):
        tag = {3168: "f", 3300: "b"}[slot]
        with nodes[0].client() as source, nodes[1].client() as target:
            for number in range(20):
                source("SET", f"{{{tag}}}{number}", number)
            assert target("CLUSTER", "SETSLOT", slot, "IMPORTING", id_of(nodes[0])) == "OK"
            assert source("CLUSTER", "SETSLOT", slot, "MIGRATING", id_of(nodes[1])) == "OK"
            keys = [f"{{{tag}}}{number}" for number in range(10)]
            assert source("MIGRATE", "127.0.0.1", nodes[1].port, "", 0, 1000, "KEYS", *keys) == "OK"
        for node in nodes[:2]:
            node.kill()
        for node in nodes[:2]:
            node.start()
        wait_for(lambda: all(state_of(node) == "ok" for node in nodes), 40)
        if mend == "redis-cli":
            redis_cli("--cluster", "fix", places[2])
        else:
            admin("fix", places[2], "--yes")
        wait_for(lambda: "[OK] All nodes agree" in redis_cli("--cluster", "check", places[2]), 30)
        with RedisCluster(host="127.0.0.1", port=nodes[2].port) as client:
            assert [client.get(f"{{{tag}}}{number}") for number in range(20)] == [b"%d" % n for n in range(20)]


def test_atomic_migration_moves_slots_as_a_whole(cluster_nodes: Start) -> None:
    nodes = cluster_nodes(3, **OPTIONS)
    make(nodes)
    with nodes[0].client() as source, nodes[1].client() as target:
        for number in range(1000):
            source("SET", f"{{b}}{number}", "x" * 50)
        source("HSET", "{b}hash", "field", "value")
        source("PEXPIRE", "{b}hash", 500_000)
        with counting(nodes[2], "b") as told:
            time_out = time.monotonic() + 20
            assert source("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3200, 3400, "NODE", id_of(nodes[1])) == "OK"
            while (state := job(source)["state"]) not in ("success", "failed"):
                assert time.monotonic() < time_out, state
        assert state == "success", job(source)
        assert job(target)["operation"] == "IMPORT"
        assert source("CLUSTER", "COUNTKEYSINSLOT", 3300) == 0
        assert target("DBSIZE") == 1001 + len(told)
        assert target("HGET", "{b}hash", "field") == b"value"
        ttl: Any = target("PTTL", "{b}hash")
        assert 400_000 < ttl <= 500_000
        assert {number: int(text(target("GET", f"{{b}}:{number}"))) for number in told} == told
        again = source("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3300, 3300, "NODE", id_of(nodes[1]))
        assert isinstance(again, Refusal)
        assert again.text == "ERR Slots are not served by this node."
    wait_for(lambda: "[OK] All nodes agree" in redis_cli("--cluster", "check", addresses(nodes)[2]), 30)


def test_an_atomic_migration_that_ends_half_way_leaves_the_slot_whole(cluster_nodes: Start) -> None:
    nodes = cluster_nodes(3, **OPTIONS)
    make(nodes)
    with nodes[0].client() as source, nodes[1].client() as target:
        for number in range(200):
            source("MSET", *(word for n in range(50) for word in (f"{{b}}{number}.{n}", "x" * 500)))
        source.must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 1)
        for end in ("cancel", "flush", "kill"):
            assert source("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3300, 3300, "NODE", id_of(nodes[1])) == "OK"
            if end == "cancel":
                assert source("CLUSTER", "CANCELSLOTMIGRATIONS") == "OK"
                assert job(source)["state"] == "cancelled"
                continue
            wait_for(lambda: hidden_keys(target), 10)
            # Keys being imported are not visible on the target yet.
            assert (target("DBSIZE"), target("KEYS", "*"), target("RANDOMKEY")) == (0, [], None)
            assert target("SCAN", 0, "COUNT", 10) == [b"0", []]
            assert b"db0" not in text(target("INFO", "keyspace")).encode()
            if end == "flush":
                target("FLUSHALL")
            else:
                nodes[1].kill()
            source.must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 0)
            wait_for(lambda: job(source)["state"] == "failed", 30)
            source.must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 1)
            assert source("CLUSTER", "COUNTKEYSINSLOT", 3300) == 10_000
        nodes[1].start()
        with nodes[1].client() as again:
            assert again("CLUSTER", "COUNTKEYSINSLOT", 3300) == 0
        none = source("CLUSTER", "CANCELSLOTMIGRATIONS")
        assert isinstance(none, Refusal)
        assert none.text == "ERR No migrations ongoing"


def test_an_atomic_migration_may_follow_a_cancelled_one_at_once(cluster_nodes: Start) -> None:
    """The target has not noticed the end of the first by then; as with Valkey, there is no need to wait for that."""
    nodes = cluster_nodes(3, **OPTIONS)
    make(nodes)
    move = ("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3300, 3300, "NODE", id_of(nodes[1]))
    with nodes[0].client() as source, nodes[1].client() as target:
        for number in range(100):
            source("MSET", *(word for n in range(50) for word in (f"{{b}}{number}.{n}", "x" * 500)))
        source.must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 1)
        for some_arrive in (False, True, True):
            assert source(*move) == "OK"
            if some_arrive:
                wait_for(lambda: hidden_keys(target), 10)
            assert source("CLUSTER", "CANCELSLOTMIGRATIONS") == "OK"
        source("DEL", "{b}0.0")
        source.must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 0)
        assert source(*move) == "OK"
        wait_for(lambda: job(source)["state"] == "success", 20)
        assert job(target)["state"] == "success"
        assert target("CLUSTER", "COUNTKEYSINSLOT", 3300) == target("DBSIZE") == 4999
        assert source("DBSIZE") == 0


def test_a_migration_that_is_cancelled_as_the_target_answers_stays_cancelled(cluster_nodes: Start) -> None:
    nodes = cluster_nodes(3, **OPTIONS)
    make(nodes)
    move = ("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3300, 3300, "NODE", id_of(nodes[1]))
    with nodes[0].client() as source, nodes[1].client() as target:
        source.must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 1)
        for count in range(1, 13):  # the source may read either socket first
            nodes[1].pause()
            assert source(*move) == "OK"
            wait_for(lambda count=count: nodes[0].log.count(" begins") == count)
            nodes[0].pause()
            nodes[1].resume()
            for _ in range(50):  # rounds in which it accepts, reads and answers
                target.must("PING")
            source.send("CLUSTER", "CANCELSLOTMIGRATIONS")
            nodes[0].resume()
            assert source.reply() == "OK"
        states = [found[found.index(b"state") + 1] for found in source.must("CLUSTER", "GETSLOTMIGRATIONS")]
        assert states == [b"cancelled"] * 12


def test_shardkv_admin_grows_shrinks_saves_and_restores_a_cluster(cluster_nodes: Start, tmp_path: Path) -> None:
    nodes = cluster_nodes(4, **OPTIONS)
    places = make(nodes[:3])
    fill(nodes[0], 1000)
    plan = json.loads(
        admin("reshard", places[0], "--to", places[1], "--from", places[0], "--slots", 10, "--dry-run", "--json")
    )
    assert plan["result"] == "planned"
    assert slots_of(nodes[2], id_of(nodes[0])) == 5461
    admin("reshard", places[0], "--to", places[1], "--from", places[0], "--slots", 10, "--yes")
    assert slots_of(nodes[0], id_of(nodes[0])) == 5451
    fourth = addresses(nodes)[3]
    admin("add-node", fourth, places[0], "--yes")
    admin("reshard", places[0], "--to", fourth, "--from", places[2], "--slots", 10, "--yes")
    out = admin("remove-node", places[0], fourth, "--yes")
    assert "10 slot(s) moved" in out
    admin("backup", places[0], tmp_path / "saved", "--yes")
    assert len(list((tmp_path / "saved").glob("*.rdb"))) == 3
    for node in nodes[:3]:
        with node.client() as client:
            client("FLUSHALL")
    assert not all_there(nodes[0], 1000)
    assert "1000 key(s) restored" in admin("restore", places[0], tmp_path / "saved", "--yes")
    assert "1000 kept" in admin("restore", places[0], tmp_path / "saved", "--yes")
    assert all_there(nodes[0], 1000)
    with Node(save="", appendonly="no") as outside:
        with outside.client() as client:
            for number in range(100):
                client("SET", f"outside:{number}", number)
        assert "100 key(s) imported" in admin("import", places[0], "--from", f"127.0.0.1:{outside.port}", "--yes")
    assert "Healthy:" in admin("check", places[0])


def reshard_killed(nodes: list[Node], dice: Random, victim: Node | None) -> None:
    """shardkv-admin moves slots from the first node to the second; it, or one of the two, is killed at some moment."""
    places = addresses(nodes)
    command = [sys.executable, "-m", "shardkv_cli.admin", "reshard", places[2], "--from", places[0], "--to", places[1]]
    moving = subprocess.Popen([*command, "--slots", "200", "--yes"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    before = slots_of(nodes[2], id_of(nodes[0]))
    with contextlib.suppress(AssertionError):  # it may be refused, or finish before the check
        wait_for(lambda: slots_of(nodes[2], id_of(nodes[0])) < before or job_goes_on(nodes[0]), 5)
    dice_until = time.monotonic() + dice.random() * 0.05  # about the duration of the migration
    wait_for(lambda: time.monotonic() >= dice_until, 2)
    if victim is None:
        moving.kill()
    else:
        victim.kill()
        victim.start()
    moving.communicate(timeout=60)
    wait_for(lambda: all(state_of(node) == "ok" for node in nodes), 40)


def job_goes_on(node: Node) -> bool:
    """Whether a node is migrating slots."""
    with node.client() as client:
        reply: Any = client("CLUSTER", "GETSLOTMIGRATIONS")
        return bool(reply) and job(client)["state"] not in ("success", "failed", "cancelled")


@pytest.mark.parametrize(("rounds", "keys"), [(1, 20_000), pytest.param(8, 200_000, marks=pytest.mark.long)])
@pytest.mark.extended
def test_a_reshard_by_shardkv_admin_may_be_killed_at_any_moment(cluster_nodes: Start, rounds: int, keys: int) -> None:
    """The admin, the source, the target: no key is lost, no slot is open, and the same command goes on."""
    seed = secrets.randbits(32)
    print(f"seed {seed}")
    dice = Random(seed)
    nodes = cluster_nodes(3, **OPTIONS, appendonly="yes", appendfsync="always")
    places = make(nodes)
    fill(nodes[0], keys)
    for victim in [None, nodes[0], nodes[1]] * rounds:
        reshard_killed(nodes, dice, victim)
        wait_for(lambda: "Healthy:" in admin("check", places[2]), 40)
        wait_for(lambda: sum(keys_held(node) for node in nodes) == keys, 20)
    assert all_there(nodes[1], keys)
    left = slots_of(nodes[2], id_of(nodes[0]))
    out = admin("reshard", places[2], "--from", places[0], "--to", places[1], "--slots", 100, "--yes")
    assert "100 slot(s) with" in out
    assert slots_of(nodes[2], id_of(nodes[0])) == left - 100
    assert all_there(nodes[2], keys)
    assert "Healthy:" in admin("check", places[0])


def test_slots_move_atomically_to_a_node_that_was_loading(cluster_nodes: Start) -> None:
    """The tool waits for it. LOADING must not be mistaken for missing support for atomic migration."""
    nodes = cluster_nodes(3, **OPTIONS)
    places = make(nodes)
    fill(nodes[0], 2000)
    source, target = nodes[:2]
    redis_cli("-p", target.port, "SAVE")
    target.kill()
    target.options |= {"key-load-delay": 4000, "loading-process-events-interval-bytes": 1024}
    starting = threading.Thread(target=target.start)
    starting.start()
    wait_for(lambda: "loading:1" in redis_cli("-p", target.port, "INFO", "persistence"))
    out = admin("reshard", places[2], "--from", places[0], "--to", places[1], "--slots", 20, "--yes")
    starting.join()
    assert "20 slot(s) with" in out
    with source.client() as client:
        assert job(client)["state"] == "success"
    assert "Healthy:" in admin("check", places[2])
    assert all_there(nodes[2], 2000)


def test_after_a_long_load_only_what_others_have_is_deleted(cluster_nodes: Start) -> None:
    """Slot 1 was given to another node while this one was away, without its keys; slot 2 is known as a stray. Both have
    keys in the snapshot, which takes longer to load than the cluster update takes to arrive."""
    nodes = cluster_nodes(3, **OPTIONS)
    make(nodes)
    source, target = nodes[:2]
    with source.client() as client:
        for slot in (1, 2):
            tag = next(name for name in map(str, range(1 << 20)) if key_slot(name.encode()) == slot)
            client.must("MSET", *(word for number in range(200) for word in (f"{{{tag}}}{number}", "value")))
        client.must("SAVE")
    source.kill()
    with target.client() as client:
        for slot in (1, 2):
            client.must("CLUSTER", "SETSLOT", slot, "IMPORTING", id_of_dead(source))
            client.must("CLUSTER", "SETSLOT", slot, "NODE", id_of(target))
    conf = source.folder / "nodes.conf"
    lines = conf.read_text().replace(" 0-5460", " 0-1 3-5460").replace(" 5461-10922", " 2 5461-10922").split("\n")
    conf.write_text("\n".join([*lines[:-2], f"{lines[-2]} straySlots 2-2", ""]))
    source.options |= {"key-load-delay": 2000, "loading-process-events-interval-bytes": 1024}
    source.start()
    with source.client() as client:
        wait_for(lambda: client("DBSIZE") == client("CLUSTER", "COUNTKEYSINSLOT", 1) == 200, 20)
        wait_for(lambda: not hidden_keys(client), 20)
        told = str(client.must("CLUSTER", "NODES"))
    assert f"[1-<-{id_of(target)}]" in told
    assert "[2-" not in told


def id_of_dead(node: Node) -> str:
    """The id of a node that does not run."""
    line = next(line for line in (node.folder / "nodes.conf").read_text().splitlines() if "myself" in line)
    return line.split()[0]


def keys_held(node: Node) -> int:
    """DBSIZE."""
    with node.client() as client:
        reply = client("DBSIZE")
    assert isinstance(reply, int)
    return reply


@contextmanager
def pushing(node: Node, tags: list[str]) -> Iterator[dict[str, list[bytes]]]:
    """A client appends numbers to a list of each tag in turn, and reads one back now and then, recording the replies.
    No error may reach it, and no value that is not the last."""
    told: dict[str, list[bytes]] = {tag: [] for tag in tags}

    def push(done: threading.Event, wrong: list[Any]) -> None:
        with RedisCluster(host="127.0.0.1", port=node.port) as client:
            number = 0
            while not done.is_set() and not wrong:
                tag = tags[number % len(tags)]
                try:
                    length = client.rpush(f"{{{tag}}}list", number)
                    told[tag].append(b"%d" % number)
                    last = client.lindex(f"{{{tag}}}list", -1)
                except Exception as error:
                    wrong.append(error)
                    return
                if length != len(told[tag]) or last != told[tag][-1]:
                    wrong.append((tag, length, len(told[tag]), last))
                number += 1

    with beside(push):
        yield told


@pytest.mark.long
@pytest.mark.parametrize("tool", ["redis-cli", "shardkv-admin"])
def test_4000_slots_and_then_the_last_of_a_primary_move_under_load(cluster_nodes: Start, tool: str) -> None:
    nodes = cluster_nodes(3, **OPTIONS)
    places = make(nodes)
    fill(nodes[0], 20_000)
    first = id_of(nodes[0])
    # One tag for each thousand slots of the first node, and one that stays where it is.
    tags = [
        next(f"t{n}" for n in range(100_000) if key_slot(b"t%d" % n) // 1000 == part) for part in (0, 1, 2, 3, 4, 9)
    ]
    with pushing(nodes[2], tags) as told:
        for count in (4000, slots_of(nodes[1], first) - 4000):
            if tool == "redis-cli":
                ends = ["--cluster-from", first, "--cluster-to", id_of(nodes[1]), "--cluster-slots", count]
                command = ["redis-cli", "--cluster", "reshard", places[2], *map(str, ends), "--cluster-yes"]
                subprocess.run(command, stdout=subprocess.DEVNULL, timeout=300, check=True)
            else:
                ends = ["--from", places[0], "--to", places[1], "--slots", count]
                admin("reshard", places[2], *ends, "--yes")
            wait_for(lambda: all("cluster_state:ok" in redis_cli("-p", n.port, "CLUSTER", "INFO") for n in nodes), 20)
    assert slots_of(nodes[2], first) == 0
    assert all_there(nodes[1], 20_000)
    with RedisCluster(host="127.0.0.1", port=nodes[1].port) as client:
        assert {tag: client.lrange(f"{{{tag}}}list", 0, -1) for tag in tags} == told
    assert min(len(numbers) for numbers in told.values()) > 20
    assert sum(keys_held(node) for node in nodes[1:]) == 20_000 + len(tags)


def test_migrate_in_a_transaction_or_script_goes_to_a_real_target() -> None:
    """And to one that never answers for as long as its timeout says."""
    with Node(save="") as source, Node(save="") as target, source.client() as client, target.client() as there:
        client("MSET", "a", 1, "b", 2, "c", 3)
        client("MULTI")
        client("INCR", "a")
        client("MIGRATE", "127.0.0.1", target.port, "", 3, 5000, "KEYS", "a", "b")
        client("EXISTS", "a", "b")
        assert client("EXEC") == [2, "OK", 0]
        there("SELECT", 3)
        assert there("MGET", "a", "b") == [b"2", b"2"]
        move = f"return redis.pcall('MIGRATE', '127.0.0.1', {target.port}, KEYS[1], 0, 5000)"
        assert client("EVAL", move, 1, "c") == "OK"
        there("SELECT", 0)
        assert there("GET", "c") == b"3"
        with socket.create_server(("127.0.0.1", 0)) as deaf:
            client("SET", "d", 4)
            move = f"return redis.call('MIGRATE', '127.0.0.1', {deaf.getsockname()[1]}, KEYS[1], 0, 50)"
            refusal = client("EVAL", move, 1, "d")
        assert isinstance(refusal, Refusal)
        assert refusal.text.startswith("IOERR error or timeout reading from target instance")
        assert client("GET", "d") == b"4"


def test_the_connection_to_a_target_is_kept_for_the_next_key() -> None:
    with Node(save="") as source, Node(save="") as target, source.client() as client, target.client() as there:
        client("MSET", "a", 1, "b", 2)
        assert b"migrate_cached_sockets:0\r\n" in client("INFO", "stats")
        for name in ("a", "b"):
            assert client("MIGRATE", "127.0.0.1", target.port, name, 0, 5000) == "OK"
            assert b"migrate_cached_sockets:1\r\n" in client("INFO", "stats")
        assert b"total_connections_received:3\r\n" in there("INFO", "stats")  # with the one that saw it ready


@pytest.mark.parametrize("kind", [Redis, Valkey])
def test_shardkv_admin_moves_slots_of_other_servers(kind: type[Server]) -> None:
    """Key by key with Redis 7.0, which knows no other way; atomically with Valkey 9.1."""
    with contextlib.ExitStack() as stack:
        options: dict[str, Any] = OPTIONS | {"cluster_enabled": "yes", "save": "", "appendonly": "no"}
        nodes: Any = [stack.enter_context(kind(**options)) for _ in range(3)]
        places = make(nodes)
        fill(nodes[0], 1000)
        ends = ["--from", places[0], "--to", places[1], "--slots", 100]
        assert "100 slot(s) with" in admin("reshard", places[2], *ends, "--yes")
        assert slots_of(nodes[2], id_of(nodes[0])) == 5361
        with nodes[0].client() as client:
            told = client("CLUSTER", "GETSLOTMIGRATIONS")
        assert isinstance(told, Refusal) if kind is Redis else len(told) == 1
        assert all_there(nodes[0], 1000)
        wait_for(lambda: "Healthy:" in admin("check", places[0]), 20)


def test_slots_taken_in_quick_succession_survive_a_kill() -> None:
    """The last of them are usually in the journal only."""
    with Node(cluster_enabled="yes") as node:
        with node.client() as client:
            assert client.pipeline([("CLUSTER", "ADDSLOTS", slot) for slot in range(60)]) == ["OK"] * 60
            node.kill()
        node.start()
        assert slots_of(node, id_of(node)) == 60


@pytest.mark.extended
def test_a_move_goes_on_when_a_new_primary_waits_long_for_its_first_majority(cluster_nodes: Start, monkeypatch) -> None:
    """With quorum it then refuses commands, and still holds the reply that tells of its new slots."""
    source, target, *others = cluster_nodes(4, **OPTIONS | {"cluster_node_timeout": 30_000}, durability="quorum")
    place = make([source, *others])[0]
    admin("add-node", *addresses([target]), place, "--yes")
    with source.client() as client:
        keys = [f"key:{number}" for number in range(500) if key_slot(b"key:%d" % number) < 2 * atomic.GROUP]
        wait_for(lambda: all(client("SET", key, "value") == "OK" for key in keys), 20)
    reports = {each.line.id: each for each in trio.run(survey, Address("127.0.0.1", source.port), Access()).nodes}
    moves = [Move(slot, reports[id_of(source)], reports[id_of(target)]) for slot in range(2 * atomic.GROUP)]
    monkeypatch.setattr(atomic, "GROUP_KEYS", -1)  # two groups

    def refuses() -> bool:
        with contextlib.suppress(OSError), target.client(timeout=0.5) as client:  # an early INFO is held too
            return b"durability_state:refusing" in client.must("INFO", "replication")
        return False

    def resume_the_others(done: threading.Event, wrong: list[Any]) -> None:
        try:
            wait_for(refuses, 20)
            time.sleep(0.5)  # the next group begins meanwhile
        except AssertionError as error:
            wrong.append(error)
        finally:
            for node in others:
                node.resume()

    async def move() -> int:
        async with Mover(list(reports.values()), Access()) as mover:
            for node in others:
                node.pause()
            await mover.carry_out(moves, Progress(quiet=True))
            return mover.keys

    with beside(resume_the_others):
        assert trio.run(move) == len(keys) > 0
    with target.client() as client:
        wait_for(lambda: all(client("GET", key) == b"value" for key in keys))
