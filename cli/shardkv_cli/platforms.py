"""What the tools need of the host, where Linux, macOS and Windows differ. It can be imported on Windows."""

import os
import signal
import sys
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


def cores() -> int:
    """How many processors this process may use, by its affinity and by the CPU quotas of its control groups."""
    limits = [os.process_cpu_count() or 1]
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


def end_with_parent(parent: int) -> None:
    """Have the system kill this process when its parent dies, where it can (Linux)."""
    import ctypes

    prctl = getattr(ctypes.CDLL(None), "prctl", None)
    if prctl is not None:
        prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
        if os.getppid() != parent:
            os._exit(1)


def wait_until_stopped(child: int) -> None:
    """Wait for a SIGSTOP to take effect."""
    if sys.platform != "win32":
        os.waitid(os.P_PID, child, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
