"""Connects redis-py and valkey-py to an engine in this process instead of the address that they were given.

A connection that was opened before a redirect began is closed before its next request, which then opens it again. If
it led to a real server, it is closed once more when the last redirect ends, and so returns to that server.

A Sentinel at a redirected address is not asked. That address stands for the master of every service, without replicas.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, Final

from . import workers
from .fake_files import import_ahead, real_files
from .ports import NODE_ADDRESSES
from .sockets import EngineSocket, can_read
from .streams import EngineStream
from .workers import RemoteEngine

if TYPE_CHECKING:
    from .engine_host import EngineHost

#: An engine, and the addresses that lead to it (none: all).
type _Redirect = tuple[EngineHost | RemoteEngine, Collection[str]]

#: The packages of the client libraries, which have the same classes.
LIBRARIES: Final = ("redis", "valkey")
#: The redirects in effect, the newest last.
_active: Final[dict[object, _Redirect]] = {}
_patches: Final = ExitStack()


def open_socket(host: EngineHost | RemoteEngine, connection: Any) -> Any:
    """The socket for a synchronous connection."""
    import_ahead()
    if not (isinstance(host, RemoteEngine) or host.forked):
        return EngineSocket(host, connection.socket_timeout)
    sock = workers.connect(host)
    sock.settimeout(connection.socket_timeout)
    return sock


async def open_stream(host: EngineHost | RemoteEngine, connection: Any) -> None:
    """Give an asyncio connection its reader and writer."""
    import_ahead()
    if isinstance(host, RemoteEngine) or host.forked:
        connection._reader, connection._writer = await asyncio.open_connection(sock=workers.connect(host))
    else:
        connection._reader = connection._writer = EngineStream(host)


def close_stream(connection: Any) -> None:
    """Close an asyncio connection that is being garbage collected, if it leads to an engine."""
    writer = getattr(connection, "_writer", None)
    if isinstance(writer, EngineStream):
        writer.close()


@contextmanager
def redirect(host: EngineHost, addresses: Collection[str]) -> Iterator[None]:
    """Patch the client libraries inside the block. Redirects may end in any order; the newest that matches wins."""
    for address in addresses:
        if "://" in address or not ("/" in address or address.partition(":")[2].rpartition(":")[2].isdigit()):
            raise ValueError(f"an address to redirect is HOST:PORT or the path of a Unix socket, not {address!r}")
    if not _active:
        _patch_libraries()
    token = object()
    _active[token] = (host, addresses)
    try:
        yield
    finally:
        del _active[token]
        if not _active:
            _patches.close()


def replace_remote_engines(make: Callable[[RemoteEngine], EngineHost]) -> None:
    """In a spawned worker: lead the redirects that it has from its parent to other engines."""
    made: dict[int, EngineHost] = {}
    for token, (host, addresses) in list(_active.items()):
        if isinstance(host, RemoteEngine):
            if id(host) not in made:
                made[id(host)] = make(host)
            _active[token] = made[id(host)], addresses
            workers.disconnect(host)


def _target(connection: Any) -> EngineHost | RemoteEngine | None:
    return _engine_at(str(getattr(connection, "path", None) or f"{connection.host}:{connection.port}"))


def _engine_at(address: str) -> EngineHost | RemoteEngine | None:
    for host, addresses in reversed(list(_active.values())):
        if address in addresses or not (addresses or address in NODE_ADDRESSES):
            return host
    return None


def _for_worker() -> tuple[list[_Redirect], set[str]]:
    redirects = list(_active.values())
    remotes = {id(host): workers.remote(host) for host, _ in redirects}
    return [(remotes[id(host)], addresses) for host, addresses in redirects], NODE_ADDRESSES


def _continue_in_worker(redirects: list[_Redirect], node_addresses: set[str]) -> None:
    """Begin the parent's redirects. They last as long as the worker."""
    NODE_ADDRESSES.update(node_addresses)
    _patch_libraries()
    _active.update(enumerate(redirects))


@real_files()
def _patch_libraries() -> None:
    installed = list(filter(find_spec, LIBRARIES))
    if not installed:
        raise ModuleNotFoundError("a redirect needs redis-py or valkey-py: pip install redis", name="redis")
    for library in installed:
        _patch(import_module(f"{library}.connection"), import_module(f"{library}.asyncio.connection"))
        _patch_discovery(import_module(f"{library}.sentinel"), import_module(f"{library}.asyncio.sentinel"))
    _patches.enter_context(workers.calling_at_start(_continue_in_worker, _for_worker))


def _patch(plain: Any, asynchronous: Any) -> None:
    for owner in (plain.Connection, plain.SSLConnection, plain.UnixDomainSocketConnection):
        _wrap(owner, "_connect", _connect)
    _wrap(plain.AbstractConnection, "can_read", _can_read)
    _wrap(plain.AbstractConnection, "send_packed_command", _send)
    _wrap(asynchronous.AbstractConnection, "send_packed_command", _send_async)
    _wrap(asynchronous.Connection, "_connect", _connect_async)
    _wrap(asynchronous.UnixDomainSocketConnection, "_connect", _connect_async)
    _wrap(asynchronous.AbstractConnection, "__del__", _finalize)
    for base, wrapper in ((plain.AbstractConnection, _greet), (asynchronous.AbstractConnection, _greet_async)):
        _wrap(base, "on_connect_check_health" if hasattr(base, "on_connect_check_health") else "on_connect", wrapper)


