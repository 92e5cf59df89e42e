"""A Redis-compatible cluster engine.

``Server`` and ``Cluster`` are real nodes for as long as a ``with`` lasts, ``client`` and ``async_client`` redis-py's
clients on an engine in this process, ``simulate`` a cluster in virtual time. ``python -m shardkv`` is a node.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from shardkv_testing import (
        AsyncConnection,
        AsyncRedis,
        AsyncValkey,
        AsyncValkeyConnection,
        Clock,
        Cluster,
        Connection,
        InProcess,
        Redis,
        Server,
        ServerFault,
        Simulation,
        Valkey,
        ValkeyConnection,
        async_client,
        client,
        simulate,
        use_own_engines,
    )

__version__ = "0.13.0"
__all__ = [
    "AsyncConnection",
    "AsyncRedis",
    "AsyncValkey",
    "AsyncValkeyConnection",
    "Clock",
    "Cluster",
    "Connection",
    "InProcess",
    "Redis",
    "Server",
    "ServerFault",
    "Simulation",
    "Valkey",
    "ValkeyConnection",
    "__version__",
    "async_client",
    "client",
    "simulate",
    "use_own_engines",
]
_NAMES = frozenset(__all__)
if not TYPE_CHECKING:
    del __all__  # at run time it depends on which client libraries are installed


def __getattr__(name: str) -> Any:
    # Imported by name, because the engine library does not depend on its test support.
    if name == "__all__":
        return [*import_module("shardkv_testing").__all__, "__version__"]
    if name in _NAMES:
        return getattr(import_module("shardkv_testing"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
