"""Sorts the arguments of ``redis.Redis`` into those for the client, those for its pool and those without effect."""

import inspect
from annotationlib import Format
from collections.abc import Mapping
from functools import cache
from typing import Any, Final

#: They choose a transport, as do all that start with ``ssl``. An engine in this process has none.
_TRANSPORT: Final = frozenset({"unix_socket_path", "path", "connection_class"})
_CLIENT_ONLY: Final = frozenset({"single_connection_client", "auto_close_connection_pool", "connection_pool"})
_CLIENT_TOO: Final = frozenset({"event_dispatcher", "credential_provider"})
#: Since redis-py 7. An engine announces no maintenance, and asking it to costs each connection a request.
_MAINTENANCE: Final = "maint_notifications_config"
#: Without one of these a connection skips CLIENT SETINFO, which is two more.
_LIBRARY: Final = frozenset({"driver_info", "lib_name", "lib_version"})
#: Libraries read these from ``connection_kwargs``.
_DEFAULTS: Final = {"host": "localhost", "port": 6379, "db": 0}


@cache
def parameters(*classes: type) -> tuple[str, ...]:
    """The names that the constructors of these classes and of their bases take, in order."""
    constructors = (vars(base).get("__init__") for kind in classes for base in kind.__mro__[:-1])
    return tuple(
        name
        for constructor in filter(None, constructors)
        for name, parameter in inspect.signature(constructor, annotation_format=Format.STRING).parameters.items()
        if name != "self" and parameter.kind in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY)
    )


def check(arguments: Mapping[str, Any], client: type, pool: type, connection: type) -> None:
    """Raises TypeError for an argument that none of the classes takes; redis-py would at the first command."""
    for name in without_transport(arguments):
        if name not in parameters(client, pool, connection):
            shown = "valkey.Valkey" if pool.__module__.startswith("valkey") else "redis.Redis"
            raise TypeError(f"{shown} takes no argument {name!r}; options of the server go to shardkv.InProcess(...)")


def address(arguments: Mapping[str, Any]) -> str | None:
    """The ``host:port`` or the socket path that the arguments name, if any."""
    if path := arguments.get("unix_socket_path") or arguments.get("path"):
        return str(path)
    return f"{arguments['host']}:{arguments.get('port') or 6379}" if arguments.get("host") else None


def with_defaults(arguments: Mapping[str, Any]) -> dict[str, Any]:
    """The arguments with redis-py's default address and database."""
    return {**_DEFAULTS, **arguments}


def without_transport(arguments: Mapping[str, Any]) -> dict[str, Any]:
    """The arguments that matter without a socket."""
    return {name: value for name, value in arguments.items() if name not in _TRANSPORT and not name.startswith("ssl")}


def drop_credentials(arguments: dict[str, Any]) -> None:
    """An application's settings hold those of its real server, which an engine without users would refuse."""
    for name in ("username", "password", "credential_provider"):
        arguments.pop(name, None)


def for_client(arguments: Mapping[str, Any]) -> dict[str, Any]:
    """What ``redis.Redis`` needs although it is given a pool."""
    return {name: value for name, value in arguments.items() if name in _CLIENT_ONLY or name in _CLIENT_TOO}


def for_pool(arguments: Mapping[str, Any], pool_class: type, connection_class: type) -> dict[str, Any]:
    """What ``redis.ConnectionPool`` takes."""
    kept = {name: value for name, value in without_transport(arguments).items() if name not in _CLIENT_ONLY}
    if not kept.get("retry_on_error"):
        kept.pop("retry_on_error", None)  # a client takes None, a connection does not
    if _MAINTENANCE in parameters(pool_class) and not kept.get(_MAINTENANCE):
        import redis.connection

        kept[_MAINTENANCE] = vars(redis.connection)["MaintNotificationsConfig"](enabled=False)
    if "driver_info" in parameters(connection_class) and _LIBRARY.isdisjoint(kept):
        kept["driver_info"] = None
    return with_defaults(kept)
