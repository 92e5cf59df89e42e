"""Lets a forked process, such as a worker of rq, use and control the engines of the process that forked it.

Each fork gets a channel to its parent. To connect, the child sends one end of a socket pair through it, with the id of
the engine. A thread of the parent reads the channel until the child and its descendants have ended. A control, such as
a reset or a move of the clock, gets a connection too, which carries one pickled call and its outcome.

Python warns of a fork while there are other threads. So that thread ends before each fork, and a new one starts after.
"""

from __future__ import annotations

import _socket
import pickle
import socket
from contextlib import closing, suppress
from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final, cast
from weakref import WeakValueDictionary

from .after_fork import last_hook, when_fork_has_returned
from .listener import READ_SIZE, relay, shut_down
from .platforms import at_fork
from .sockets import EngineSocket
from .unpatched import Socket, built_in, getpid, new_lock, start_thread, thread_id

if TYPE_CHECKING:
    from .engine_host import EngineHost

_ID_SIZE: Final = 8
#: What a connection is for. This byte comes before the id.
_REQUESTS, _CONTROL = b"R", b"C"
#: The engines of this process, and the copies of its ancestors' engines, by ``id``.
_hosts: Final[WeakValueDictionary[int, EngineHost]] = WeakValueDictionary()
#: The channels to ancestors, by their process id.
_channels: Final[dict[int, Socket]] = {}
#: The parent's ends of channels, each with the engines that its child may use.
type _Children = dict[Socket, dict[int, EngineHost]]
#: For each thread that is forking: the process id, the new child's end of its channel, and all children.
_forking: Final[dict[int, tuple[int, Socket, _Children]]] = {}
_acceptors: Final[list[_Acceptor]] = []
_select: Final = built_in("select")


def share(host: EngineHost) -> None:
    """Make an engine available to processes that are forked from now on."""
    _hosts[id(host)] = host


def inherited() -> list[EngineHost]:
    """The engines that this process shares with one of its ancestors."""
    return [host for host in list(_hosts.values()) if host.forked]


def connect(host: EngineHost) -> Socket | EngineSocket:
    """A connection for a thread of this package, in whichever process the engine is. Raises OSError."""
    return connect_to_original(host) if host.forked else EngineSocket(host, new_lock=new_lock)


def connect_to_original(host: EngineHost, purpose: bytes = _REQUESTS) -> Socket:
    """In a forked process: a connection to the original of ``host``. Raises OSError if that process has ended."""
    ours, theirs = _socket_pair()
    with closing(theirs):
        try:
            channel = cast("socket.socket", _channels[host.process])
            socket.send_fds(channel, [purpose + id(host).to_bytes(_ID_SIZE)], [theirs.fileno()])
        except KeyError, ConnectionError:
            ours.close()
            raise _unreachable(host) from None
        except OSError:
            ours.close()
            raise
    return ours


def control(host: EngineHost, name: str, *arguments: object) -> Any:
    """Call a method of an engine's host, or read an attribute, in whichever process the engine is. Raises OSError if
    that process has ended."""
    if not host.forked:
        return _apply(host, name, arguments)
    with closing(connect_to_original(host, _CONTROL)) as sock:
        try:
            _send(sock, (name, arguments))
            result, error = _receive(sock)
        except ConnectionError, EOFError:
            raise _unreachable(host) from None
    if error is not None:
        raise error
    return result


def _unreachable(host: EngineHost) -> OSError:
    return ConnectionRefusedError(f"the engine is in process {host.process}, which this one cannot reach")


def _apply(host: EngineHost, name: str, arguments: tuple[object, ...]) -> Any:
    member = attrgetter(name)(host)
    return member(*arguments) if callable(member) else member


def _answer(host: EngineHost, sock: Socket) -> None:
    with closing(sock), suppress(OSError, EOFError):
        call = _receive(sock)
        try:
            result = _apply(host, *call)
        except Exception as error:
            _send(sock, (None, error))
        else:
            _send(sock, (result, None))


def _send(sock: Socket, message: object) -> None:
    sock.sendall(pickle.dumps(message))
    sock.shutdown(socket.SHUT_WR)


def _receive(sock: Socket) -> Any:
    return pickle.loads(b"".join(iter(partial(sock.recv, READ_SIZE), b"")))


def _socket_pair() -> tuple[Socket, Socket]:
    pair = _socket.socketpair()
    for end in pair:
        end.setblocking(True)
    return pair


def _own_hosts() -> dict[int, EngineHost]:
    return {identity: host for identity, host in list(_hosts.items()) if not host.forked}


def _before_fork() -> None:
    if hosts := _own_hosts():
        ours, theirs = _socket_pair()
        children = {ours: hosts}
        _forking[thread_id()] = getpid(), theirs, children
        with suppress(IndexError):
            while True:
                children |= _acceptors.pop().stop()


def _in_parent() -> None:
    if fork := _forking.pop(thread_id(), None):
        _, theirs, children = fork
        theirs.close()
        when_fork_has_returned(lambda: _acceptors.append(_Acceptor(children)))


def _in_child() -> None:
    _acceptors.clear()
    for host in list(_hosts.values()):
        host.clock.original = partial(_control_clock, host)
    if fork := _forking.pop(thread_id(), None):
        parent, ours, children = fork
        for channel in children:
            channel.close()
        _channels[parent] = ours


def _control_clock(host: EngineHost, name: str, *arguments: object) -> Any:
    return control(host, f"clock.{name}", *arguments)


class _Acceptor:
    """A thread that accepts the connections of forked processes, until they have all ended."""

    def __init__(self, children: _Children) -> None:
        self._children = children
        self._stopping, self._stopped = _socket_pair()
        self._closing = new_lock()
        self._join = start_thread(self._serve)

    def stop(self) -> _Children:
        """End the thread. Returns the children that are left."""
        with self._closing:
            shut_down(self._stopping)
        self._join()
        return self._children

    def _serve(self) -> None:
        try:
            self._accept_until_stopped()
        finally:
            with self._closing:
                self._stopping.close()
                self._stopped.close()

    def _accept_until_stopped(self) -> None:
        channels = {channel.fileno(): channel for channel in self._children}
        waiting = _select.poll()
        for descriptor in (*channels, self._stopped.fileno()):
            waiting.register(descriptor, _select.POLLIN)
        while self._children:
            for descriptor, _ in waiting.poll():
                if (channel := channels.get(descriptor)) is None:
                    return
                if not _accept(channel, self._children[channel]):
                    waiting.unregister(descriptor)
                    del self._children[channel]
                    channel.close()


def _accept(channel: Socket, hosts: dict[int, EngineHost]) -> bool:
    """Take one connection from a channel. Returns False if the channel has ended."""
    try:
        message, descriptors, _, _ = socket.recv_fds(cast("socket.socket", channel), 1 + _ID_SIZE, 1)
    except OSError:
        return False
    if not descriptors:
        return False
    peer = Socket(fileno=descriptors[0])
    peer.setblocking(True)
    host = hosts.get(int.from_bytes(message[1:]))
    if host is None:  # it was garbage in this process when the fork was made
        peer.close()
    elif message[:1] == _CONTROL:
        start_thread(_answer, host, peer)
    else:
        start_thread(relay, partial(connect, host), peer)
    return True


at_fork(before=_before_fork, after_in_parent=_in_parent, after_in_child=_in_child)
at_fork(after_in_parent=last_hook)
