"""A live import between shardkv and Redis Cluster either names why it fails, or leaves equal data.

Clients write while faults strike, and an operator follows the tool's advice. SHARDKV_SEED chooses writes and faults.
"""

import re
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from random import Random

import pytest

from shardkv.keyspace.slots import key_slot
from tests.support.any_cluster import PATIENCE, AnyCluster, any_cluster, ask, place
from tests.support.mixed_writes import KINDS, Requests
from tests.support.oracle import Redis88
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Node, Server, wait_for
from tests.support.wire import Client
from tests.support.writers import Writer

pytestmark = [pytest.mark.wire, pytest.mark.long]

TAGS = 12
BACKLOG = 1 << 18
#: Keys that no client changes.
STILL = [f"still:{{{number % TAGS}}}{number}" for number in range(600)]
#: What the tool may say about these faults.
CAUSES = re.compile(
    "of the source have moved|has restarted or is another server|the cluster is not healthy|is importing slots"
    "|failed over or moved slots|would undo what somebody else|cannot be reached|closed the connection|LOADING"
    "|has lost writes that were imported"
)


def other_types(dice: Random, key: str, other: str) -> Requests:
    field, number = f"f{dice.randrange(5)}", dice.randrange(50)
    return dice.choice(
        [
            [
                ("HSET", f"e:{key}", field, 1),
                ("HPEXPIRE", f"e:{key}", dice.choice((30, 900, 10**7)), "FIELDS", 1, field),
            ],
            [("XGROUP", "CREATE", f"x:{key}", "g", 0), ("XREADGROUP", "GROUP", "g", field, "STREAMS", f"x:{key}", ">")],
            [("GEOADD", f"g:{key}", number, number, field)],
            [("SETBIT", f"b:{key}", number, 1)],
            [("ARSET", f"r:{key}", number, field)],
            [("VADD", f"v:{key}", "VALUES", 3, number, 1, 2, field)],
            [("UNLINK", *(f"{kind}:{other}" for kind in dice.sample("hlmzxpegrv", 3)))],
        ]
    )


def write(dice: Random, client: Client, numbers: range) -> range:
    batch: Requests = []
    for _ in numbers:
        tag = dice.randrange(TAGS)
        batch += dice.choice([*KINDS, other_types])(dice, *(f"{{{tag}}}{dice.randrange(8)}" for _ in range(2)))
    client.pipeline(batch)
    return numbers


@contextmanager
def writes(cluster: AnyCluster, dice: Random) -> Iterator[None]:
    """Write to all nodes in turn, so that a promoted replica gets writes at once."""

    def connect() -> Client:
        return dice.choice(cluster.nodes).client(timeout=1)

    with Writer(connect, partial(write, dice), batch=40, pause=0.02, reconnects=True):
        try:
            yield
        finally:
            for node in cluster.nodes:
                with suppress(OSError):
                    ask(node, "CLIENT", "UNPAUSE")


class Migration:
    """The tool between two clusters, and the faults."""

    def __init__(self, old: AnyCluster, new: AnyCluster, folder: Path, dice: Random, *, replace: bool) -> None:
        self.old, self.new, self.folder, self.dice, self.replace = old, new, folder, dice, replace
        self.start()

    def start(self, *options: str) -> None:
        source, target = (place(self.dice.choice(side.nodes)) for side in (self.old, self.new))
        words = ["import", f"redis://{source}", "--to", target, "--yes", "--position", str(self.folder / "position")]
        with (self.folder / "output").open("w") as output:
            command = [sys.executable, "-m", "shardkv_cli.admin", *words, *options, *["--replace"] * self.replace]
            self.tool = subprocess.Popen(command, stdout=output, stderr=output)

    @property
    def output(self) -> str:
        return " ".join((self.folder / "output").read_text().split())

    def read_error(self) -> None:
        error = self.output.partition("Error: ")[2]
        print("  the tool has failed:", error)
        assert (self.tool.returncode, "Traceback" in self.output) == (1, False), self.output
        assert CAUSES.search(error), self.output
        self.replace = "--replace" in error

    def catch_up(self) -> None:
        for _ in range(5):
            wait_for(lambda: self.tool.poll() is not None or "In sync" in self.output, PATIENCE)
            if self.tool.poll() is None:
                return
            self.read_error()
            self.start()
        pytest.fail("the advice does not help")

    def kill(self) -> None:
        self.tool.kill()
        if self.tool.wait() >= 0:
            self.read_error()

    def strike(self, fault: str, side: AnyCluster) -> None:
        print(fault, "at the source" if side is self.old else "at the target")
        slot = key_slot(b"%d" % self.dice.randrange(TAGS))
        if fault in ("failover", "crash"):
            side.fail_over(side.owner_of(slot), crash=fault == "crash")
        elif fault in ("atomic move", "move by key"):
            side.move(slot, atomic=fault == "atomic move")
        else:
            self.kill()
            time.sleep(self.dice.random())
            if fault == "overflow":
                self.old.write([("SET", f"page:{{{tag}}}", "x" * BACKLOG) for tag in [*range(TAGS)] * 2])
            self.start()

    def cut_over(self) -> None:
        """The first attempt meets a change of the target, of a kind that cannot lose data after the cutover."""
        self.kill()
        for attempt in range(5):
            self.start("--hold", "600")
            if not attempt:
                wait_for(lambda: self.tool.poll() is not None or "In sync" in self.output, PATIENCE)
                self.strike(self.dice.choice(("failover", "atomic move", "move by key")), self.new)
            if self.tool.wait(PATIENCE) == 0:
                print(self.output)
                return
            self.read_error()
        pytest.fail("the advice does not help")


@pytest.mark.parametrize(("old_kind", "new_kind"), [(Redis88, Node), (Node, Redis88)])
def test_an_import_through_faults_ends_with_equal_data(
    old_kind: type[Server], new_kind: type[Server], tmp_path: Path, seed: int
) -> None:
    print("seed", seed)
    dice = Random(f"{seed}/{old_kind.__name__}")
    options = {"repl_backlog_size": BACKLOG, "cluster_node_timeout": 5000}
    with any_cluster(old_kind, 3, 1, **options) as old, any_cluster(new_kind, 3, 1, **options) as new:
        old.write([("SET", key, key) for key in STILL])
        new.write([("SET", f"own:{number}", number) for number in range(dice.choice((0, 30)))])
        own = data_of(new.primaries)
        faults = [("kill", old), ("overflow", old)]
        for kinds in (("failover", "crash"), ("atomic move", "move by key")):
            faults += [(dice.choice(kinds), side) for side in (old, new)]
        dice.shuffle(faults)
        with writes(old, Random(dice.random())):
            migration = Migration(old, new, tmp_path, dice, replace=False)
            try:
                for fault, side in faults:
                    if dice.random() < 0.7:
                        migration.catch_up()
                    time.sleep(dice.random())
                    migration.strike(fault, side)
                migration.cut_over()
            finally:
                migration.tool.kill()
                migration.tool.wait()
            copied = data_of(new.primaries)
            assert_equal(data_of(old.primaries) | own, copied)
            assert len(copied) > len(STILL) + len(own)
