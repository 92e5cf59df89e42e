"""With this folder on PYTHONPATH, CPython on Linux looks like CPython on macOS, as far as Python code can tell.

It has kqueue (over epoll), F_FULLFSYNC and macOS's calls for memory, and lacks /proc, Linux's calls and the compiled
socket loop. setproctitle kills a forked process, as it does there. Nothing of Apple's kernel or C library is involved.

Calls whose effect a test cannot see are appended to the file that SHARDKV_MACOS_CALLS names.
"""

import builtins
import ctypes
import ctypes.util
import errno
import fcntl
import io
import os
import resource
import select
import signal
import socket
import sys
import sysconfig
import types

import psutil

# psutil has its own code for macOS. Here it keeps that for Linux, with a path to /proc that is not hidden.
psutil.PROCFS_PATH = "//proc"
sysconfig.get_config_vars()  # it would look for macOS's later
_epoll, _open, _fsync, _libc = select.epoll, io.open, os.fsync, ctypes.CDLL(None, use_errno=True)


def _pidfd_open(pid):
    """The Python of conda-forge lacks ``os.pidfd_open``."""
    if (fd := _libc.syscall(434, pid, 0)) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return fd


def _note(line):
    with _open(os.environ.get("SHARDKV_MACOS_CALLS", os.devnull), "a") as calls:
        calls.write(f"{line}\n")


# ---- kqueue

READ, WRITE, PROC = -1, -2, -5
ADD, DELETE, ONESHOT, EOF, EXIT = 1, 2, 0x10, 0x8000, 1 << 31
_BITS = {READ: select.EPOLLIN, WRITE: select.EPOLLOUT}
_ENDED = select.EPOLLERR | select.EPOLLHUP


class Kevent:
    def __init__(self, ident, filter=READ, flags=ADD, fflags=0, data=0, udata=0):
        self.ident = ident if isinstance(ident, int) else ident.fileno()
        self.filter, self.flags, self.fflags, self.data, self.udata = filter, flags, fflags, data, udata


class Kqueue:
    def __init__(self):
        self._epoll = _epoll()
        self._filters = {}  # by descriptor: the flags of each
        self._processes = {}  # by pidfd: the event that was added
        self.fileno, self.close = self._epoll.fileno, self._epoll.close

    def control(self, changes, most, timeout=None):
        for change in changes or ():
            (self._change_process if change.filter == PROC else self._change)(change)
        ready = self._epoll.poll(-1 if timeout is None else timeout, most) if most else ()
        return [event for fd, bits in ready for event in self._events(fd, bits)]

    def _change_process(self, change):
        if change.flags & ADD:
            fd = _pidfd_open(change.ident)
            self._processes[fd] = change
            self._epoll.register(fd, _BITS[READ])
        else:
            for fd in [fd for fd, added in self._processes.items() if added.ident == change.ident]:
                self._forget_process(fd)

    def _forget_process(self, fd):
        self._epoll.unregister(fd)
        os.close(fd)
        return self._processes.pop(fd)

    def _change(self, change):
        fd = change.ident
        os.fstat(fd)
        try:
            if fd in self._filters:
                self._update(fd)
        except FileNotFoundError:  # closing a descriptor has removed its filters
            self._filters.pop(fd, None)
        if change.flags & ADD:
            if fd not in self._filters:
                self._epoll.register(fd, 0)
            self._filters.setdefault(fd, {})[change.filter] = change.flags
        elif self._filters.get(fd, {}).pop(change.filter, None) is None:
            raise OSError(errno.ENOENT, os.strerror(errno.ENOENT))
        self._update(fd)

    def _update(self, fd):
        if self._filters[fd]:
            self._epoll.modify(fd, sum(map(_BITS.get, self._filters[fd])))
        else:
            del self._filters[fd]
            self._epoll.unregister(fd)

    def _events(self, fd, bits):
        if fd in self._processes:
            added = self._forget_process(fd)
            yield Kevent(added.ident, PROC, added.flags | EOF, EXIT)
        for kind, flags in list(self._filters.get(fd, {}).items()):
            if bits & (_BITS[kind] | _ENDED):
                yield Kevent(fd, kind, flags | (EOF if bits & _ENDED else 0))
                if flags & ONESHOT:
                    del self._filters[fd][kind]
                    self._update(fd)


