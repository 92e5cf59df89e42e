"""Process utilities: descriptor limits, memory figures, the pid file and daemonizing."""

import gc
import os
import resource
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NoReturn

from ..platforms import release_free_memory

#: Descriptors that the node needs beside its clients'.
RESERVED_DESCRIPTORS = 64


def raise_descriptor_limit(clients: int) -> int:
    """Raise the descriptor limit for this many clients. Returns how many it allows."""
    wanted = clients + RESERVED_DESCRIPTORS
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        # Raising the hard limit needs privileges.
        for target, ceiling in ((wanted, hard), (wanted, wanted), (hard, hard)):
            try:
                resource.setrlimit(resource.RLIMIT_NOFILE, (target, ceiling))
            except OSError, ValueError:
                continue
            soft = target
            break
    if soft == resource.RLIM_INFINITY:
        return clients
    return max(1, min(clients, soft - RESERVED_DESCRIPTORS))


def trim_heap() -> None:
    """Collect cycles, and have the C library release free memory where it can (glibc)."""
    gc.collect()
    release_free_memory()


def machine_bytes() -> int:
    """Memory of the machine, in bytes."""
    return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")


def cpu_seconds() -> tuple[float, float, float, float]:
    """System and user time of this process, then of its children."""
    own, children = resource.getrusage(resource.RUSAGE_SELF), resource.getrusage(resource.RUSAGE_CHILDREN)
    return own.ru_stime, own.ru_utime, children.ru_stime, children.ru_utime


def tune_collector() -> None:
    """Keep the cycle collector away from the data.

    Long-lived objects are frozen, young ones are collected in larger batches, and the oldest generation is never
    collected automatically: a pass over a million containers would stall every client. Serving a request creates no
    cycles.
    """
    gc.freeze()
    gc.enable()
    gc.set_threshold(20_000, 10, 1_000_000_000)


def open_standard_streams() -> None:
    """Open /dev/null for closed standard streams. Otherwise the next file or socket would get that descriptor and
    receive printed output. Must run before anything is opened."""
    for name, descriptor, mode in (("stdin", 0, "r"), ("stdout", 1, "w"), ("stderr", 2, "w")):
        try:
            os.fstat(descriptor)
        except OSError:
            os.set_inheritable(os.open(os.devnull, os.O_RDWR), True)  # the lowest number that is free: this one
        if getattr(sys, name) is None:
            setattr(sys, name, os.fdopen(descriptor, mode, closefd=False))


def go_to_background() -> None:
    """Detach from the terminal (``daemonize yes``). Must run before trio and threads."""
    if os.fork():
        os._exit(0)
    os.setsid()
    quiet = os.open(os.devnull, os.O_RDWR)
    for standard in (0, 1, 2):
        os.dup2(quiet, standard)
    if quiet > 2:
        os.close(quiet)


def write_pid_file(path: Path) -> bool:
    """Write the process id; False if that is impossible (the node goes on, as Redis does)."""
    try:
        path.write_text(f"{os.getpid()}\n")
    except OSError:
        return False
    return True


class ForcedExit(BaseException):
    """A repeated signal demands an immediate exit."""


@contextmanager
def forced_exit_on_sigint(*, heard: bool) -> Iterator[None]:
    """If enabled, make SIGINT raise ``ForcedExit`` in this block. The signal task cannot run while the node is
    blocked."""

    def insist(number: int, frame: object) -> NoReturn:
        raise ForcedExit

    if not heard:
        yield
        return
    before = signal.signal(signal.SIGINT, insist)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, before)
