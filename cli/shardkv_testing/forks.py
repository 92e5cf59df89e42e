"""Lets a forked process, such as a worker of rq, use the engines of the process that forked it.

Each fork gets a channel to its parent. To connect, the child sends one end of a socket pair through it, with the id of
the engine. A thread of the parent reads the channel until the child and its descendants have ended.
"""

from __future__ import annotations

import os
import socket
from contextlib import suppress
from functools import partial
from threading import Thread, get_ident
from typing import TYPE_CHECKING, Final
from weakref import WeakValueDictionary

from .listener import serve
from .platforms import at_fork
from .sockets import EngineSocket

if TYPE_CHECKING:
    from .engine_host import EngineHost

_ID_SIZE: Final = 8
#: The engines that this process made, by ``id``.
_hosts: Final[WeakValueDictionary[int, EngineHost]] = WeakValueDictionary()
#: The channels to ancestors, by their process id.
_channels: Final[dict[int, socket.socket]] = {}
#: For each thread that is forking: the process id, and the parent's and the child's end of the channel.
_forking: Final[dict[int, tuple[int, socket.socket, socket.socket]]] = {}


def share(host: EngineHost) -> None:
    """Make an engine available to processes that are forked from now on."""
    _hosts[id(host)] = host


def connect(host: EngineHost) -> socket.socket:
    """In a forked process: a connection to the original of ``host``. Raises OSError if that process has ended."""
    if host.process not in _channels:
        raise ConnectionRefusedError(f"the engine is in process {host.process}, which this one cannot reach")
    ours, theirs = socket.socketpair()
    with ours, theirs:
        socket.send_fds(_channels[host.process], [id(host).to_bytes(_ID_SIZE)], [theirs.fileno()])
        return ours.dup()


def _before_fork() -> None:
    if _hosts:
        _forking[get_ident()] = (os.getpid(), *socket.socketpair())


def _in_parent() -> None:
    if fork := _forking.pop(get_ident(), None):
        _, ours, theirs = fork
        theirs.close()
        Thread(target=_accept, args=(ours, dict(_hosts)), name="shardkv fork", daemon=True).start()


def _in_child() -> None:
    _hosts.clear()
    if fork := _forking.pop(get_ident(), None):
        parent, theirs, ours = fork
        theirs.close()
        _channels[parent] = ours


def _accept(channel: socket.socket, hosts: dict[int, EngineHost]) -> None:
    with channel, suppress(OSError):
        channel.setblocking(True)
        while True:
            identity, descriptors, _, _ = socket.recv_fds(channel, _ID_SIZE, 1)
            if not descriptors:
                return
            serve(partial(EngineSocket, hosts[int.from_bytes(identity)]), socket.socket(fileno=descriptors[0]))


at_fork(before=_before_fork, after_in_parent=_in_parent, after_in_child=_in_child)
