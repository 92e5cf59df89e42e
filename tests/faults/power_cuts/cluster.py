"""Power cuts of one host and of all, in a cluster of three hosts with default options."""

import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from random import Random
from threading import Event

from tests.support.forks import run_admin
from tests.support.processes import Node, wait_for
from tests.support.reboots import reboot

from .device import Volume
from .load import Refused, Writer

PATIENCE = 120
#: Only the waits are shorter than by default.
OPTIONS = {"cluster_enabled": "yes", "cluster_node_timeout": 2000, "repl_diskless_sync_delay": 0}


class NodeOnVolume(Node):
    """Its log is beside the volume."""

    @property
    def log_path(self) -> Path:
        return self.folder.parent / "node.log"


class Host:
    """A node and its volume."""

    def __init__(self, home: Path, file_system: str) -> None:
        home.mkdir()
        self.volume, self._power = Volume(home, file_system), ExitStack()
        self.node = NodeOnVolume(dir=str(self.volume.path), **OPTIONS)

    def boot(self, seed: str) -> None:
        self._power.enter_context(self.volume.mounted(seed))
        shutil.rmtree(self.volume.path / "replaced-data", ignore_errors=True)
        reboot(self.volume.path)
        self._power.callback(self.node.kill)
        self.node.start()

    def switch_off(self) -> None:
        """Nothing more reaches the device, not even at the unmount."""
        if self.volume.has_power:
            self.volume.cut_power_at(1)
        self._power.close()

    def serves_writes(self) -> bool:
        with suppress(OSError), self.node.client() as client:
            return client("SET", "probe", 1) == "OK"
        return False


class ClusterRun:
    """The hosts, and the clients of their primary."""

    def __init__(self, home: Path, file_system: str) -> None:
        self.hosts = [Host(home / str(number), file_system) for number in range(3)]
        self.writers = [Writer(f"{{writer{number}}}") for number in range(4)]

    def play(self, seed: int, cuts: int) -> None:
        """In turn, the power fails on the primary's host, on a replica's, and on all."""
        with ExitStack() as stack:
            for host in self.hosts:
                stack.callback(host.switch_off)
                host.boot(f"{seed}")
            run_admin("create-cluster", *self._places(), "--replicas", 2, "--yes").check_returncode()
            for number in range(cuts):
                rng, primary = Random(f"{seed}/{number}"), self._checked_primary()
                replica = rng.choice([host for host in self.hosts if host is not primary])
                struck = ([primary], [replica], self.hosts)[number % 3]
                self._write_until_cut(primary, struck, rng)
                if struck is not self.hosts:
                    self._checked_primary()
                for host in struck:
                    host.boot(f"{seed}/{number}")
                wait_for(lambda: run_admin("check", self._places()[0]).returncode == 0, PATIENCE)
            self._checked_primary()

    def _places(self) -> list[str]:
        return [f"{host.node.host}:{host.node.port}" for host in self.hosts]

    def _checked_primary(self) -> Host:
        primary = wait_for(lambda: next(filter(Host.serves_writes, self.hosts), None), PATIENCE)
        with primary.node.client() as client:
            for writer in self.writers:
                writer.check(client)
        return primary

    def _write_until_cut(self, primary: Host, struck: list[Host], rng: Random) -> None:
        has_ended = Event()

        def write(writer: Writer, rng: Random) -> None:
            with suppress(OSError, Refused), primary.node.client(timeout=PATIENCE) as client:
                while not has_ended.is_set():
                    writer.write(client, rng, on_replica=False)

        with ThreadPoolExecutor(len(self.writers)) as pool:
            running = [pool.submit(write, writer, Random(rng.random())) for writer in self.writers]
            try:
                first = primary if primary in struck else struck[0]
                time.sleep(rng.random())
                first.volume.cut_power_at(rng.randint(1, 30))
                wait_for(lambda: not first.volume.has_power, PATIENCE)
            finally:
                for host in struck:
                    host.node.kill()
                has_ended.set()
            for each in running:
                each.result()
        for host in struck:
            host.switch_off()
