"""Atomic slot migrations pass on each write once, and fail with their reason if they cannot complete."""

import json
from itertools import cycle

import msgpack
import pytest
import trio
from shardkv_cli.access import Access
from shardkv_cli.address import Address
from shardkv_cli.keeping.assessment import model_of
from shardkv_cli.keeping.keeper import Keeper, Limits
from shardkv_cli.keeping.keeper_log import KeeperLog
from shardkv_cli.keeping.model import MoveSlots
from shardkv_cli.keeping.planner import Goal

import shardkv
from shardkv.keyspace.slots import key_slot
from tests.support.forks import run_admin
from tests.support.processes import wait_for
from tests.support.slot_changes import ask, begin, finish, hidden_keys, sides, state
from tests.support.wire import Client
from tests.support.writers import Writer

pytestmark = pytest.mark.wire


@pytest.fixture(scope="module")
def cluster():
    with shardkv.Cluster(shards=2, replicas=0, cluster_node_timeout=30_000) as started:
        yield started


def message(node):
    job = node.request("CLUSTER", "GETSLOTMIGRATIONS")[0]
    return job[job.index("message") + 1]


def test_the_target_gets_a_key_once_and_then_its_writes_without_events(cluster):
    source, target = sides(cluster, "once")
    source.request("ZADD", "once", *range(2000))
    ask(target, "CONFIG RESETSTAT; CONFIG SET notify-keyspace-events Kz")
    begin(source, target, "once")
    with Client(target.host, target.port) as listener:
        listener.must("SUBSCRIBE", "__keyspace@0__:once")
        ask(source, "ZINCRBY once 1 ada; ZINCRBY once 1 ada")
        finish(source)
        assert ask(target, "ZSCORE once ada") == "2"
        ask(target, "ZREM once ada")
        assert listener.read()[2] == b"zrem"
    assert "cmdstat_restore:calls=1," in ask(target, "INFO commandstats")


def test_the_source_decides_when_a_key_has_expired(cluster):
    source, target = sides(cluster, "timed")
    slot, other = begin(source, target, "timed"), next(key for key in "abcd" if cluster.primary_of(key) is target)
    ask(source, "DEBUG SET-ACTIVE-EXPIRE 0; SET timed 1 PX 1; HSETEX {timed}hash PX 1 FIELDS 1 f 1")
    wait_for(lambda: hidden_keys(target.request) == 2)
    ask(target, f"SET {other} 1 PX 1")
    wait_for(lambda: not ask(target, f"CLUSTER COUNTKEYSINSLOT {key_slot(other.encode())}"))
    assert hidden_keys(target.request) == 2
    finish(source)
    ask(source, "DEBUG SET-ACTIVE-EXPIRE 1")
    wait_for(lambda: not ask(target, f"CLUSTER COUNTKEYSINSLOT {slot}"))


def test_slots_move_to_a_node_that_is_at_maxclients(cluster):
    (source, target), slot = sides(cluster, "crowded"), key_slot(b"crowded")
    ask(source, "SET crowded 1")
    with Client(target.host, target.port) as operator:
        operator.must("CONFIG", "SET", "maxclients", 1)
        try:
            ask(
                source,
                f"CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {operator.must('CLUSTER', 'MYID').decode()}",
            )
            finish(source)
        finally:
            operator.must("CONFIG", "SET", "maxclients", 10_000)
    assert ask(target, "GETDEL crowded") == "1"


def test_a_migration_that_cannot_keep_up_fails_and_changes_nothing(cluster):
    source, target = sides(cluster, "fast")
    source.request("CONFIG", "SET", "client-output-buffer-limit", "replica 1mb 0 0")
    ask(source, "RPUSH fast first")
    begin(source, target, "fast")
    ask(target, "CLIENT PAUSE 60000 WRITE")
    wait_for(lambda: "blocked_clients:1" in ask(target, "INFO clients"))
    for _ in range(12):
        source.request("RPUSH", "fast", "x" * 100_000)
    assert "faster than they can be sent" in message(source)
    ask(target, "CLIENT UNPAUSE")
    finish(source, "failed")
    wait_for(lambda: not hidden_keys(target.request))
    assert ask(source, "LLEN fast") == 13
    ask(source, "DEL fast")


async def _let_the_keeper_move(slot, source, target, tries):
    """Returns the first line of its log. It reports a reason for doing nothing at the second try."""
    keeper = Keeper([Address(source.host, source.port)], Access(), Limits(), lambda model: Goal(2, 0), list)
    seen, said = await keeper.look(), []
    owners, log = {owner.id: owner for owner in model_of(seen, set(), []).owners}, KeeperLog(said.append, False)
    for _ in range(tries):
        await keeper._do(MoveSlots((slot,), owners[source.id], owners[target.id], "memory"), seen, log)
    return said[0]


