"""A script across shards that ends its node is run twice at most."""

from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import sha1
from pathlib import Path

import pytest

from shardkv import Cluster
from tests.support.processes import wait_for
from tests.support.wire import Client

pytestmark = [pytest.mark.wire, pytest.mark.extended]

MODULE = '''
import os, pathlib, signal
from shardkv.module import Changes, Context, Module

module = Module("fatal", version="1.0.0")


@module.command("FATAL.KILL")
def kill(ctx: Context, key: Changes) -> int:
    """Kills the node, unless a file beside the module forbids that."""
    if not pathlib.Path(__file__).with_name("harmless").exists():
        os.kill(os.getpid(), signal.SIGKILL)
    return 0
'''
SCRIPT = """
for _, key in ipairs(KEYS) do redis.call('incr', key) end
redis.call('fatal.kill', KEYS[1])
for _, key in ipairs(KEYS) do redis.call('incr', key) end"""
GIVEN_UP = f"The script {sha1(SCRIPT.encode()).hexdigest()} of the transaction"


def ask(node, *words):
    with Client("127.0.0.1", node.port) as client:
        return client(*words)


@contextmanager
def after_the_first_crash(folder: Path, **options: object) -> Iterator[tuple]:
    """A cluster, the node that the script has ended, and the owner of its other key."""
    (folder / "fatal.py").write_text(MODULE)
    with Cluster(shards=3, single_endpoint=True, loadmodule=folder / "fatal.py", **options) as cluster:
        home, other = cluster.primary_of("b"), cluster.primary_of("a")
        wait_for(lambda: ask(home, "MSET", "a", 0, "b", 0) == "OK", 60)
        with Client("127.0.0.1", home.port) as client:
            client.send("EVAL", SCRIPT, 2, "b", "a")
            wait_for(lambda: home.ended, 60)
        yield cluster, home, other


def test_the_second_restart_releases_the_keys(tmp_path: Path) -> None:
    with after_the_first_crash(tmp_path, replicas=0, appendonly="yes") as (_, home, other):
        home.begin()
        wait_for(lambda: home.ended, 60)
        home.restart()
        wait_for(lambda: ask(other, "MGET", "a", "b") == [b"1", b"1"], 60)
        assert GIVEN_UP in home.log
        assert b"cross_shard_losses:1" in ask(home, "INFO", "cluster")


@pytest.mark.long
def test_the_second_replica_survives_with_the_data(tmp_path: Path) -> None:
    with after_the_first_crash(tmp_path, replicas=2) as (cluster, _, other):
        wait_for(lambda: ask(other, "MGET", "a", "b") == [b"1", b"1"], 90)
        assert sum(node.ended for node in cluster.nodes) == 2
        assert GIVEN_UP in cluster.log


def test_a_recovery_that_waits_for_another_shard_is_no_attempt(tmp_path: Path) -> None:
    options = {"replicas": 0, "appendonly": "yes", "cluster_require_full_coverage": "no"}
    with after_the_first_crash(tmp_path, **options) as (_, home, other):
        (tmp_path / "harmless").touch()
        other.kill()

        def uncounted() -> int:
            return sum(file.read_bytes().count(b"attempts\x01") for file in home.folder.glob("appendonlydir/*.aof"))

        for _ in range(2):
            before = uncounted()
            home.restart()
            wait_for(lambda before=before: uncounted() > before, 60)
            home.kill()
        other.restart()
        home.restart()
        wait_for(lambda: ask(other, "MGET", "a", "b") == [b"2", b"2"], 60)
