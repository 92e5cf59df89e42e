"""``python -m tests.released.write first`` (or ``third``, ``tenth``): have a release write its data folders anew.

They are in ``data/first`` and so on, one for each kind of thing that a user keeps:

=========== ===========================================================================
``snapshot`` ``dump.rdb``, with keys in databases 0 and 9
``log``      ``appendonlydir``: a base, and commands behind it
``cluster``  ``nodes.conf`` and ``dump.rdb`` of three primaries
``settings`` ``redis.conf`` after CONFIG REWRITE, ``users.acl`` after ACL SAVE
=========== ===========================================================================
"""

import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from tests.released.content import WRITES, Words
from tests.released.module_content import MODULE_WRITES
from tests.released.rdb17_content import RDB17_WRITES
from tests.released.released import V0_1, V0_1_THIRD, V0_9
from tests.released.routing import answered_by
from tests.support.processes import wait_for

DATA = Path(__file__).parent / "data"
#: The ports in the cluster's nodes.conf.
PORTS = (21001, 21002, 21003)


class Release(NamedTuple):
    name: str
    node: Callable[..., V0_1]
    writes: list[Words]


RELEASES = {
    "first": Release("first", V0_1, WRITES),
    # In this order both the base of the AOF and its commands have values of modules.
    "third": Release("third", V0_1_THIRD, [*MODULE_WRITES[:14], *WRITES, *MODULE_WRITES[14:]]),
    "tenth": Release(
        "tenth",
        partial(V0_9, bitmap_default_roaring="yes"),
        [*RDB17_WRITES[:5], *MODULE_WRITES[:14], *WRITES, *MODULE_WRITES[14:], *RDB17_WRITES[5:]],
    ),
}


def keep(release: Release, node: V0_1, name: str, *files: str) -> None:
    """Take files or folders that a node has left into the release's folder ``name``."""
    folder = DATA / release.name / name
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    for file in files:
        left = node.folder / file
        if left.is_dir():
            shutil.copytree(left, folder / file)
        else:
            shutil.copy(left, folder / file)


def write_snapshot(release: Release) -> None:
    """Keys of all kinds, in two databases."""
    with release.node(save="") as node, node.client() as client:
        for words in release.writes:
            client.must(*words)
        client.must("SELECT", 9)
        client.must("SET", "elsewhere", "yes")
        client.must("SAVE")
        keep(release, node, "snapshot", "dump.rdb")


def write_log(release: Release) -> None:
    """A half of the keys in the base, the others as commands."""
    with release.node(save="", appendonly="yes") as node, node.client() as client:
        half = len(release.writes) // 2
        for words in release.writes[:half]:
            client.must(*words)
        client.must("BGREWRITEAOF")
        wait_for(lambda: b"aof_rewrite_in_progress:0" in client.must("INFO", "persistence"))
        for words in release.writes[half:]:
            client.must(*words)
        client.must("SELECT", 9)
        client.must("SET", "elsewhere", "yes")
        node.terminate()
        keep(release, node, "log", "appendonlydir")


def write_cluster(release: Release) -> None:
    """Three primaries that share the keys."""
    nodes = [release.node(port=port, cluster_enabled="yes", save="3600 1") for port in PORTS]
    try:
        for node in nodes:
            node.start()
        places = [f"127.0.0.1:{port}" for port in PORTS]
        subprocess.run([sys.executable, "-m", "shardkv_cli.admin", "create-cluster", *places, "--yes"], check=True)
        for words in release.writes:
            if words[0] == "FUNCTION":
                for node in nodes:
                    with node.client() as client:
                        client.must(*words)
            else:
                answered_by(nodes, words)
        for node in nodes:
            node.terminate()
            keep(release, node, f"cluster/{node.port}", "nodes.conf", "dump.rdb")
    finally:
        for node in nodes:
            node.stop()


def write_settings(release: Release) -> None:
    """Options that were changed while the node ran, and users."""
    with TemporaryDirectory() as folder:
        Path(folder, "redis.conf").write_text("# Mine.\nmaxclients 200\nsave 900 1\naclfile users.acl\n")
        Path(folder, "users.acl").write_text("")
        node = release.node(dir=folder)
        node.program = (*node.program, f"{folder}/redis.conf")
        with node, node.client() as client:
            client.must("CONFIG", "SET", "maxmemory", "100mb", "maxmemory-policy", "allkeys-lru")
            client.must("CONFIG", "SET", "notify-keyspace-events", "KEA", "save", "60 5 10 100")
            client.must("CONFIG", "SET", "client-output-buffer-limit", "pubsub 1mb 512kb 30")
            client.must("CONFIG", "REWRITE")
            client.must("ACL", "SETUSER", "ada", "on", ">lovelace", "~ada:*", "%R~all:*", "&news", "+@all", "-flushall")
            client.must("ACL", "SAVE")
            keep(release, node, "settings", "redis.conf", "users.acl")


if __name__ == "__main__":
    for write in (write_snapshot, write_log, write_cluster, write_settings):
        write(RELEASES[sys.argv[1]])
