"""What the tools need to know of other processes. psutil finds it out on Linux and macOS."""

import sys
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

import psutil


def start_time(pid: int) -> str | None:
    """When a process began; None if there is none with this pid, or only its zombie. Launch records store this text,
    so its form must stay. On Linux it counts ticks since the boot, which a change of the clock leaves alone."""
    try:
        process = psutil.Process(pid)
        if process.status() == psutil.STATUS_ZOMBIE:
            return None
        return _ticks_at_start(pid) if sys.platform == "linux" else time.asctime(time.gmtime(process.create_time()))
    except psutil.Error, FileNotFoundError, ProcessLookupError:
        return None


def _ticks_at_start(pid: int) -> str:
    """Field 22 of a process's ``stat``, whose field 2 is a name in brackets. psutil would add the time of the boot,
    which systemd's ``ProcSubset=pid`` hides."""
    return Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[19].decode()


def is_stopped(pid: int) -> bool:
    """Whether a process has been stopped by a signal. This also works for one that is not a child."""
    try:
        return psutil.Process(pid).status() in (psutil.STATUS_STOPPED, psutil.STATUS_TRACING_STOP)
    except psutil.Error:
        return False


def listener_on(port: int) -> str | None:
    """Names the process that listens on a TCP port, if this user can see it."""

    def listens(process: psutil.Process) -> bool:
        sockets = process.net_connections("tcp")
        return any(each.status == psutil.CONN_LISTEN and each.laddr and each.laddr.port == port for each in sockets)

    if (found := _first_process(listens)) is None:
        return None
    if found.info["name"] == "ControlCenter":
        return "AirPlay Receiver, which System Settings can turn off"
    return f"{found.info['name']} (pid {found.pid})"


def is_open(path: Path) -> bool:
    """Whether a process that this user can see has the file open."""

    def is_same(file: Path) -> bool:
        try:
            return (file.readlink() if file.is_symlink() else file).name == path.name and file.samefile(path)
        except OSError:  # It has just been closed.
            return False

    def holds(process: psutil.Process) -> bool:
        return any(map(is_same, _open_files(process)))

    return _first_process(holds) is not None


def _open_files(process: psutil.Process) -> Iterable[Path]:
    """On Linux these are the links in /proc. psutil omits a file whose path exists only inside a container."""
    if sys.platform == "linux":
        return Path(f"/proc/{process.pid}/fd").iterdir()
    return (Path(file.path) for file in process.open_files())


def _first_process(matches: Callable[[psutil.Process], bool]) -> psutil.Process | None:
    for process in psutil.process_iter(["name"]):
        with suppress(psutil.Error, OSError):
            if matches(process):
                return process
    return None
