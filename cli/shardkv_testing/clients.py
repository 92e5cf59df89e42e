"""What makes the classes of redis-py and of valkey-py, which is a fork of it, use an engine in this process."""

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, ClassVar, Self

from . import arguments as redis_arguments
from .clock import Clock
from .in_process import InProcess
from .redirect import close_stream, open_socket, open_stream
from .sockets import can_read


class _EngineConnection:
    """What all connection classes share: which engine they connect to."""

    server: InProcess
    names_engine = True  #: so redirects leave it alone

    def __init__(self, server: InProcess | None = None, **arguments: Any) -> None:
        arguments = redis_arguments.with_defaults(arguments)
        self.server = server or getattr(self, "server", None) or _implicit_engine(arguments)
        super().__init__(**redis_arguments.without_transport(arguments))


class ConnectionMixin(_EngineConnection):
    """For a library's ``Connection``."""

    def _connect(self) -> Any:
        return open_socket(self.server._host, self)

    def can_read(self, timeout: float | None = 0) -> bool:
        return can_read(self, timeout, super().can_read)  # type: ignore[misc]  # the library's class has it


class AsyncConnectionMixin(_EngineConnection):
    """For a library's ``asyncio.Connection``."""

    async def _connect(self) -> None:
        await open_stream(self.server._host, self)

    def __del__(self, _warnings: Any = None) -> None:
        close_stream(self)


class _EngineClient:
    """What all client classes share. Each names its library's pool, its own connection and the parser of URLs."""

    _pool_class: ClassVar[type]
    _connection_class: ClassVar[type]
    _parse_url: ClassVar[Callable[[str], Any]]

    server: InProcess
    clock: Clock
    if TYPE_CHECKING:
        auto_close_connection_pool: Any
        connection_pool: Any

    @classmethod
    def from_url(cls, url: str, *_: Any, **arguments: Any) -> Self:
        """A client of the engine of the URL's address, or of ``server``."""
        return cls(**redis_arguments.with_defaults(arguments | cls._parse_url(url)))

    def _prepare(self, arguments: dict[str, Any]) -> dict[str, Any]:
        """Choose the engine, and return the arguments for the library's class."""
        pool_class, connection = self._pool_class, self._connection_class
        server = arguments.pop("server", None) or getattr(self, "server", None)
        if not isinstance(server, InProcess | None):
            raise TypeError(f"server must be a shardkv.InProcess, not {type(server).__name__}")
        connected = arguments.pop("connected", True)
        redis_arguments.check(arguments, type(self), pool_class, connection)
        pool: Any = arguments.get("connection_pool")
        connects_with = getattr(pool, "connection_class", None)
        if isinstance(connects_with, type) and issubclass(connects_with, connection):
            settings = redis_arguments.with_defaults(pool.connection_kwargs)
            server = settings.get("server") or getattr(connects_with, "server", None) or _implicit_engine(settings)
        elif not (pool is None or isinstance(connects_with, type) or issubclass(type(pool), pool_class)):
            server = server or InProcess()  # A stand-in for a pool, such as a mock, gets the requests itself.
        else:  # a pool of real connections only lends its settings
            settings = arguments if pool is None else redis_arguments.with_defaults(pool.connection_kwargs)
            server = server or _implicit_engine(settings)
            settings = redis_arguments.for_pool(settings, pool_class, connection) | {"server": server}
            pool = pool_class(connection_class=connection, **settings)
        if not connected:
            server.connected = False
        self.server, self.clock = server, server.clock
        return redis_arguments.for_client(arguments) | {"connection_pool": pool}


class ClientMixin(_EngineClient):
    """For a library's synchronous client."""

    def __init__(self, *positional: Any, **arguments: Any) -> None:
        if positional and isinstance(positional[0], InProcess):
            arguments["server"], positional = positional[0], positional[1:]
        if positional:
            names = redis_arguments.parameters(next(kind for kind in type(self).__mro__ if "_pool_class" in vars(kind)))
            arguments = dict(**dict(zip(names, positional, strict=False)), **arguments)
        prepared = self._prepare(arguments)
        super().__init__(**prepared)
        self.auto_close_connection_pool = prepared["connection_pool"] is not arguments.get("connection_pool")


class AsyncClientMixin(_EngineClient):
    """For a library's asyncio client."""

    def __init__(self, server: InProcess | None = None, **arguments: Any) -> None:
        arguments["server"] = server
        prepared = self._prepare(arguments)
        super().__init__(**prepared)
        self._single_conn_lock: asyncio.Lock = _AnyLoopLock()
        if prepared["connection_pool"] is not arguments.get("connection_pool"):
            self.auto_close_connection_pool = True
            self.connection_pool._lock = _AnyLoopLock()

    def __del__(self, *_: Any, **__: Any) -> None:
        """There is no socket to warn about."""


class _AnyLoopLock(asyncio.Lock):
    """A lock that does not stay bound to the first event loop in which a task waited for it."""

    def _get_loop(self) -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()


def _implicit_engine(arguments: dict[str, Any]) -> InProcess:
    """The engine for a client that names none. Credentials are taken out of ``arguments`` if it has no use for them."""
    address = redis_arguments.address(arguments)
    server = InProcess() if address is None else InProcess.at(address)
    if not server._host.has_logins:
        redis_arguments.drop_credentials(arguments)
    return server
