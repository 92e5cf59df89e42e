"""What the tools need to know of other processes, where Linux, macOS and Windows differ.

Linux has it in ``/proc``; elsewhere ``ps`` and ``lsof`` are asked. This module can be imported on Windows.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

#: Why nodes cannot run on this system; empty if they can.
NO_NODES: Final = (
    "nodes and shardkv-admin do not run on Windows: use them in WSL or in the container image"
    if sys.platform == "win32"
    else ""
)
_PROC: Final = Path("/proc")
_CGROUPS: Final = Path("/sys/fs/cgroup")
_PR_SET_PDEATHSIG: Final = 1
_LISTENING: Final = "0A"
_TOOL_SECONDS: Final = 10.0


def cores() -> int:
    """How many processors this process may use, by its affinity and by the CPU quotas of its control groups."""
    limits = [len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1]
    for folder in _control_groups("cpu"):
        for files in (["cpu.max"], ["cpu.cfs_quota_us", "cpu.cfs_period_us"]):
            with suppress(OSError, ValueError):  # a group without a quota has the word "max", or -1
                quota, period = (int(word) for file in files for word in (folder / file).read_text().split())
                if quota > 0:
                    limits.append(max(1, quota // period))
    return min(limits)


def host_memory() -> int:
    """The bytes of physical memory, or the lowest limit of this process's control groups if that is less."""
    limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    for folder in _control_groups("memory"):
        for file in ("memory.max", "memory.limit_in_bytes"):
            with suppress(OSError, ValueError):  # a group without a limit has the word "max"
                limits.append(int((folder / file).read_text()))
    return min(limits)


def _control_groups(controller: str) -> list[Path]:
    """The folders of this process's control groups and of their ancestors, for cgroups of version 1 and 2."""
    folders = []
    with suppress(OSError):
        for line in (_PROC / "self/cgroup").read_text().splitlines():
            _, controllers, path = line.split(":", 2)
            if not controllers or controller in controllers.split(","):
                root, group = _CGROUPS / controller if controllers else _CGROUPS, Path(path.lstrip("/"))
                folders += [root / folder for folder in (group, *group.parents)]
    return folders


def _stat_fields(pid: int) -> list[str] | None:
    """The fields of /proc/PID/stat from the third on, which is the state; None if there is no such process."""
    try:
        # The name in brackets may hold anything, so the fields begin after the last bracket.
        return (_PROC / f"{pid}/stat").read_text("utf-8", "replace").rpartition(")")[2].split()
    except (FileNotFoundError, ProcessLookupError):
        return None


def start_time(pid: int) -> str | None:
    """The system's own text for when a process began; None if there is none with this pid, or only its zombie."""
    if _has_proc():
        fields = _stat_fields(pid)
        return None if fields is None or fields[0] == "Z" else fields[19]
    shown = _output("ps", "-o", "stat=", "-o", "lstart=", "-p", str(pid)).split(None, 1)
    return None if len(shown) < 2 or shown[0].startswith("Z") else shown[1].strip()


def is_stopped(pid: int) -> bool:
    """Whether a process has been stopped by a signal. This also works for one that is not a child."""
    if _has_proc():
        fields = _stat_fields(pid)
        return fields is not None and fields[0] in "Tt"
    return _output("ps", "-o", "stat=", "-p", str(pid)).strip().startswith("T")


def listener_on(port: int) -> str | None:
    """Names the process that listens on a TCP port, if this user can see it."""
    if _has_proc():
        sockets = set()
        for table in ("net/tcp", "net/tcp6"):
            with suppress(OSError), (_PROC / table).open() as lines:
                rows = (row for row in map(str.split, lines) if row[3] == _LISTENING)
                sockets |= {f"socket:[{row[9]}]" for row in rows if row[1].endswith(f":{port:04X}")}
        pid = _holder_of(lambda link: os.readlink(link) in sockets)
        with suppress(OSError):
            return pid and f"{(_PROC / pid / 'comm').read_text(errors='replace').strip()} (pid {pid})"
        return None
    fields = _output("lsof", "+c0", "-nP", f"-iTCP:{port}", "-sTCP:LISTEN", "-Fpc").splitlines()
    if len(fields) < 2:
        return None
    pid, name = fields[0][1:], fields[1][1:]
    if name == "ControlCenter":
        return "AirPlay Receiver, which System Settings can turn off"
    return f"{name} (pid {pid})"


def is_open(path: Path) -> bool:
    """Whether a process that this user can see has the file open."""
    if _has_proc():
        return _holder_of(lambda link: link.readlink().name == path.name and link.samefile(path)) is not None
    return bool(_output("lsof", "-t", "--", str(path)))


def end_with_parent(parent: int) -> None:
    """Have the system kill this process when its parent dies, where it can (Linux)."""
    import ctypes

    prctl = getattr(ctypes.CDLL(None), "prctl", None)
    if prctl is not None:
        prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
        if os.getppid() != parent:
            os._exit(1)


def wait_until_stopped(child: int) -> None:
    """Wait for a SIGSTOP to take effect, where that is possible: macOS has ``waitid`` from Python 3.13 on."""
    if hasattr(os, "waitid"):
        os.waitid(os.P_PID, child, os.WSTOPPED | os.WEXITED | os.WNOWAIT)


def _has_proc() -> bool:
    return (_PROC / "self/stat").exists()


def _holder_of(matches: Callable[[Path], bool]) -> str | None:
    """The pid of a process with a descriptor whose link in ``/proc`` matches."""
    for process in _PROC.glob("[0-9]*"):
        with suppress(OSError):
            for link in (process / "fd").iterdir():
                with suppress(OSError):
                    if matches(link):
                        return process.name
    return None


def _output(*words: str) -> str:
    """What a tool prints, whatever the user's time zone and language; empty if it is missing."""
    environment = os.environ | {"TZ": "UTC", "LC_ALL": "C"}
    try:
        done = subprocess.run(words, capture_output=True, env=environment, timeout=_TOOL_SECONDS, check=False)
    except (FileNotFoundError, subprocess.TimeoutExpired):
        return ""
    return done.stdout.decode(errors="replace")
