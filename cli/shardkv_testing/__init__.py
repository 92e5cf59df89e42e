"""Testing tools: an in-process engine, real nodes and clusters, and a simulated cluster.

All of it is reached as ``shardkv.Server``, ``shardkv.Cluster``, ``shardkv.client`` and so on, or by the fixtures of
``plugin``. Each part is imported when it is first used: pytest loads this package in every run. PYTEST_DONT_REWRITE
"""

import gc
import sys
from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from .clock import Clock
    from .cluster import Cluster
    from .in_process import InProcess, use_own_engines
    from .redis_clients import AsyncConnection, AsyncRedis, Connection, Redis, async_client, client
    from .server import Server, ServerFault
    from .simulation import Simulation, simulate
    from .valkey_clients import AsyncValkey, AsyncValkeyConnection, Valkey, ValkeyConnection

_MODULES: Final = {
    "AsyncConnection": "redis_clients",
    "AsyncRedis": "redis_clients",
    "AsyncValkey": "valkey_clients",
    "AsyncValkeyConnection": "valkey_clients",
    "Clock": "clock",
    "Cluster": "cluster",
    "Connection": "redis_clients",
    "InProcess": "in_process",
    "Redis": "redis_clients",
    "Server": "server",
    "ServerFault": "server",
    "Simulation": "simulation",
    "Valkey": "valkey_clients",
    "ValkeyConnection": "valkey_clients",
    "async_client": "redis_clients",
    "client": "redis_clients",
    "simulate": "simulation",
    "use_own_engines": "in_process",
}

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
    "async_client",
    "client",
    "simulate",
    "use_own_engines",
]
if not TYPE_CHECKING:
    del __all__  # at run time it depends on which client libraries are installed


def __getattr__(name: str) -> Any:
    if name == "__all__":
        missing = {f"{library}_clients" for library in ("redis", "valkey") if find_spec(library) is None}
        return [each for each, module in _MODULES.items() if module not in missing]
    module = _MODULES.get(name)
    if module is None:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    if f"{__name__}.{module}" in sys.modules:
        return getattr(import_module(f".{module}", __name__), name)
    from .fake_files import real_files

    collecting = gc.isenabled()
    gc.disable()  # importing the engine makes no garbage, and collections would take a tenth of the time
    try:
        with real_files():
            return getattr(import_module(f".{module}", __name__), name)
    except ModuleNotFoundError as missing:
        library = (missing.name or "").partition(".")[0]
        if library not in ("redis", "valkey"):
            raise
        raise ModuleNotFoundError(f"shardkv.{name} needs {library}-py: pip install {library}", name=library) from None
    finally:
        if collecting:
            _skip_young_collections()
            gc.enable()


def _skip_young_collections() -> None:
    """Move all objects to the oldest generation. Otherwise the next two collections would visit the whole engine."""
    if not gc.get_freeze_count():  # the application's frozen objects must stay so
        gc.freeze()
        gc.unfreeze()
