"""Search definitions and functions reach every shard: by themselves, or by ``shardkv-admin fix``."""

import pytest
from click.testing import CliRunner
from redis import ResponseError
from shardkv_cli.admin import main
from shardkv_testing.cluster import Cluster
from shardkv_testing.server import Server

from shardkv.cluster.shared.definitions import Definitions
from tests.support.processes import wait_for
from tests.types.search.shop import at
from tests.unit.sample_definitions import CHANGED, CREATED, library

pytestmark = pytest.mark.wire

OPTIONS = {"cluster_proxy": True, "cluster_node_timeout": 15_000}


def run(node, requests):
    with node.client(protocol=2) as client:
        for words in requests:
            client.execute_command(*words)


def held(node):
    entries = Definitions.unpack(at(node, "_DEFINITIONS")).entries
    return {name: entry[:2] for name, entry in entries.items()}


def admin(command, node, *words):
    result = CliRunner().invoke(main, [command, f"127.0.0.1:{node.port}", *words])
    return result.exit_code, result.output


def test_shards_agree_after_restarts_from_older_snapshots_and_flushes():
    with Cluster(2, 0, **OPTIONS) as cluster:
        first, second = cluster.nodes
        run(first, CREATED)
        at(second, "SAVE")
        run(first, CHANGED)
        expected = held(first)
        second.kill()
        second.restart()
        wait_for(lambda: held(second) == expected, 30)
        cluster.wait_until_ok()

        run(second, [["CLIENT", "CAPA", "cluster"], ["FLUSHALL"]])
        code, output = admin("check", first)
        assert code == 1
        assert f"{second.port} lacks the index 'kept'" in output
        assert admin("fix", first, "--yes")[0] == 0
        assert held(first) == held(second) == expected
        assert admin("check", first)[0] == 0

        at(second, "SAVE")
        at(first, "FLUSHALL")
        second.kill()
        second.restart()
        wait_for(lambda: not at(second, "FT._LIST"), 30)
        assert not at(first, "FT._LIST")


def test_a_new_shard_gets_them_and_keeps_their_revisions_in_every_form_of_the_aof():
    options = {**OPTIONS, "appendonly": True, "appendfsync": "always"}
    with Cluster(1, 0, **OPTIONS) as cluster, Server(cluster_enabled=True, **options) as new:
        [old] = cluster.nodes
        run(old, CREATED + CHANGED)
        assert admin("add-node", new, f"127.0.0.1:{old.port}", "--yes")[0] == 0
        run(old, [["FUNCTION", "LOAD", library("later")]])
        assert admin("reshard", old, "--to", f"127.0.0.1:{new.port}", "--slots", "10", "--yes")[0] == 0
        wait_for(lambda: held(new) == held(old), 30)
        for preamble in (None, "no", "yes"):
            if preamble:
                new.config["aof-use-rdb-preamble"] = preamble
                with new.client() as client:
                    client.bgrewriteaof()
                    wait_for(lambda: not client.info("persistence")["aof_rewrite_in_progress"], 60)
            at(new, "DEBUG LOADAOF")
            assert held(new) == held(old)


def test_a_replica_with_the_proxy_forwards_changes_within_the_rights_of_the_user():
    with Cluster(1, 1, **OPTIONS) as cluster:
        primary = cluster.primary_of("a")
        [replica] = cluster.replicas_of(primary)
        run(replica, CREATED + CHANGED)
        assert at(replica, "FT.DICTADD words b c d") == 2
        assert at(primary, "FT._LIST") == [b"kept", b"later"]
        at(replica, "ACL SETUSER app on >secret ~app:* +@all")
        at(replica, "FT.CREATE own PREFIX 1 app: SCHEMA t TEXT", username="app", password="secret")
        with pytest.raises(ResponseError, match="permissions"):
            at(replica, "FT.DROPINDEX kept DD", username="app", password="secret")
        wait_for(lambda: held(replica) == held(primary), 30)
