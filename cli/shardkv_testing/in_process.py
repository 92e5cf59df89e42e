"""redis-py's clients on an engine in this process: no server, no socket, and a clock that the test owns."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager
from typing import Any, Final, Self

import redis
import redis.asyncio
import redis.asyncio.client
import redis.asyncio.connection
import redis.client
import redis.connection
from redis import ConnectionPool
from redis.asyncio import ConnectionPool as AsyncConnectionPool
from redis.cluster import RedisCluster

from . import arguments as redis_arguments
from . import forks
from .clock import Clock
from .engine_host import EngineHost
from .listener import listen
from .options import node_options
from .redirect import close_stream, open_socket, open_stream, redirect
from .sockets import can_read

_BY_ADDRESS: Final[dict[str, InProcess]] = {}


class InProcess:
    """An engine with its clients. Options are a node's, as keywords: ``InProcess(maxmemory="10mb")``."""

    def __init__(self, *, clock: Clock | None = None, seed: int = 0, **options: object) -> None:
        """``seed`` controls randomness (SPOP, RANDOMKEY). Raises ConfigFault for a bad option."""
        self.clock = clock or Clock()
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
        return list(self._host.log)

    @property
    def connected(self) -> bool:
        """Set it to False for an outage: connections are closed and new ones refused. The data stay."""
        return self._host.reachable

    @connected.setter
    def connected(self, connected: bool) -> None:
        self._host.set_reachable(connected)

    def client(self, **arguments: Any) -> Redis:
        """A ``redis.Redis``. ``arguments`` are redis-py's: ``decode_responses=True``, ``db=1`` ..."""
        return Redis(self, **arguments)

    def async_client(self, **arguments: Any) -> AsyncRedis:
        """A ``redis.asyncio.Redis`` of the same engine."""
        return AsyncRedis(self, **arguments)

    def cluster_client(self, **arguments: Any) -> RedisCluster:
        """A ``RedisCluster`` that finds one node with all slots: keys of one request have to share a slot, as in any
        cluster. The engine needs ``cluster_enabled=True``."""
        to_engine = {"connection_class": Connection, "server": self}

        class Pool(redis.ConnectionPool):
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
        self._host.reset()

    def redirect(self, *addresses: str) -> AbstractContextManager[None]:
        """Inside the block, new connections of redis-py to ``addresses`` (``"cache:6379"``) reach this engine. Without
        addresses all do, except those to a ``Server`` or a ``Cluster``. Open connections stay as they are."""
        return redirect(self._host, addresses)

    def listen(self, port: int = 0) -> AbstractContextManager[int]:
        """Inside the block, also serve a TCP port of 127.0.0.1 (0: a free one): ``with server.listen() as port``."""
        return listen(self._host, port)


class _EngineConnection:
    """What both connection classes share: which engine they connect to."""

    server: InProcess

    def __init__(self, server: InProcess | None = None, **arguments: Any) -> None:
        arguments = redis_arguments.with_defaults(arguments)
        self.server = server or getattr(self, "server", None) or _implicit_engine(arguments)
        super().__init__(**redis_arguments.without_transport(arguments))


class Connection(_EngineConnection, redis.Connection):
    """A ``connection_class`` for redis-py's pools. It connects to ``server``, or else to the engine of its address."""

    def _connect(self) -> Any:
        return open_socket(self.server._host, self)

    def can_read(self, timeout: float | None = 0) -> bool:
        return can_read(self, timeout, super().can_read)


class AsyncConnection(_EngineConnection, redis.asyncio.Connection):
    """The same for asyncio."""

    async def _connect(self) -> None:
        await open_stream(self.server._host, self)

    def __del__(self, _warnings: Any = None) -> None:
        close_stream(self)


class Redis(redis.client.Redis):
    """A ``redis.Redis`` on an engine in this process, with the same arguments. The engine is ``server``, or else the
    one of the given address (``InProcess.at``), or else a new one."""

    server: InProcess
    clock: Clock

    def __init__(self, *positional: Any, **arguments: Any) -> None:
        if positional and isinstance(positional[0], InProcess):
            arguments["server"], positional = positional[0], positional[1:]
        if positional:
            arguments = dict(**dict(zip(redis_arguments.parameters(Redis), positional, strict=False)), **arguments)
        prepared = _prepare(self, arguments, ConnectionPool, Connection)
        super().__init__(**prepared)
        self.auto_close_connection_pool = prepared["connection_pool"] is not arguments.get("connection_pool")

    @classmethod
    def from_url(cls, url: str, **arguments: Any) -> Self:
        """A client of the engine of the URL's address, or of ``server``."""
        parse_url: Callable[[str], dict[str, Any]] = redis.connection.parse_url
        return cls(**redis_arguments.with_defaults(arguments | parse_url(url)))