def test_keys_that_do_not_fit_are_refused_by_the_tools_and_by_the_target(cluster):
    (source, target), slot = sides(cluster, "big"), key_slot(b"big")
    giver, taker = (f"{node.host}:{node.port}" for node in (source, target))
    for number in range(200):
        source.request("SET", f"{{big}}{number}", "x" * 50_000)
    plan = json.loads(run_admin("remove-node", taker, giver, "--dry-run", "--json").stdout)
    (forecast,) = [each for each in plan["memory"] if each["node"] == taker]
    assert 10e6 < forecast["after"] - forecast["before"] < 13e6
    ask(target, f"CONFIG SET maxmemory {forecast['before'] + 5_000_000}")
    for verb, *words in (("remove-node", giver), ("rebalance", "--weight", f"{giver}=0")):
        done = run_admin(verb, taker, *words, "--yes")
        assert (done.returncode, "the keys do not fit" in done.stderr) == (1, True)
    assert "do not fit" in trio.run(_let_the_keeper_move, slot, source, target, 2)
    task = ask(target, f"CLUSTER MIGRATION IMPORT {slot} {slot}")
    wait_for(lambda: -1 not in ask(target, f"CLUSTER MIGRATION STATUS ID {task}")[0])  # it has an end time
    assert "failed" in ask(target, f"CLUSTER MIGRATION STATUS ID {task}")[0]
    wait_for(lambda: all("do not fit" in message(node) for node in (source, target)))
    wait_for(lambda: not hidden_keys(target.request))
    ask(target, "CONFIG SET maxmemory 0")
    assert f"{taker} uses" in trio.run(_let_the_keeper_move, slot, source, target, 1)
    assert ask(target, f"CLUSTER COUNTKEYSINSLOT {slot}") == 200


def test_bad_writes_of_a_source_change_nothing(cluster):
    (source, target), slot = sides(cluster, "bad"), key_slot(b"bad")
    apply, good = ("CLUSTER", "SYNCSLOTS", "APPLY", 0), [b"INCR", b"bad"]
    wrong = [
        [],
        5,
        [5],
        *map(bytes.split, (b"NOTHING", b"SET bad", b"GET bad", b"FLUSHALL", b"DEL a", b"EVAL 1 1 bad")),
    ]
    with Client(target.host, target.port) as link:
        link.must("CLUSTER", "SYNCSLOTS", "BEGIN", "job", source.id, f"{slot}-{slot}")
        for packed in (b"", b"\xc1", b"\x05", *(msgpack.packb([good, words]) for words in wrong)):
            assert "internal" not in link(*apply, packed).text
        assert hidden_keys(link) == 0
        assert "WRONGTYPE" in link(*apply, msgpack.packb([good, [b"LPOP", b"bad"]])).text


@pytest.mark.extended
def test_each_side_gives_up_when_the_other_falls_silent():
    with shardkv.Cluster(shards=3, replicas=0, cluster_node_timeout=5000) as cluster:
        source, silent, target = map(cluster.primary_of, "abc")
        begin(source, silent, "a")
        begin(silent, target, "b")
        silent.pause()
        wait_for(lambda: "target has been silent" in message(source), 30)
        wait_for(lambda: "source has been silent" in message(target), 30)
        silent.kill()


@pytest.mark.extended
@pytest.mark.parametrize("victim", ["source", "target"])
def test_every_write_is_there_once_whenever_a_side_is_killed(victim):
    options = {"appendonly": "yes", "appendfsync": "no", "cluster_node_timeout": 30_000}
    with shardkv.Cluster(shards=2, replicas=0, **options) as cluster:
        slot, nodes = key_slot(b"k"), cycle(cluster.nodes)
        cluster.primary_of("k").request("MSET", *(f"{{k}}{number}" for number in range(60_000)))

        def connect() -> Client:
            node = next(nodes)
            return Client(node.host, node.port)

        with Writer(connect, _count, pause=0.001) as writer:
            for step in range(1, len(_STEPS) - 1):
                source, target = sides(cluster, "k")
                ask(source, f"CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {target.id}")
                while state(source) in _STEPS[:step]:
                    pass
                killed = source if victim == "source" else target
                killed.kill()
                killed.restart()
                cluster.wait_until_ok()
                wait_for(lambda: all(map(_is_settled, cluster.nodes)), 60)
                writer.goes_on()
        owner = cluster.primary_of("k")
        pushed = list(map(int, ask(owner, "LRANGE {k}list 0 -1")))
        assert pushed == sorted({*pushed, *writer.numbers})
        assert {int(ask(owner, read)) for read in ("GET {k}n", "XLEN {k}x", "ZSCORE {k}z ada")} == {len(pushed)}
        assert ask(owner, "DBSIZE") == 30_004


_STEPS = ("connecting", "snapshotting", "streaming", "failover-paused", "failover-granted", "success", "failed")


def _count(client: Client, numbers: range) -> range:
    line = f"MULTI; RPUSH {{k}}list {numbers[0]}; INCR {{k}}n; XADD {{k}}x * f v; ZINCRBY {{k}}z 1 ada; EXEC"
    assert isinstance(client.pipeline(map(str.split, line.split("; ")))[-1], list)
    return numbers


def _is_settled(node) -> bool:
    is_over = not ask(node, "CLUSTER GETSLOTMIGRATIONS") or state(node) in _STEPS[-2:]
    return is_over and not hidden_keys(node.request)
