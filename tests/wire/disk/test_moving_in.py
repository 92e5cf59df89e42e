"""A cluster of Redis or Valkey has moved slots and failed over. Each way into shardkv then gives all its data."""

import shutil
from contextlib import ExitStack

import pytest

from shardkv.keyspace.slots import key_slot
from tests.support.any_cluster import any_cluster, ask
from tests.support.oracle import Redis88, Valkey
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Node, wait_for
from tests.support.replication import link_to, replication
from tests.wire.admin.following import bring, lone

pytestmark = [pytest.mark.wire, pytest.mark.extended]

MANY = " ".join(map(str, range(1400)))
WRITES = f"""
    APPEND @string x; SET @expiring x PXAT 4000000000000; PFADD @counter a #
    HINCRBY @hash balance 1; HSET @large-hash {MANY}; RPUSH @list #; RPUSH @large-list {MANY}
    SADD @set a #; SADD @large-set {MANY}; ZINCRBY @zset 1.5 a; ZADD @large-zset {MANY}
    HSETEX @timed PXAT 4000000000000 FIELDS 1 # x; HSETEX @large-timed PXAT 4000000000000 FIELDS 700 {MANY}
    XADD @stream * a #; XGROUP CREATE @stream g# 0; XREADGROUP GROUP g# worker STREAMS @stream >; XTRIM @stream MAXLEN 2
    XGROUP CREATE @empty-stream g# 0 MKSTREAM; ARSET @array # x; VADD @vectors VALUES 2 1 # e# NOQUANT
"""
LIBRARY = "#!lua name=shop\nredis.register_function('one', function() return 1 end)"


def write(cluster, turn):
    """Change each key. Valkey refuses the types that it lacks."""
    text = "\n".join(WRITES.replace("@", f"{{{tag}}}") for tag in "abc").replace("#", str(turn))
    cluster.write([line.split() for line in text.replace(";", "\n").splitlines() if line.strip()])


def live(cluster):
    for primary in cluster.primaries:
        ask(primary, "FUNCTION", "LOAD", LIBRARY)
    for turn, (tag, atomic) in enumerate([(b"a", True), (b"b", False), (b"c", True), (b"a", True)]):
        write(cluster, turn)
        cluster.move(key_slot(tag), atomic=atomic)
        if turn == 1:
            cluster.fail_over(cluster.owner_of(key_slot(b"a")))
    write(cluster, 9)


def offset_of(server):
    with server.client() as client:
        return replication(client)["master_repl_offset"]


@pytest.mark.parametrize("checksum", ["no", pytest.param("yes", marks=pytest.mark.long)])
@pytest.mark.parametrize("kind", [Redis88, Valkey])
def test_every_way_in_gives_all_keys(kind, checksum, tmp_path):
    with any_cluster(kind, 2, 1, appendonly="yes", rdbchecksum=checksum) as old, ExitStack() as running:
        followers = {server: running.enter_context(Node(save="")) for server in old.nodes}
        for server, follower in followers.items():
            with follower.client() as client:
                link_to(server, client, 60)
        live(old)

        everything = data_of(old.primaries)
        assert len(everything) >= 45
        with lone(Node) as new:
            done = bring(old.primaries[0], new, tmp_path / "position", "--wait")
            assert done.returncode == 0, done.stderr
            assert_equal(data_of([new]), everything)

        expected = {}
        for primary in old.primaries:
            for server in (primary, old.replica_of(primary)):
                follower, expected[server] = followers[server], data_of([primary])
                wait_for(lambda one=primary, other=follower: offset_of(one) == offset_of(other), 60)
                assert_equal(data_of([follower]), expected[server])
                assert "CRITICAL" not in follower.log

        for server, data in expected.items():
            ask(server, "SAVE")
            ask(server, "CONFIG", "SET", "appendonly", "no")  # This flushes the AOF.
            for appendonly in ("yes", "no"):
                folder = shutil.copytree(server.folder, tmp_path / f"{server.port}-{appendonly}")
                with Node(dir=str(folder), save="", appendonly=appendonly) as loaded:
                    assert wait_for(lambda: ask(loaded, "FCALL", "one", 0), 60) == 1
                    assert_equal(data_of([loaded]), data)
                    assert "refused" not in loaded.log