def _patch_discovery(plain: Any, asynchronous: Any) -> None:
    _wrap(plain.Sentinel, "discover_master", _discover_master)
    _wrap(plain.Sentinel, "discover_slaves", _discover_replicas)
    _wrap(asynchronous.Sentinel, "discover_master", _discover_master_async)
    _wrap(asynchronous.Sentinel, "discover_slaves", _discover_replicas_async)


def _wrap(owner: type, name: str, wrapper: Callable[..., Any]) -> None:
    """Replace a method by ``wrapper``, which gets the original as its first argument."""
    original = getattr(owner, name)
    _patches.callback(setattr, owner, name, original)
    setattr(owner, name, lambda *args, **kwargs: wrapper(original, *args, **kwargs))


def _connect(original: Callable[..., Any], connection: Any) -> Any:
    host = _target(connection)
    sock = original(connection) if host is None else open_socket(host, connection)
    connection._shardkv_opened = host, sock
    return sock


async def _connect_async(original: Callable[..., Any], connection: Any) -> None:
    host = _target(connection)
    await (original(connection) if host is None else open_stream(host, connection))
    connection._shardkv_opened = host, connection._writer


def _leads_elsewhere(connection: Any, transport: object) -> bool:
    """Whether a connection is open, but not to the engine that the redirects choose for it now. One that names its own
    engine is never redirected."""
    if transport is None or getattr(connection, "names_engine", False) or (host := _target(connection)) is None:
        return False
    opened_to, opened = getattr(connection, "_shardkv_opened", (None, None))
    return opened_to is not host or opened is not transport


def _note_real_server(connection: Any, close: Callable[[Any], None]) -> None:
    """A write after the redirect would otherwise be acknowledged, and never reach that server."""
    opened_to, _ = getattr(connection, "_shardkv_opened", (None, None))
    if opened_to is None:
        _patches.callback(close, connection)


def _drop_stream(connection: Any) -> None:
    if connection._writer is not None:
        with suppress(RuntimeError):  # Its event loop may have ended.
            connection._writer.close()
    connection._reader = connection._writer = None


def _send(original: Callable[..., Any], connection: Any, *args: Any, **kwargs: Any) -> None:
    if _leads_elsewhere(connection, connection._sock):
        _note_real_server(connection, type(connection).disconnect)
        connection.disconnect()
    original(connection, *args, **kwargs)


async def _send_async(original: Callable[..., Any], connection: Any, *args: Any, **kwargs: Any) -> None:
    if _leads_elsewhere(connection, connection._writer):
        _note_real_server(connection, _drop_stream)
        with suppress(RuntimeError):  # Its event loop may have ended.
            await connection.disconnect(nowait=True)
        connection._reader = connection._writer = None
    await original(connection, *args, **kwargs)


@contextmanager
def _fitting_login(connection: Any) -> Iterator[None]:
    """An application's settings hold the login for its real server. During the handshake, leave out all of it if the
    engine has no logins, and the user's name if the engine has only a password."""
    host = _target(connection)
    unused: tuple[str, ...] = ()
    if host is not None and not host.has_users:
        unused = ("username",) if host.has_logins else ("username", "password", "credential_provider")
    own = {name: getattr(connection, name) for name in unused if hasattr(connection, name)}
    for name in own:
        setattr(connection, name, None)
    try:
        yield
    finally:
        for name, value in own.items():
            setattr(connection, name, value)


def _greet(original: Callable[..., Any], connection: Any, *args: Any, **kwargs: Any) -> None:
    # A subclass may have opened it in a way of its own, and would do the same again.
    connection._shardkv_opened = _target(connection), connection._sock
    with _fitting_login(connection):
        original(connection, *args, **kwargs)


async def _greet_async(original: Callable[..., Any], connection: Any, *args: Any, **kwargs: Any) -> None:
    connection._shardkv_opened = _target(connection), connection._writer
    with _fitting_login(connection):
        await original(connection, *args, **kwargs)


def _redirected_sentinel(manager: Any) -> tuple[str, int] | None:
    """Return the address of the first of a client's Sentinels that leads to an engine."""
    for sentinel in manager.sentinels:
        settings = sentinel.connection_pool.connection_kwargs
        host, port = settings.get("host"), settings.get("port")
        if host and port and _engine_at(f"{host}:{port}") is not None:
            return host, int(port)
    return None


def _discover_master(original: Callable[..., Any], manager: Any, *args: Any, **kwargs: Any) -> Any:
    return _redirected_sentinel(manager) or original(manager, *args, **kwargs)


async def _discover_master_async(original: Callable[..., Any], manager: Any, *args: Any, **kwargs: Any) -> Any:
    return _redirected_sentinel(manager) or await original(manager, *args, **kwargs)


def _discover_replicas(original: Callable[..., Any], manager: Any, *args: Any, **kwargs: Any) -> Any:
    return [] if _redirected_sentinel(manager) else original(manager, *args, **kwargs)


async def _discover_replicas_async(original: Callable[..., Any], manager: Any, *args: Any, **kwargs: Any) -> Any:
    return [] if _redirected_sentinel(manager) else await original(manager, *args, **kwargs)


def _can_read(original: Callable[..., Any], connection: Any, timeout: float | None = 0) -> bool:
    return can_read(connection, timeout, partial(original, connection))


def _finalize(original: Callable[..., Any], connection: Any) -> None:
    close_stream(connection)
    original(connection)
