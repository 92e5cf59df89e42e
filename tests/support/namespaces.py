"""Network namespaces for tests.

They need Linux, iproute2 and the permission to create namespaces; ``why_not`` reports what is missing. The tests that
need them are then left out, unless the variable ``SHARDKV_REQUIRE_NAMESPACES`` is set, as in CI and ``make search``.

``Network`` bridges the namespaces ``left``, ``right`` and optionally more, and can partition them. A partition silently
drops packets, like a dead switch: no connection is reset and no interface goes down. ``Containers`` gives each host a
namespace and a name whose address can change, as under Docker.
"""

import ctypes
import os
import shutil
import subprocess
import sys
from collections.abc import Container, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import cache
from pathlib import Path
from types import TracebackType
from typing import Final, Self

type Side = str
SIDES: Final[tuple[Side, Side]] = ("left", "right")
_NOBODY: Final = "02:00:00:00:00:01"  # an address that no interface has

_NEWNET: Final = 0x40000000
_NAMED: Final = Path("/run/netns")
_OWN: Final = Path("/proc/thread-self/ns/net")
_ETC: Final = Path("/etc/netns")


def _ip(*words: str) -> None:
    done = subprocess.run(["ip", *words], capture_output=True, text=True, timeout=20, check=False)
    if done.returncode:
        raise OSError(f"ip {' '.join(words)}: {done.stderr.strip()}")


def _enter(namespace: int) -> None:
    """Move this thread and its future children into the namespace with this descriptor."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.setns(namespace, _NEWNET):
        raise OSError(ctypes.get_errno(), "setns")


@contextmanager
def _inside(space: str) -> Iterator[None]:
    home = os.open(_OWN, os.O_RDONLY)
    there = os.open(_NAMED / space, os.O_RDONLY)
    try:
        _enter(there)
        yield
    finally:
        _enter(home)
        os.close(there)
        os.close(home)


def why_not() -> str:
    """Why there can be no such network on this machine; empty if there can. Exits instead if it is required."""
    if (missing := _missing()) and os.environ.get("SHARDKV_REQUIRE_NAMESPACES"):
        sys.exit(f"SHARDKV_REQUIRE_NAMESPACES is set, and each test of a partition {missing}")
    return missing


@cache
def _missing() -> str:
    if shutil.which("ip") is None:
        return "needs ip (Debian: iproute2)"
    try:
        with Network():
            return ""
    except OSError as error:
        return f"needs the right to make network namespaces: {error}"


class _Spaces:
    """A context manager for namespaces. ``between`` holds the bridge that joins the others."""

    _made = 0

    def __init__(self, *names: str) -> None:
        _Spaces._made += 1
        self._spaces = {name: f"shardkv-{os.getpid()}-{_Spaces._made}-{name}" for name in ("between", *names)}
        self._between = self._spaces["between"]

    def __enter__(self) -> Self:
        try:
            self._make()
        except BaseException:
            self.__exit__(None, None, None)
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        for space in self._spaces.values():
            if (_NAMED / space).exists():
                _ip("netns", "del", space)
            shutil.rmtree(_ETC / space, ignore_errors=True)

    def _make(self) -> None:
        for space in self._spaces.values():
            _ip("netns", "add", space)
        _ip("-n", self._between, "link", "add", "bridge0", "type", "bridge")
        _ip("-n", self._between, "link", "set", "bridge0", "up")

    def _join(self, name: str, port: str) -> None:
        """Connect a namespace to the bridge."""
        space = self._spaces[name]
        _ip("-n", self._between, "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", space)
        _ip("-n", self._between, "link", "set", port, "master", "bridge0", "up")
        for device in ("lo", "eth0"):
            _ip("-n", space, "link", "set", device, "up")


class Network(_Spaces):
    """One namespace per side."""

    def __init__(self, *more: Side) -> None:
        self.sides = (*SIDES, *more)
        super().__init__(*self.sides)

    def _make(self) -> None:
        super()._make()
        for side in self.sides:
            self._join(side, side)
            _ip("-n", self._spaces[side], "addr", "add", f"{self.address(side)}/24", "dev", "eth0")

    def address(self, side: Side) -> str:
        """The address of a side."""
        return f"10.77.0.{self.sides.index(side) + 1}"

    @contextmanager
    def inside(self, side: Side) -> Iterator[None]:
        """Sockets that this thread opens, and processes that it starts, are on a side."""
        with _inside(self._spaces[side]):
            yield

    def cut(self, side: Side = "left") -> None:
        """Drop all traffic between a side and the others."""
        _ip("-n", self._between, "link", "set", side, "nomaster")

    def heal(self, side: Side = "left") -> None:
        """Undo ``cut``."""
        _ip("-n", self._between, "link", "set", side, "master", "bridge0")

    def mute(self, side: Side) -> None:
        """Drop a side's outgoing traffic only."""
        for other in self._others(side):
            self._neighbour("replace", side, other, "lladdr", _NOBODY, "nud", "permanent")

    def unmute(self, side: Side) -> None:
        """Undo ``mute``."""
        for other in self._others(side):
            self._neighbour("del", side, other)

    def forget_connections(self, side: Side, ports: Container[int]) -> None:
        """Drop all packets of a side's open connections to these ports, as a firewall does that has lost its state. New
        connections work."""
        with self.inside(side):
            Path("/proc/sys/net/ipv4/conf/lo/disable_policy").write_text("0")
            listed = subprocess.run(["ss", "-Htn", "state", "established"], capture_output=True, text=True, check=True)
            rules = []
            for line in listed.stdout.splitlines():
                (near, near_port), (far, far_port) = (end.rsplit(":", 1) for end in line.split()[2:4])
                if int(near_port) in ports or int(far_port) in ports:
                    ends = f"src {far} dst {near} proto tcp sport {far_port} dport {near_port}"
                    rules.append(f"xfrm policy update {ends} dir in action block\n")
            subprocess.run(["ip", "-batch", "-"], input="".join(rules), text=True, check=True)

    def _others(self, side: Side) -> list[Side]:
        return [other for other in self.sides if other != side]

    def _neighbour(self, verb: str, side: Side, other: Side, *how: str) -> None:
        _ip("-n", self._spaces[side], "neigh", verb, self.address(other), *how, "dev", "eth0")


