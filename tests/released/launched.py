"""``python -m tests.released.launched sixth`` has a release write its folder ``data/sixth/launched`` anew.

The release launches three nodes as one shard with voters, quorum and the AOF. The shard gets a shared option, a shared
user and keys, and fails over once. The folder keeps a backup, and all files that the launcher and the nodes have left,
except for their logs and locks.
"""

import shutil
import subprocess
import sys
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.released import released
from tests.released.content import LATE
from tests.released.write import DATA, PORTS
from tests.support.processes import wait_for
from tests.support.wire import Client

RELEASES = {each.ordinal: each for each in released.RELEASES if released.is_since(released.V0_5_EARLY, each)}
#: It stands for the folder's own path in the stored files.
FOLDER = "@FOLDER@"
OPTIONS = {"appendonly": "yes", "durability": "quorum", "maxclients": "200", "cluster-node-timeout": "15000"}
#: The launcher takes a configuration file since 0.7.0. Before that, each launch got these arguments.
ARGUMENTS = [word for option, value in OPTIONS.items() for word in (f"--{option}", value)]
BEFORE_FAILOVER = [
    ("SET", "late", "v", "PXAT", LATE),
    ("RPUSH", "list", "a", "b"),
    ("JSON.SET", "user", "$", '{"name":"ada"}'),
]
AFTER_FAILOVER = [("RPUSH", "list", "c"), ("HSET", "hash", "a", 1)]
READS = {
    ("PEXPIRETIME", "late"): LATE,
    ("LRANGE", "list", 0, -1): [b"a", b"b", b"c"],
    ("JSON.GET", "user"): b'{"name":"ada"}',
    ("HGET", "hash", "a"): b"1",
    ("DBSIZE",): 4,
}


def answers(port: int) -> bool:
    try:
        with Client("127.0.0.1", port) as client:
            return client("PING") == "PONG"
    except OSError:
        return False


def configuration(name: str, folder: Path) -> list[str]:
    """The arguments that give the launcher its options."""
    if RELEASES[name].version in ("0.5.0", "0.6.0"):
        return ARGUMENTS
    (folder / "redis.conf").write_text("".join(f"{option} {value}\n" for option, value in OPTIONS.items()))
    return ["redis.conf"]


def write(name: str, folder: Path) -> None:
    """Let a release run its cluster in a folder."""
    *python, _ = RELEASES[name].command()
    places = [f"127.0.0.1:{port}" for port in PORTS]

    def admin(*words: object) -> None:
        subprocess.run([*python, "shardkv_cli.admin", *map(str, words)], check=True, cwd=folder)

    def send(requests: list) -> None:
        for port in PORTS:
            with Client("127.0.0.1", port) as client:
                for words in requests if client.must("ROLE")[0] == b"master" else ():
                    client.must(*words)

    launch = ["launch", *configuration(name, folder), "--nodes", "3", "--port", str(PORTS[0]), "--dir", "cluster"]
    with subprocess.Popen([*python, "shardkv_cli.node", *launch], cwd=folder) as launcher:
        try:
            for port in PORTS:
                wait_for(partial(answers, port), 120)
            admin("create-cluster", *places, "--replicas", 2, "--yes")
            admin("config", places[0], "set", "maxmemory", "100mb")
            admin("config", places[0], "setuser", "ada", "on", ">lovelace", "~ada:*", "+@all")
            send(BEFORE_FAILOVER)
            admin("failover", places[0], places[1], "--yes")
            send(AFTER_FAILOVER)
            admin("backup", places[0], "backup")
        finally:
            launcher.terminate()


def keep(folder: Path, kept: Path) -> None:
    """Copy what a later start reads, without the path of the temporary folder."""
    shutil.rmtree(kept, ignore_errors=True)
    shutil.copytree(folder, kept, ignore=shutil.ignore_patterns("*.log", "*.out", "*.lock", "*.pid"))
    for file in kept.rglob("*.conf"):
        file.write_text(file.read_text().replace(str(folder), FOLDER))


if __name__ == "__main__":
    with TemporaryDirectory() as scratch:
        write(sys.argv[1], Path(scratch))
        keep(Path(scratch), DATA / sys.argv[1] / "launched")