class AsyncRedis(redis.asyncio.client.Redis):
    """The same for asyncio. It may be used in one event loop after another, and need not be closed."""

    server: InProcess
    clock: Clock

    def __init__(self, server: InProcess | None = None, **arguments: Any) -> None:
        arguments["server"] = server
        prepared = _prepare(self, arguments, AsyncConnectionPool, AsyncConnection)
        super().__init__(**prepared)
        self._single_conn_lock = _AnyLoopLock()
        if prepared["connection_pool"] is not arguments.get("connection_pool"):
            self.auto_close_connection_pool = True
            self.connection_pool._lock = _AnyLoopLock()

    @classmethod
    def from_url(cls, url: str, **arguments: Any) -> Self:  # type: ignore[override]  # the rest are keywords here
        """A client of the engine of the URL's address, or of ``server``."""
        return cls(**redis_arguments.with_defaults({**arguments, **redis.asyncio.connection.parse_url(url)}))

    def __del__(self, *_: Any, **__: Any) -> None:
        """There is no socket to warn about."""


class _AnyLoopLock(asyncio.Lock):
    """A lock that does not stay bound to the first event loop in which a task waited for it."""

    def _get_loop(self) -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()


InProcessRedis = Redis
InProcessAsyncRedis = AsyncRedis


def client(*, modules: str | Iterable[str] = (), loadmodule: str | Iterable[str] = (), **arguments: Any) -> Redis:
    """A ``redis.Redis`` on a new engine in this process; ``arguments`` are redis-py's. ``modules`` (or ``loadmodule``)
    names modules to load. ``client().server`` makes more clients of the same engine."""
    return Redis(**_on_new_engine(arguments, modules=modules, loadmodule=loadmodule))


def async_client(
    *, modules: str | Iterable[str] = (), loadmodule: str | Iterable[str] = (), **arguments: Any
) -> AsyncRedis:
    """The same for asyncio."""
    return AsyncRedis(**_on_new_engine(arguments, modules=modules, loadmodule=loadmodule))


def _on_new_engine(arguments: dict[str, Any], **options: Any) -> dict[str, Any]:
    if "server" in arguments:
        raise TypeError("this function makes a new engine; for an existing one use server.client(...)")
    _drop_credentials(arguments)
    return arguments | {"server": InProcess(**options)}


def _implicit_engine(arguments: dict[str, Any]) -> InProcess:
    """The engine for a client that names none. Credentials are taken out of ``arguments`` if it has no use for them."""
    address = redis_arguments.address(arguments)
    server = InProcess() if address is None else InProcess.at(address)
    if not server._host.has_logins:
        _drop_credentials(arguments)
    return server


def _drop_credentials(arguments: dict[str, Any]) -> None:
    """An application's settings hold those of its real server, which an engine without users would refuse."""
    for name in ("username", "password", "credential_provider"):
        arguments.pop(name, None)


def _prepare(
    owner: Redis | AsyncRedis, arguments: dict[str, Any], pool_class: type, connection: type
) -> dict[str, Any]:
    """Choose the engine of a client, and return the arguments for its base class."""
    server = arguments.pop("server", None) or getattr(owner, "server", None)
    if not isinstance(server, InProcess | None):
        raise TypeError(f"server must be a shardkv.InProcess, not {type(server).__name__}")
    connected = arguments.pop("connected", True)
    redis_arguments.check(arguments, type(owner), pool_class, connection)
    pool = arguments.get("connection_pool")
    settings = arguments if pool is None else redis_arguments.with_defaults(pool.connection_kwargs)
    if pool is not None and issubclass(pool.connection_class, connection):
        server = settings.get("server") or getattr(pool.connection_class, "server", None) or _implicit_engine(settings)
    else:  # a pool of real connections only lends its settings
        server = server or _implicit_engine(settings)
        settings = redis_arguments.for_pool(settings, pool_class) | {"server": server}
        pool = pool_class(connection_class=connection, **settings)
    if not connected:
        server.connected = False
    owner.server, owner.clock = server, server.clock
    return redis_arguments.for_client(arguments) | {"connection_pool": pool}
