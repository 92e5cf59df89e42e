"""A live import from each kind of cluster: permissions, moving slots, dead nodes and the pause."""

import re
from pathlib import Path

import pytest

from shardkv.keyspace.slots import key_slot
from tests.repository.sources import ROOT
from tests.support.any_cluster import any_cluster, ask, place
from tests.support.oracle import Redis, Redis88, Valkey
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Node, Server, wait_for
from tests.support.writers import Writer
from tests.wire.admin.following import admin, begin, bring, has_followed, lone

pytestmark = [pytest.mark.wire, pytest.mark.extended]

(ACL_LINE,) = re.findall("^ACL SETUSER .*", (ROOT / "docs/migration.md").read_text(), re.MULTILINE)
LOGIN = ("--from-user", "mover", "--from-password", "secret")
KEYS = [("SET", f"{{{tag}}}{number}", number) for tag in "ab" for number in range(50)]


def long(*values: object) -> object:
    return pytest.param(*values, marks=pytest.mark.long)


def takes_writes(server: Server) -> bool:
    with server.client(timeout=0.5) as client:
        try:
            return client("SET", "late", 1) == "OK"
        except TimeoutError:
            return False


@pytest.mark.parametrize("kind", [Node, long(Redis), long(Redis88), long(Valkey)])
def test_the_manuals_user_pauses_a_cluster_beyond_a_failover(kind: type[Server], tmp_path: Path) -> None:
    with any_cluster(kind, 1, 2) as old, lone(Node) as new:
        for node in old.nodes:
            ask(node, *ACL_LINE.split())
        old.write(KEYS)
        (primary,) = old.primaries
        replica, dead = (node for node in old.nodes if node is not primary)
        dead.kill()
        wait_for(lambda: b"disconnected" in ask(primary, "CLUSTER", "NODES"), 60)
        done = bring(replica, new, tmp_path / "position", "--hold", "600", *LOGIN)
        assert done.returncode == 0, done.stderr
        assert done.stderr.count("Warning") == 1
        assert place(dead) in done.stderr
        assert_equal(data_of([primary]), data_of([new]))
        primary.kill()
        ask(replica, "CLUSTER", "FAILOVER", "TAKEOVER")
        wait_for(lambda: old.primaries == [replica] and b"state:ok" in ask(replica, "CLUSTER", "INFO"), 60)
        assert not takes_writes(replica)
        ask(replica, "CLIENT", "UNPAUSE")
        wait_for(lambda: takes_writes(replica), 60)


@pytest.mark.parametrize("kind", [long(Node), Redis, long(Redis88), long(Valkey)])
def test_the_manuals_user_pauses_a_server_and_its_replica(kind: type[Server], tmp_path: Path) -> None:
    with lone(kind) as old, lone(kind) as replica, lone(Node) as new:
        ask(old, "SET", "a", 1)
        ask(replica, "REPLICAOF", old.host, old.port)
        wait_for(lambda: ask(replica, "GET", "a") == b"1", 60)
        for node in (old, replica):
            ask(node, *ACL_LINE.split())
        done = bring(old, new, tmp_path / "position", "--hold", "600", *LOGIN)
        assert (done.returncode, "Warning" in done.stderr, ask(new, "GET", "a")) == (0, False, b"1"), done.stderr
        ask(replica, "REPLICAOF", "NO", "ONE")
        assert not takes_writes(replica)


@pytest.mark.long
def test_a_paused_cluster_with_quorum_goes_on_acknowledging_pings(tmp_path: Path) -> None:
    """A primary whose replicas fall silent hands its slots over."""

    def offset(node: Server) -> int:
        return int(re.findall(rb"master_repl_offset:(\d+)", ask(node, "INFO", "replication"))[0])

    options = {"durability": "quorum", "min_replicas_to_write": 1, "repl_ping_replica_period": 1}
    with any_cluster(Node, 1, 2, **options) as old, lone(Node) as new:
        old.write(KEYS)
        (primary,) = old.primaries
        assert bring(primary, new, tmp_path / "position", "--hold", "600").returncode == 0
        paused_at = offset(primary)
        wait_for(lambda: min(map(offset, old.nodes)) > paused_at + 100, 60, "the replicas have two more pings")
        assert (old.primaries, takes_writes(primary)) == ([primary], False)


def test_a_replica_that_refuses_the_pause_prevents_the_cutover(tmp_path: Path) -> None:
    with any_cluster(Redis, 1, 1) as old, lone(Node) as new:
        (primary,) = old.primaries
        ask(primary, *ACL_LINE.split())
        ask(old.replica_of(primary), *ACL_LINE.split(), "-client|pause")
        refused = bring(primary, new, tmp_path / "position", "--hold", "600", *LOGIN)
        assert (refused.returncode, "cannot be paused" in refused.stderr) == (1, True), refused.stderr
        ask(primary, "SET", "a", 1)
        ask(old.replica_of(primary), *ACL_LINE.split())
        assert bring(primary, new, tmp_path / "position", "--hold", "600", *LOGIN).returncode == 0
        old.replica_of(primary).kill()