class Containers(_Spaces):
    """Hosts ``kv-0``, ``kv-1`` ... on one bridge. Each name resolves to one of them, and ``kv`` to all."""

    def __init__(self, count: int) -> None:
        super().__init__(*map(str, range(count)))
        self._count = count
        self._times_moved = [0] * count

    def _space(self, number: int) -> str:
        return self._spaces[str(number)]

    def _make(self) -> None:
        super()._make()
        _ip("-n", self._between, "addr", "add", "10.78.255.254/16", "dev", "bridge0")
        for number in range(self._count):
            (_ETC / self._space(number)).mkdir(parents=True)
            self._join(str(number), f"kv{number}")
        self.move()

    def address(self, number: int) -> str:
        """A host's current address."""
        return f"10.78.{self._times_moved[number]}.{number + 1}"

    def move(self, *numbers: int) -> None:
        """Give these hosts new addresses, or all of them."""
        for number in numbers or range(self._count):
            self._times_moved[number] += 1
            _ip("-n", self._space(number), "addr", "flush", "dev", "eth0", "scope", "global")
            _ip("-n", self._space(number), "addr", "add", f"{self.address(number)}/16", "dev", "eth0")
        names = [f"{self.address(number)} kv-{number} kv-{number}.kv kv" for number in range(self._count)]
        for number in range(self._count):
            (_ETC / self._space(number) / "hosts").write_text("\n".join(["127.0.0.1 localhost", *names, ""]))

    def plug(self, number: int, connected: bool) -> None:
        """Connect a host to the bridge, or drop all its traffic."""
        _ip("-n", self._between, "link", "set", f"kv{number}", *(("master", "bridge0") if connected else ("nomaster",)))

    def within(self, number: int) -> tuple[str, ...]:
        """The command prefix for running on a host."""
        return ("ip", "netns", "exec", self._space(number))

    def reach(self) -> AbstractContextManager[None]:
        """Sockets that this thread opens are on the same network."""
        return _inside(self._between)


if __name__ == "__main__":
    if reason := why_not():
        print(f"The tests of partitions are left out: each {reason}")