vars(select).update(
    kqueue=Kqueue, kevent=Kevent, KQ_FILTER_READ=READ, KQ_FILTER_WRITE=WRITE, KQ_FILTER_PROC=PROC, KQ_EV_ADD=ADD,
    KQ_EV_DELETE=DELETE, KQ_EV_ONESHOT=ONESHOT, KQ_EV_CLEAR=0x20, KQ_EV_ERROR=0x4000, KQ_EV_EOF=EOF, KQ_NOTE_EXIT=EXIT,
)  # fmt: skip

# ---- sockets and files

socket.TCP_KEEPALIVE = socket.TCP_KEEPIDLE
fcntl.F_FULLFSYNC = 51
_fcntl = fcntl.fcntl


def _sync(name, fd):
    _note(f"{name} {os.readlink(f'/proc/self/fd/{fd}')}")
    _fsync(fd)


fcntl.fcntl = lambda fd, call, *rest: _sync("F_FULLFSYNC", fd) if call == 51 else _fcntl(fd, call, *rest)
os.fsync = lambda fd: _sync("fsync", fd)

# ---- what macOS lacks

_ONLY_ON_LINUX = {
    select: ("epoll", "EPOLL"),
    socket: ("TCP_KEEPIDLE", "TCP_QUICKACK", "TCP_CORK", "TCP_USER_TIMEOUT", "SO_PEERCRED", "SOCK_NONB", "SOCK_CLOEX"),
    os: ("pipe2", "memfd_", "sched_getaff", "sched_setaff", "fdatasync", "pidfd_", "eventfd", "posix_fa", "waitid"),
}
for _module, _prefixes in _ONLY_ON_LINUX.items():
    for _name in [name for name in vars(_module) if name.startswith(_prefixes)]:
        delattr(_module, _name)
        if _name in getattr(_module, "__all__", ()):
            _module.__all__.remove(_name)


def _without_proc(function):
    def hiding(path, *rest, **named):
        if isinstance(path, str | os.PathLike) and str(path).startswith(("/proc/", "/sys/")):
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)
        return function(path, *rest, **named)

    return hiding


builtins.open = io.open = _without_proc(_open)
os.stat = _without_proc(os.stat)
for _group in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks):
    _group.add(os.stat)
for _name in ("rounds", "io_threads", "client_table", "sync_jobs"):
    sys.modules[f"shardkv_node.clients.{_name}"] = None
resource.setrlimit(resource.RLIMIT_NOFILE, (256, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))

# ---- the C library

_function = ctypes.CDLL.__getitem__


def _second_word(reference):
    return ctypes.c_uint64.from_buffer(reference._obj, 8)


def _proc_pidinfo(pid, flavor, argument, task, size):
    if (flavor, size) != (4, 96):
        return 0
    with _open(f"/proc/{pid}/statm") as statm:
        _second_word(task).value = int(statm.read().split()[1]) * resource.getpagesize()
    return size


def _function_of_macos(library, name):
    if name in ("prctl", "malloc_trim", "mallinfo2", "pthread_setname_np"):
        raise AttributeError(name)
    return _proc_pidinfo if name == "proc_pidinfo" else _function(library, name)


ctypes.CDLL.__getitem__ = _function_of_macos


def _set_title(title, first_process=os.getpid()):
    if os.getpid() != first_process:
        os.kill(os.getpid(), signal.SIGSEGV)


sys.modules["setproctitle"] = types.SimpleNamespace(setproctitle=_set_title)
sys.modules["_scproxy"] = types.SimpleNamespace(_get_proxy_settings=dict, _get_proxies=dict)
sys.platform = "darwin"