@pytest.mark.parametrize(
    ("kind", "atomic"),
    [(Node, True), long(Node, False), *(long(kind, way) for kind in (Redis88, Valkey) for way in (True, False))],
)
def test_an_import_stops_before_it_deletes_moved_keys(kind: type[Server], atomic: bool, tmp_path: Path) -> None:
    position = tmp_path / "position"
    with any_cluster(kind, 2) as old, lone(Node) as new:
        old.write(KEYS)
        with begin(old.nodes[0], new, position) as running:
            try:
                wait_for(lambda: has_followed(position), 120)
                old.move(key_slot(b"a"), atomic=atomic)
                _, told = running.communicate(timeout=120)
            finally:
                running.kill()
        assert (running.returncode, ask(new, "DBSIZE")) == (1, len(KEYS))
        assert f"slots {key_slot(b'a')} of the source have moved" in told
        old.write([("DEL", "{a}1")])
        done = bring(old.nodes[1], new, position, "--wait")
        assert done.returncode == 0, done.stderr
        assert_equal(data_of(old.primaries), data_of([new]))


@pytest.mark.long
@pytest.mark.parametrize("kind", [Node, Redis88, Valkey])
@pytest.mark.parametrize("atomic", [True, False])
def test_a_slot_that_left_and_returned_between_two_runs_keeps_its_keys(
    kind: type[Server], atomic: bool, tmp_path: Path
) -> None:
    with any_cluster(kind, 2) as old, lone(Node) as new:
        old.write(KEYS)
        assert bring(old.nodes[0], new, tmp_path / "position", "--wait").returncode == 0
        for number in range(2):
            old.move(key_slot(b"a"), atomic=atomic)
            old.write([("INCR", "{a}9"), ("DEL", f"{{a}}{number}")])
        done = bring(old.nodes[0], new, tmp_path / "position", "--wait")
        assert done.returncode == 0, done.stderr
        assert_equal(data_of(old.primaries), data_of([new]))


@pytest.mark.long
@pytest.mark.parametrize("durability", ["local", "quorum"])
def test_the_pause_splits_no_transaction_across_shards(durability: str, tmp_path: Path) -> None:
    def transfer(client, numbers):
        client.pipeline([("MULTI",), ("INCR", "a"), ("INCR", "b"), ("EXEC",)] * 20)
        return numbers

    options = {"cluster_proxy": "yes", "cluster_proxy_cross_slot": "yes", "durability": durability}
    with any_cluster(Node, 2, 1, appendonly="yes", **options) as old, lone(Node) as new:
        for node in old.nodes:
            ask(node, *ACL_LINE.split())
        ask(old.nodes[0], "MSET", "a", 0, "b", 0)
        done = bring(old.nodes[0], new, tmp_path / "position", "--hold", "60", *LOGIN)
        assert done.returncode == 0, done.stderr
        for node in old.nodes:
            ask(node, "CLIENT", "UNPAUSE")
            ask(node, "ACL", "SETUSER", "mover", "+sync", "+_freeze")
        with Writer(lambda: old.nodes[0].client(timeout=120), transfer) as writer:
            for _ in range(5):
                writer.goes_on()
                try:
                    done = bring(old.nodes[0], new, tmp_path / "position", "--hold", "60", "--replace", *LOGIN)
                    assert done.returncode == 0, done.stderr
                    assert ask(new, "MGET", "a", "b") == [ask(old.nodes[0], "GET", "a")] * 2 != [None, None]
                finally:
                    for node in old.nodes:
                        ask(node, "CLIENT", "UNPAUSE")


@pytest.mark.long
def test_an_import_finds_its_own_position_at_any_node_of_the_target(tmp_path: Path) -> None:
    with lone(Node) as one, lone(Node) as other, any_cluster(Node, 3) as new:
        new.write([("SET", "own", 1)])
        writes = [("SET", "a", 1), ("SET", "b", 1), ("DEL", "a")]
        for source, node, write in zip((one, other, one), new.nodes, writes, strict=True):
            ask(source, *write)
            words = f"redis://{place(source)}", "--to", place(node), "--wait", "--yes"
            assert admin("import", *words, XDG_STATE_HOME=str(tmp_path)).returncode == 0
        assert {key for _, key in data_of(new.nodes)} == {b"own", b"b"}
