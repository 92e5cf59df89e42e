"""A real node as a context manager."""

from __future__ import annotations

import atexit
import os
import sys
import time
from collections.abc import Iterator, MutableMapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from hiredis import ProtocolError
from shardkv_cli.platforms import NO_NODES
from shardkv_cli.spawner import Spawner, SpawnFault

from shardkv.errors import ReplyError

from .fake_files import real_files
from .options import node_options, words_of
from .ports import NODE_ADDRESSES
from .process import START_SECONDS, STOP_SECONDS, TRIES, Forked, ServerFault, ServerProcess, Started, wait_for
from .requests import Requests
from .unpatched import getpid

if TYPE_CHECKING:
    import redis
    import redis.asyncio

__all__ = [
    "DEFAULTS", "START_SECONDS", "STOP_SECONDS", "TRIES", "Server", "ServerFault", "Started", "close_spawner",
    "spawner", "wait_for",
]  # fmt: skip

#: How long a node may keep serving before a change to its client handling takes effect.
ROUNDS_SECONDS: Final = 0.01
#: Option defaults that differ from a node's. A test can override them.
DEFAULTS: Final[dict[str, object]] = {
    "save": "",
    "appendonly": "no",
    "appendfsync": "everysec",
    "enable-debug-command": "local",
    "repl-diskless-sync-delay": 0,
}

#: By the ID of the process that has started each. A fork has a copy of its parent's, which it must not use.
_spawners: Final[dict[int, Spawner]] = {}


def spawner() -> Spawner:
    """The process that starts this process's nodes. Worth calling early: it takes half a second to be ready.

    Raises ServerFault where there are no nodes.
    """
    if NO_NODES:
        raise ServerFault(NO_NODES)
    if getpid() not in _spawners:
        _spawners.clear()
        _spawners[getpid()] = Spawner()
        atexit.register(close_spawner)
    return _spawners[getpid()]


def close_spawner() -> None:
    """End the process, and whatever it has started; the next node starts another one."""
    atexit.unregister(close_spawner)
    if getpid() in _spawners:
        _spawners.pop(getpid()).close()


