"""Lets a forked process, such as a worker of rq, use and control the engines of the process that forked it.

Each fork gets a channel to its parent. To connect, the child sends one end of a socket pair through it, with the id of
the engine. A thread of the parent reads the channel until the child and its descendants have ended. A control, such as
a reset or a move of the clock, gets a connection too, which carries one pickled call and its outcome.
"""

from __future__ import annotations

import _socket
import os
import pickle
import socket
from contextlib import closing, suppress
from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final, cast
from weakref import WeakValueDictionary

from .listener import READ_SIZE, relay
from .platforms import at_fork
from .sockets import EngineSocket
from .unpatched import Socket, new_lock, start_thread, thread_id

if TYPE_CHECKING:
    from .engine_host import EngineHost

_ID_SIZE: Final = 8
#: What a connection is for. This byte comes before the id.
_REQUESTS, _CONTROL = b"R", b"C"
#: The engines of this process, and the copies of its ancestors' engines, by ``id``.
_hosts: Final[WeakValueDictionary[int, EngineHost]] = WeakValueDictionary()
#: The channels to ancestors, by their process id.
_channels: Final[dict[int, Socket]] = {}
#: For each thread that is forking: the process id, and the parent's and the child's end of the channel.
_forking: Final[dict[int, tuple[int, Socket, Socket]]] = {}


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
        except (KeyError, ConnectionError):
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
        except (ConnectionError, EOFError):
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
    if _own_hosts():
        _forking[thread_id()] = (os.getpid(), *_socket_pair())


def _in_parent() -> None:
    if fork := _forking.pop(thread_id(), None):
        _, ours, theirs = fork
        theirs.close()
        start_thread(_accept, ours, _own_hosts())


def _in_child() -> None:
    for host in list(_hosts.values()):
        host.clock.original = partial(_control_clock, host)
    if fork := _forking.pop(thread_id(), None):
        parent, theirs, ours = fork
        theirs.close()
        _channels[parent] = ours


def _control_clock(host: EngineHost, name: str, *arguments: object) -> Any:
    return control(host, f"clock.{name}", *arguments)


def _accept(channel: Socket, hosts: dict[int, EngineHost]) -> None:
    with closing(channel), suppress(OSError):
        while True:
            message, descriptors, _, _ = socket.recv_fds(cast("socket.socket", channel), 1 + _ID_SIZE, 1)
            if not descriptors:
                return
            peer = Socket(fileno=descriptors[0])
            peer.setblocking(True)
            host = hosts.get(int.from_bytes(message[1:]))
            if host is None:  # it was garbage in this process when the fork was made
                peer.close()
            elif message[:1] == _CONTROL:
                start_thread(_answer, host, peer)
            else:
                start_thread(relay, partial(connect, host), peer)


at_fork(before=_before_fork, after_in_parent=_in_parent, after_in_child=_in_child)
