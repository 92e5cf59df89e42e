"""An engine in this process: no server, no socket, and a clock that the test owns."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Self

import shardkv  # it imports a client class, and with it redis-py or valkey-py, at its first use

from . import forks, workers
from .clock import Clock
from .engine_host import EngineHost
from .fake_files import import_ahead, real_files
from .listener import listen
from .options import node_options
from .redirect import redirect, replace_remote_engines

if TYPE_CHECKING:
    from redis.cluster import RedisCluster

_BY_ADDRESS: Final[dict[str, InProcess]] = {}


class InProcess:
    """An engine with its clients. Options are a node's, as keywords: ``InProcess(maxmemory="10mb")``."""

    def __init__(self, *, clock: Clock | None = None, seed: int = 0, **options: object) -> None:
        """``seed`` controls randomness (SPOP, RANDOMKEY). Raises ConfigFault for a bad option."""
        self.clock = clock or Clock()
        import_ahead()
        with real_files() if options else nullcontext():  # some options make it import modules
            self._host = EngineHost(self.clock, seed, node_options(options))
        forks.share(self._host)

    def __deepcopy__(self, memo: object) -> Self:
        """A copy of settings that name an engine names the same engine."""
        return self

    @staticmethod
    def at(address: str = "localhost:6379") -> InProcess:
        """The engine that ``shardkv.Redis`` and ``shardkv.Connection`` use for a ``host:port`` or a socket path."""
        return _BY_ADDRESS.get(address) or _BY_ADDRESS.setdefault(address, InProcess())

    @property
    def log(self) -> list[str]:
        """The last lines of its log."""
        return list(forks.control(self._host, "log.copy"))

    @property
    def connected(self) -> bool:
        """Set it to False for an outage: connections are closed and new ones refused. The data stay."""
        return bool(forks.control(self._host, "reachable"))

    @connected.setter
    def connected(self, connected: bool) -> None:
        forks.control(self._host, "set_reachable", bool(connected))

    def client(self, **arguments: Any) -> shardkv.Redis:
        """A ``redis.Redis``. ``arguments`` are redis-py's: ``decode_responses=True``, ``db=1`` ..."""
        return shardkv.Redis(self, **arguments)

    def async_client(self, **arguments: Any) -> shardkv.AsyncRedis:
        """A ``redis.asyncio.Redis`` of the same engine."""
        return shardkv.AsyncRedis(self, **arguments)

    def valkey_client(self, **arguments: Any) -> shardkv.Valkey:
        """A ``valkey.Valkey`` of the same engine."""
        return shardkv.Valkey(self, **arguments)

    def async_valkey_client(self, **arguments: Any) -> shardkv.AsyncValkey:
        """A ``valkey.asyncio.Valkey`` of the same engine."""
        return shardkv.AsyncValkey(self, **arguments)

    def cluster_client(self, **arguments: Any) -> RedisCluster:
        """A ``RedisCluster`` that finds one node with all slots: keys of one request have to share a slot, as in any
        cluster. The engine needs ``cluster_enabled=True``."""
        from redis import ConnectionPool
        from redis.cluster import RedisCluster

        to_engine = {"connection_class": shardkv.Connection, "server": self}

        class Pool(ConnectionPool):
            """Connects to the engine, whatever the address."""

            def __init__(self, **others: Any) -> None:
                others.update(to_engine)
                super().__init__(**others)

        # With a URL all versions of redis-py use the pool.
        return RedisCluster(url="redis://127.0.0.1:6379", connection_pool_class=Pool, **arguments)

    def reset(self) -> None:
        """Restore the initial state: connected, without clients, keys or scripts, with the original options and
        clock."""
        self.clock.reset()
        forks.control(self._host, "reset")

    def redirect(self, *addresses: str) -> AbstractContextManager[None]:
        """Inside the block, the requests of redis-py and valkey-py to ``addresses`` (``"cache:6379"``) reach this
        engine, also on connections that are open already. Without addresses all do, except those to a ``Server`` or a
        ``Cluster``."""
        return redirect(self._host, addresses)

    def listen(self, port: int = 0) -> AbstractContextManager[int]:
        """Inside the block, also serve a TCP port of 127.0.0.1 (0: a free one): ``with server.listen() as port``."""
        return listen(partial(forks.connect, self._host), port)

    def _stop_sharing(self) -> None:
        """If the engine is that of a parent process, replace it by a new one in this process."""
        _stop_sharing(self._host)


def use_own_engines() -> None:
    """Give this worker process a new, empty engine in place of each one that it shares with its parent.

    The options stay the same, and existing clients and redirects follow. In other processes this has no effect.
    """
    for host in forks.inherited():
        _stop_sharing(host)
    replace_remote_engines(lambda remote: InProcess(clock=None, seed=remote.seed, **remote.options)._host)


def _stop_sharing(host: EngineHost) -> None:
    if host.forked:
        workers.disconnect(host)
        host.stop_sharing()
