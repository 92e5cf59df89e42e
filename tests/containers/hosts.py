"""Hosts that boot systemd under systemd-nspawn, and on which shardkv is installed by the manual's commands."""

import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.support.namespaces import Network
from tests.support.processes import wait_for

from .building import installation_commands
from .sandbox import overlay, own_cgroups
from .tools import PATIENCE, PLAIN_ENVIRONMENT, attempt, run, work_folder

UNIT: Final = "shardkv-node@7000"
_OPTIONS: Final = ("--register=no", "--keep-unit", "--link-journal=no", "--resolv-conf=off", "--console=read-only")


class Host:
    """``root`` is its file system, and ``side`` its place in the network."""

    def __init__(self, network: Network, side: str, folder: Path) -> None:
        self._network, self._side = network, side
        self.address = network.address(side)
        self.root = folder / side / "root"
        self._enter: tuple[object, ...] = ()
        overlay(work_folder() / "host", folder / side, self.root)

    @contextmanager
    def booted(self) -> Iterator[None]:
        """Boots the host, and powers it off in good order."""
        with own_cgroups(self._side) as in_cgroups, (self.root.parent / "console").open("ab") as console:
            with self._network.inside(self._side):
                words = [*in_cgroups, "systemd-nspawn", "--boot", f"--directory={self.root}", *_OPTIONS]
                nspawn = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=console, stderr=console)
            try:
                wait_for(lambda: self._has_booted(nspawn), PATIENCE, "the boot")
                yield
            finally:
                nspawn.send_signal(signal.SIGTERM)
                nspawn.wait(PATIENCE)

    def _has_booted(self, nspawn: subprocess.Popen[bytes]) -> bool:
        if nspawn.poll() is not None:
            raise RuntimeError((self.root.parent / "console").read_text())
        for pid in Path(f"/proc/{nspawn.pid}/task/{nspawn.pid}/children").read_text().split():
            self._enter = ("nsenter", "--target", pid, "-m", "-u", "-i", "-n", "-p", "-r", "-w", *PLAIN_ENVIRONMENT)
            if attempt("cat", f"/proc/{pid}/comm").stdout == "systemd\n":
                return attempt(*self._enter, "systemctl", "is-system-running").stdout in ("running\n", "degraded\n")
        return False

    def shell(self, commands: str) -> str:
        """Run commands that must succeed."""
        return run(*self._enter, "bash", "-ec", commands)

    def install(self, before_start: str = "") -> None:
        """Follow the manual. ``before_start`` has commands that change the configuration."""
        *first, last = installation_commands()[1].splitlines()
        self.shell("\n".join(["cd /source", *first, before_start, last]))

    def show(self, name: str, unit: str = UNIT) -> str:
        """A property of a unit."""
        return self.shell(f"systemctl show --value --property {name} {unit}")

    def latest_log(self, unit: str) -> str:
        """What a unit has printed since its last start."""
        return self.shell(f"journalctl --output cat _SYSTEMD_INVOCATION_ID={self.show('InvocationID', unit)}")

    @property
    def log(self) -> str:
        return self.shell(f"journalctl --sync; journalctl --output cat --unit {UNIT}")
