"""Looks up host names in threads, so that a slow name server holds up only those who need its answer.

A name may have moved, and its former address may belong to another server by now. So there are three ways to ask:

- ``look_up`` returns a current answer. REPLICAOF and MIGRATE need that, because they cannot tell which server answers.
- ``look_up_peer`` falls back on the last good answer if the name server is slow or fails. It is for the nodes of the
  cluster, which recognize each other by their IDs. No error erases that answer, because many systems report a failed
  name server as an unknown name.
- ``reached`` never waits. It returns the address with which a connection to a peer last succeeded.
"""

import errno
import socket
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from math import inf
from typing import Final

import trio

from .clock import stopwatch

#: An answer counts as current for this many seconds.
CURRENT_SECONDS: Final = 1.0
#: A dial of a peer waits this many seconds for a current answer, if there is an older one.
PEER_SECONDS: Final = 0.1
#: No more lookups run at a time. The system ends each after some seconds.
MOST_THREADS: Final = 64
#: Beyond this many names, the one that was not asked for the longest is forgotten.
MOST_NAMES: Final = 4096
_FIRST_POLL_SECONDS: Final = 0.001
_LONGEST_POLL_SECONDS: Final = 0.05

type Addresses = tuple[str, ...]


def is_address(host: str) -> bool:
    """Whether a host is an IP address in its usual form. The system converts the other forms, like a name."""
    with suppress(OSError, ValueError):
        socket.inet_pton(socket.AF_INET6 if ":" in host else socket.AF_INET, host)
        return True
    return False


def ask_system(name: str) -> Addresses:
    """Return the addresses of both families, in the system's order. Blocks. Raises OSError."""
    try:
        found = socket.getaddrinfo(name, 0, type=socket.SOCK_STREAM)
    except ValueError:
        raise socket.gaierror(socket.EAI_NONAME, "not a valid address or host name") from None
    # An IPv6 address has its zone in a field of its own.
    return tuple(dict.fromkeys(f"{at[0]}%{at[-1]}" if len(at) == 4 and at[-1] else str(at[0]) for *_, at in found))


@dataclass(slots=True)
class _Name:
    """What is known of one name. The thread of a lookup writes ``addresses`` and ``answered_at``."""

    addresses: Addresses = ()  #: the last good answer
    answered_at: float = -inf
    lookup: Future[Addresses] | None = None  #: the latest one
    asked_at: float = -inf


class Resolver:
    """All methods take an IP address too, and all but ``reached`` raise OSError."""

    def __init__(self, ask: Callable[[str], Addresses] = ask_system, clock: Callable[[], float] = stopwatch) -> None:
        self._ask = ask
        self._clock = clock
        self._names: dict[str, _Name] = {}  #: the least recently used first
        self._reached: dict[str, str] = {}
        self.changes = 0  #: how often a result of ``reached`` has changed
        self._threads = threading.Semaphore(MOST_THREADS)

    async def look_up(self, host: str) -> Addresses:
        """Return the current addresses of a host, however long that takes."""
        if is_address(host):
            return (host,)
        return await _result_of(self._begin(host, self._entry(host)))

    async def look_up_peer(self, host: str) -> Addresses:
        """Return the current addresses of a host, or its last good ones."""
        if is_address(host):
            return (host,)
        name = self._entry(host)
        lookup = self._begin(host, name)
        with trio.move_on_after(max(name.asked_at + PEER_SECONDS - self._clock(), 0)), suppress(OSError):
            await _result_of(lookup)
        return name.addresses or await _result_of(lookup)

    def look_up_blocking(self, host: str, timeout: float) -> Addresses:
        """Do what ``look_up`` does, in code that cannot await."""
        return (host,) if is_address(host) else self._begin(host, self._entry(host)).result(timeout)

    def reached(self, host: str) -> str:
        """Return the address that ``note_reached`` has last given to a host, or an empty string."""
        return self._reached.get(host, host if is_address(host) else "")

    def note_reached(self, host: str, address: str) -> None:
        """Record the address that one end of a new connection to a peer has."""
        if self.reached(host) != address:
            self._reached[host] = address
            self.changes += 1

    def _entry(self, host: str) -> _Name:
        name = self._names[host] = self._names.pop(host, _Name())
        if len(self._names) > MOST_NAMES:
            del self._names[next(iter(self._names))]
        return name

    def _begin(self, host: str, name: _Name) -> Future[Addresses]:
        """Return a lookup that is running or has just succeeded, or else start one."""
        if name.lookup is not None and (not name.lookup.done() or self._clock() < name.answered_at + CURRENT_SECONDS):
            return name.lookup
        lookup: Future[Addresses] = Future()
        name.lookup, name.asked_at = lookup, self._clock()
        if not self._threads.acquire(blocking=False):
            lookup.set_exception(OSError(errno.EAGAIN, "too many names are being looked up"))
            return lookup
        try:
            threading.Thread(target=self._run, args=(host, name, lookup), name="resolver", daemon=True).start()
        except RuntimeError:
            self._threads.release()
            lookup.set_exception(OSError(errno.EAGAIN, "no thread can start to look up the name"))
        return lookup

    def _run(self, host: str, name: _Name, lookup: Future[Addresses]) -> None:
        try:
            name.addresses = self._ask(host)
            name.answered_at = self._clock()
            lookup.set_result(name.addresses)
        except BaseException as error:  # Whoever asks for the result gets the exception.
            lookup.set_exception(error)
        finally:
            self._threads.release()


async def _result_of(lookup: Future[Addresses]) -> Addresses:
    pause = _FIRST_POLL_SECONDS
    while not lookup.done():
        await trio.sleep(pause)
        pause = min(2 * pause, _LONGEST_POLL_SECONDS)
    return lookup.result()


#: The resolver of this process.
resolver: Final = Resolver()
