"""What a node needs of the system, where Linux, macOS and other C libraries than glibc differ."""

import ctypes
import errno
import fcntl
import os
import resource
import select
import socket
import struct
import sys
import tempfile
import termios
from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from _typeshed import HasFileno

if sys.platform != "darwin":
    from setproctitle import setproctitle

_MACOS: Final = sys.platform == "darwin"
#: The kind of kernel queue that polls sockets.
MULTIPLEXING: Final = "epoll" if hasattr(select, "epoll") else "kqueue"


@cache
def libc() -> ctypes.PyDLL:
    """The C library. A function that it lacks is a missing attribute."""
    return ctypes.PyDLL(None)


# ---- files

_FULL_SYNC: Final[int | None] = getattr(fcntl, "F_FULLFSYNC", None)
_UNSUPPORTED: Final = (errno.EINVAL, errno.ENOTSUP, errno.ENOTTY, errno.EOPNOTSUPP)


def sync(descriptor: int, *, data_only: bool = False) -> None:
    """Make a file or a directory survive a power cut. Raises OSError.

    On macOS ``fsync`` leaves the data in the drive's cache, but some file systems there have nothing better.
    """
    if _FULL_SYNC is not None:
        try:
            fcntl.fcntl(descriptor, _FULL_SYNC)
            return
        except OSError as error:
            if error.errno not in _UNSUPPORTED:
                raise
    (getattr(os, "fdatasync", os.fsync) if data_only else os.fsync)(descriptor)


#: The flags of a file whose writes bypass the kernel's cache, and return when they are on disk.
WRITE_THROUGH: Final[int] = getattr(os, "O_DIRECT", 0) | os.O_DSYNC
#: The magic numbers of Btrfs, ZFS and bcachefs, which write each change to a new place, and of tmpfs.
_NOT_IN_PLACE: Final = (0x9123683E, 0x2FC12FC1, 0xCA451A4E, 0x01021994)


@cache
def boot_id() -> str:
    """What changes whenever the kernel loses its cache of the files, or an empty string if the system does not tell."""
    with suppress(OSError), open("/proc/sys/kernel/random/boot_id", encoding="ascii") as file:
        return file.read().strip()
    return ""


def overwrites_in_place(folder: os.PathLike[str]) -> bool:
    """Whether overwriting a block with ``WRITE_THROUGH`` is durable, and cheaper than an fsync of a growing file."""
    status = (ctypes.c_ulong * 32)()  # ``struct statfs`` begins with the magic number.
    if sys.platform != "linux" or libc().statfs(os.fsencode(folder), status):
        return False
    return status[0] & 0xFFFFFFFF not in _NOT_IN_PLACE


def widen_pipe(descriptor: int, size: int) -> None:
    """Let a pipe hold so many bytes, where the system allows that (Linux)."""
    if sys.platform == "linux":
        with suppress(OSError):
            fcntl.fcntl(descriptor, fcntl.F_SETPIPE_SZ, size)


def temporary_file() -> tuple[int, str]:
    """The descriptor and the path of a new file, in memory where that is possible."""
    if not hasattr(os, "memfd_create"):
        return tempfile.mkstemp(prefix="shardkv-")
    descriptor = os.memfd_create("shardkv")
    return descriptor, f"/proc/{os.getpid()}/fd/{descriptor}"


# ---- sockets

#: The option for the seconds of silence before the first keepalive probe.
TCP_KEEPIDLE: Final[int] = getattr(socket, "TCP_KEEPALIVE" if _MACOS else "TCP_KEEPIDLE")
_HUNG_UP: Final[int] = getattr(select, "POLLRDHUP", select.POLLIN)  # macOS reports POLLHUP, along with the input
_IP_BIND_ADDRESS_NO_PORT: Final = 24
_SO_NWRITE: Final = 0x1024
#: The fields ``tcpi_retransmits``, ``tcpi_rto`` and ``tcpi_last_ack_recv`` of Linux's ``struct tcp_info``.
_TCP_INFO: Final = struct.Struct("=2xB5xI44xI")


def has_hung_up(sock: socket.socket) -> bool:
    """Whether the peer has closed at least its sending side, even if input is still unread."""
    poll = select.poll()
    poll.register(sock, _HUNG_UP)
    return any(events & ~select.POLLIN for _, events in poll.poll(0))


def unacknowledged(sock: HasFileno) -> int:
    """The bytes of output that the peer has not confirmed. Raises OSError."""
    if sys.platform == "darwin":
        with socket.socket(fileno=os.dup(sock.fileno())) as plain:
            return plain.getsockopt(socket.SOL_SOCKET, _SO_NWRITE)
    return int.from_bytes(fcntl.ioctl(sock, termios.TIOCOUTQ, bytes(4)), sys.byteorder)


def seconds_unanswered(fd: int) -> float:
    """For how long the other host has acknowledged nothing on a TCP connection that keeps sending the same data again.
    It is 0 for a connection that works, whether or not the other process reads it, and on systems other than Linux."""
    info, size = ctypes.create_string_buffer(_TCP_INFO.size), ctypes.c_uint(_TCP_INFO.size)
    if sys.platform != "linux" or libc().getsockopt(fd, socket.IPPROTO_TCP, socket.TCP_INFO, info, ctypes.byref(size)):
        return 0.0
    retransmissions, timeout_us, silent_ms = _TCP_INFO.unpack(info.raw)
    # The timeout doubles with each retransmission, so it is about the time since the data were first sent.
    return float(min(silent_ms / 1e3, timeout_us / 1e6)) if retransmissions else 0.0


def bind_without_port(sock: socket.socket, host: str) -> None:
    """Set a connection's source address. Its port is then reserved for one destination only. Raises OSError."""
    if sys.platform == "linux":
        sock.setsockopt(socket.IPPROTO_IP, _IP_BIND_ADDRESS_NO_PORT, 1)
    sock.bind((host, 0))


# ---- the process


def set_title(title: str) -> None:
    """Set the title that ``ps`` shows. Not on macOS: there that calls CoreFoundation, which crashes in a forked
    process, and any node may be one."""
    if sys.platform != "darwin":
        setproctitle(title)


# ---- memory

_PROC_PIDTASKINFO: Final = 4


class _TaskInfo(ctypes.Structure):
    """``struct proc_taskinfo`` of macOS."""

    _fields_ = (("virtual_size", ctypes.c_uint64), ("resident_size", ctypes.c_uint64), ("after", ctypes.c_uint64 * 10))


def resident_bytes() -> int:
    """Resident memory of this process; its peak if the system reports nothing else."""
    if _MACOS:
        task = _TaskInfo()
        size = ctypes.sizeof(task)
        if libc().proc_pidinfo(os.getpid(), _PROC_PIDTASKINFO, ctypes.c_uint64(0), ctypes.byref(task), size) == size:
            return int(task.resident_size)
    try:
        with open("/proc/self/statm", "rb") as statm:
            return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    except OSError:
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if _MACOS else 1024)


def private_dirty_bytes() -> int:
    """This process's private dirty memory, which after a fork is the cost of copy-on-write. 0 if it is unavailable."""
    try:
        with open("/proc/self/smaps_rollup", "rb") as rollup:
            for line in rollup:
                if line.startswith(b"Private_Dirty:"):
                    return int(line.split()[1]) * 1024
    except OSError:
        pass
    return 0


def release_free_memory() -> None:
    """Have the C library return free memory to the system, where it can (glibc)."""
    if hasattr(libc(), "malloc_trim"):
        libc().malloc_trim(0)
