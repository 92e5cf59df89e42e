"""redis-py's clients on an engine in this process."""

from collections.abc import Iterable
from typing import Any

import redis.asyncio.client
import redis.asyncio.connection
import redis.client
import redis.connection

from . import arguments as redis_arguments
from .clients import AsyncClientMixin, AsyncConnectionMixin, ClientMixin, ConnectionMixin
from .in_process import InProcess


class Connection(ConnectionMixin, redis.connection.Connection):
    """A ``connection_class`` for redis-py's pools. It connects to ``server``, or else to the engine of its address."""


class AsyncConnection(AsyncConnectionMixin, redis.asyncio.connection.Connection):
    """The same for asyncio."""


class Redis(ClientMixin, redis.client.Redis):
    """A ``redis.Redis`` on an engine in this process, with the same arguments. The engine is ``server``, or else the
    one of the given address (``InProcess.at``), or else a new one."""

    _pool_class = redis.connection.ConnectionPool
    _connection_class = Connection
    _parse_url = redis.connection.parse_url


class AsyncRedis(AsyncClientMixin, redis.asyncio.client.Redis):  # type: ignore[misc]  # its own bases disagree
    """The same for asyncio. It may be used in one event loop after another, and need not be closed."""

    _pool_class = redis.asyncio.connection.ConnectionPool
    _connection_class = AsyncConnection
    _parse_url = redis.asyncio.connection.parse_url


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
    redis_arguments.drop_credentials(arguments)
    return arguments | {"server": InProcess(**options)}