class Server(ServerProcess):
    """One ``shardkv-node`` on this machine, in a folder of its own. Options are the node's, as keywords:
    ``Server(appendonly=True, maxmemory="10mb")``. Without ``port`` it takes a free one."""

    def __init__(self, *, port: int | None = None, **options: object) -> None:
        if NO_NODES:
            raise ServerFault(NO_NODES)
        self.options: dict[str, object] = DEFAULTS | node_options(options)
        super().__init__(port or None)
        self.request = Requests(self.host, self.port, self.password)  #: ``server.request("INFO", "memory")``

    # ---- start and end

    def _launch(self) -> Forked:
        words = words_of({"port": self.port, "dir": self.folder, **self.options})
        NODE_ADDRESSES.add(f"{self.host}:{self.port}")
        try:
            return Forked(spawner, words, self.log_path, [*map(os.path.abspath, sys.path)])
        except SpawnFault as fault:
            raise ServerFault(str(fault)) from None

    def move(self, port: int) -> None:
        """Use another port from the next start on."""
        self.request.close()
        NODE_ADDRESSES.discard(f"{self.host}:{self.port}")
        self.port, self.request = port, Requests(self.host, port, self.password)

    def take_over(self, earlier: Server) -> None:
        """Before the start: end a node with the same options at once, remove its files, and take its port and
        the path of its folder, which may have a Unix socket."""
        if "dir" in earlier.options:  # The files in the user's folder stay, so they must hold no keys.
            with suppress(OSError, ReplyError):
                earlier.wipe()
        else:
            earlier.kill()
        earlier.stop()
        self.move(earlier.port)
        with real_files(), suppress(OSError):
            self.folder, earlier._folder_is_ours = self.folder.rename(earlier.folder), False

    def stop(self) -> None:
        """Stop the node gracefully and remove its folder."""
        self.request.close()
        super().stop()
        NODE_ADDRESSES.discard(f"{self.host}:{self.port}")

    def answers(self) -> bool:
        """Whether this process, rather than another on its port, is serving clients."""
        try:
            reported: str = self.request("INFO", "server", "persistence")
        except OSError, ProtocolError:
            self.request.close()
            return False
        except ReplyError as refusal:
            return not refusal.text.startswith("LOADING")
        return f"process_id:{self.pid}\r\n" in reported and "\nloading:1" not in reported

    # ---- connecting

    @property
    def password(self) -> str | None:
        """The ``requirepass`` password."""
        return str(self.options.get("requirepass", "")) or None

    @property
    def url(self) -> str:
        """The node's URL."""
        secret = f":{self.password}@" if self.password else ""
        return f"redis://{secret}{self.host}:{self.port}/0"

    def client(self, **arguments: Any) -> redis.Redis:
        """A ``redis.Redis``; ``arguments`` are redis-py's."""
        import redis

        return redis.Redis(**self._address() | arguments)

    def async_client(self, **arguments: Any) -> redis.asyncio.Redis:
        """A ``redis.asyncio.Redis``."""
        import redis.asyncio

        return redis.asyncio.Redis(**self._address() | arguments)

    def _address(self) -> dict[str, Any]:
        return {"host": self.host, "port": self.port, "password": self.password}

    @property
    def config(self) -> MutableMapping[str, str]:
        """Its options: ``server.config["maxmemory"] = "10mb"`` is CONFIG SET."""
        return _Options(self)

    # ---- faults

    def kill(self) -> None:
        """End the process at once, as a crash would (SIGKILL)."""
        self.request.close()
        super().kill()

    def slow(self, milliseconds: int) -> None:
        """Delay each reply by this time; 0 ends the delay."""
        self.tampered = True
        self.request("DEBUG", "DELAY-CLIENTS", milliseconds)
        time.sleep(ROUNDS_SECONDS)

    def fill_memory(self) -> None:
        """From now on writes that take memory are refused (OOM)."""
        self.tampered = True
        self.request("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", "1")

    def heal(self) -> None:
        """Undo ``slow`` and ``fill_memory``."""
        memory, policy = (str(self.options.get(name, value)) for name, value in _MEMORY.items())
        self.request("CONFIG", "SET", "maxmemory", memory, "maxmemory-policy", policy)
        self.request("DEBUG", "DELAY-CLIENTS", 0)

    def wipe(self) -> bool:
        """See ``Started``."""
        if self.tampered or self.ended or "loadmodule" in self.options:  # a module may keep state beside its keys
            return False
        asked, *_ = self.request.pipeline([
            ("INFO", "commandstats"),
            ("FLUSHALL",),
            ("SCRIPT", "FLUSH"),
            ("FUNCTION", "FLUSH"),
            ("CONFIG", "RESETSTAT"),
        ])  # fmt: skip
        return not any(f"cmdstat_{name}" in asked for name in (*LASTING_COMMANDS, "config|set"))


_MEMORY: Final = {"maxmemory": "0", "maxmemory-policy": "noeviction"}
#: The beginnings of the names of commands whose effects neither a flush nor CONFIG SET undoes.
LASTING_COMMANDS: Final = (
    "acl|deluser", "acl|load", "acl|setuser", "client|pause", "debug", "failover", "replicaof", "shutdown", "slaveof",
    "cluster|bumpepoch", "cluster|giveup", "cluster|set-config-epoch", "cluster|setvoters",
    "cluster|addslots", "cluster|delslots", "cluster|failover", "cluster|forget", "cluster|meet",
    "cluster|migrateslots", "cluster|replicate", "cluster|reset", "cluster|setslot", "module|load", "module|unload",
    "backup|start", "cluster|mark-backup", "cluster|migration", "hotkeys|start", "ft.",
)  # fmt: skip


class _Options(MutableMapping[str, str]):
    def __init__(self, server: Server) -> None:
        self._server = server

    def _asked(self, pattern: str) -> dict[str, str]:
        reported = self._server.request("CONFIG", "GET", pattern)
        return dict(zip(reported[::2], reported[1::2], strict=True))

    def __getitem__(self, name: str) -> str:
        return self._asked(name.replace("_", "-"))[name.replace("_", "-")]

    def __setitem__(self, name: str, value: object) -> None:
        self._server.tampered = True
        self._server.request("CONFIG", "SET", name.replace("_", "-"), words_of({name: value})[1])

    def __delitem__(self, name: str) -> None:
        raise TypeError("options cannot be deleted")

    def __iter__(self) -> Iterator[str]:
        return iter(self._asked("*"))

    def __len__(self) -> int:
        return len(self._asked("*"))
