"""valkey-py's clients on an engine in this process."""

import valkey.asyncio.client
import valkey.asyncio.connection
import valkey.client
import valkey.connection

from .clients import AsyncClientMixin, AsyncConnectionMixin, ClientMixin, ConnectionMixin


class ValkeyConnection(ConnectionMixin, valkey.connection.Connection):
    """A ``connection_class`` for valkey-py's pools. It connects to ``server``, or else to the engine of its address."""


class AsyncValkeyConnection(AsyncConnectionMixin, valkey.asyncio.connection.Connection):
    """The same for asyncio."""


class Valkey(ClientMixin, valkey.client.Valkey):
    """A ``valkey.Valkey`` on an engine in this process, with the same arguments. The engine is ``server``, or else the
    one of the given address (``InProcess.at``), or else a new one."""

    _pool_class = valkey.connection.ConnectionPool
    _connection_class = ValkeyConnection
    _parse_url = valkey.connection.parse_url


class AsyncValkey(AsyncClientMixin, valkey.asyncio.client.Valkey):  # type: ignore[misc]  # its bases disagree
    """The same for asyncio. It may be used in one event loop after another, and need not be closed."""

    _pool_class = valkey.asyncio.connection.ConnectionPool
    _connection_class = AsyncValkeyConnection
    _parse_url = valkey.asyncio.connection.parse_url
