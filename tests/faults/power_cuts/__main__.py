"""Runs the power cuts."""

import argparse
import os
import random
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from random import Random

from tests.support.processes import Node, wait_for
from tests.support.replication import link_is_up
from tests.support.wire import Client

from .cluster import ClusterRun, NodeOnVolume
from .device import MKFS, Volume, why_not
from .load import Refused, Writer

#: With so much room, the journal has 4 MB, and is full several times a second.
ROOM = 72 << 20
#: Ways to break the node, each of which a run must notice.
BREAKS = {
    "journal": "import shardkv_node.platforms as platforms, os; platforms.WRITE_THROUGH = os.O_DIRECT",
    "fsync": "import shardkv_node.disk.sync_thread as thread, shardkv_node.disk.durable_files as files;"
    "thread.is_compiled = lambda *_: False; files.Disk.sync = lambda *_: None",
    "completion": "import shardkv_node.disk.found_journal as found; found.FoundJournal.complete_file = lambda _: None",
}


class Run:
    """One volume, and the clients of its node."""

    def __init__(self, home: Path, given: argparse.Namespace, primary: Node) -> None:
        self.volume, self.primary, self.given = Volume(home, given.file_system), primary, given
        self.writers = [Writer(f"writer{number}") for number in range(4)]
        self.completions = self.holes = 0
        self._is_killed = False

    def _node(self) -> Node:
        node = NodeOnVolume(
            dir=str(self.volume.path),
            save="",
            appendonly="yes",
            appendfsync="always",
            auto_aof_rewrite_min_size="12mb",
            repl_diskless_sync_delay=0,
        )
        if self.given.without:
            node.patch = BREAKS[self.given.without]
        return node

    def live(self, seed: str, *, is_last: bool) -> None:
        """Start the node, check its data, and use it until the power fails."""
        with self.volume.mounted(seed):
            shutil.rmtree(self.volume.path / "replaced-data", ignore_errors=True)
            for leftover in [*self.volume.path.glob("temp-*.rdb"), *self.volume.path.glob("*/*.torn-*")]:
                leftover.unlink()
            (ballast := self.volume.path / "ballast").write_bytes(b"")
            if (size := shutil.disk_usage(self.volume.path).free - ROOM) > 0:
                subprocess.run(["fallocate", "-l", str(size), ballast], check=True)
            node = self._node()
            node.log_path.write_bytes(b"")
            try:
                node.start()
                self.completions += "Completed " in node.log
                self.holes += "has torn" in node.log
                with node.client() as client:
                    for writer in self.writers:
                        writer.check(client)
                assert "The AOF was changed" not in node.log, node.log
                if not is_last:
                    self._use(node, Random(seed))
            finally:
                node.kill()
                node.stop()

    def _use(self, node: Node, rng: Random) -> None:
        written, self._is_killed = node, False
        if on_replica := rng.random() < 0.25:
            written = self._follow_primary(node)
        work = [(written, partial(writer.write, on_replica=on_replica)) for writer in self.writers]
        work += [(node, lambda client, rng: rng.choice(self.writers).read(client, rng)), (node, _do_chore)]
        with ThreadPoolExecutor(len(work)) as pool, ExitStack() as stack:
            clients = [stack.enter_context(server.client(timeout=120)) for server, _ in work]
            seeds = [Random(rng.random()) for _ in work]
            running = [pool.submit(self._repeat, *each) for each in zip(work, clients, seeds, strict=True)]
            try:
                self.volume.cut_power_at(rng.choice((rng.randint(1, 300), rng.randint(300, 1500), 600)))
                wait_for(lambda: not self.volume.has_power or any(each.done() for each in running), 120)
                assert not node.ended, node.log
            finally:
                self.volume.cut_power_at(-1 if not self.volume.has_power else 1)
                self._is_killed = True
                node.kill()
            for each in running:
                each.result()

    def _follow_primary(self, node: Node) -> Node:
        """Give the primary the node's data, and let the node replicate it."""
        with node.client() as client, self.primary.client() as primary:
            primary.must("FLUSHALL")
            for key in client.must("KEYS", "*"):
                primary.must("SET", key, client.must("GET", key))
            client.must("REPLICAOF", self.primary.host, self.primary.port)
            wait_for(lambda: link_is_up(client), 60)
        return self.primary

    def _repeat(self, work: tuple[Node, Callable[[Client, Random], None]], client: Client, rng: Random) -> None:
        try:
            while self.volume.has_power and not self._is_killed:
                work[1](client, rng)
        except (OSError, Refused) as error:
            # The writers can outrun a rewrite and fill the volume. That is a good moment for the cut too.
            if self.volume.has_power and not (self._is_killed or "No space left" in str(error)):
                raise


def _do_chore(client: Client, rng: Random) -> None:
    """Now and then start a rewrite or a save. The node refuses one while another runs."""
    client.pending(0.04)
    if rng.random() < 0.05:
        client(rng.choice(("BGREWRITEAOF", "BGSAVE")))


def main() -> None:
    """Run in a mount namespace, so that no mount outlives the process."""
    parser = argparse.ArgumentParser(description=sys.modules[__package__].__doc__)
    parser.add_argument("--file-system", choices=MKFS, default="ext4")
    parser.add_argument("--cuts", type=int, default=100)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30))
    parser.add_argument("--without", choices=BREAKS, help="leave this out of the node, so that the run must fail")
    parser.add_argument("--cluster", action="store_true", help="three hosts with default options, in place of one node")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    given = parser.parse_args()
    if reason := why_not(given.file_system):
        sys.exit(f"This {reason}.")
    if not given.inside:
        os.execvp("unshare", ["unshare", "-m", sys.executable, "-m", __package__, *sys.argv[1:], "--inside"])
    print(f"--seed {given.seed}", flush=True)
    Node.forked = True
    if given.cluster:
        with tempfile.TemporaryDirectory() as home:
            (cluster := ClusterRun(Path(home), given.file_system)).play(given.seed, given.cuts)
        print(f"{given.cuts} power cuts lost none of {sum(writer.certain for writer in cluster.writers)} writes.")
        return
    with tempfile.TemporaryDirectory() as home, Node(save="", repl_diskless_sync_delay=0) as primary:
        run = Run(Path(home), given, primary)
        for number in range(given.cuts + 1):
            run.live(f"{given.seed}/{number}", is_last=number == given.cuts)
    writes = sum(writer.certain for writer in run.writers)
    print(f"{given.cuts} power cuts lost none of {writes} writes.")
    print(f"{run.completions} starts needed the journal, and {run.holes} found a hole in the AOF.")


if __name__ == "__main__":
    main()
