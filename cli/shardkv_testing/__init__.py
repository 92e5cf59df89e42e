"""Testing tools: an in-process engine, real nodes and clusters, and a simulated cluster.

All of it is reached as ``shardkv.Server``, ``shardkv.Cluster``, ``shardkv.client`` and so on, or by the fixtures of
``plugin``. Each part is imported when it is first used: pytest loads this package in every run. PYTEST_DONT_REWRITE
"""

from __future__ import annotations

import gc
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from .clock import Clock
    from .cluster import Cluster
    from .in_process import AsyncConnection, AsyncRedis, Connection, InProcess, Redis, async_client, client
    from .server import Server, ServerFault
    from .simulation import Simulation, simulate

_MODULES: Final = {
    "AsyncConnection": "in_process",
    "AsyncRedis": "in_process",
    "Clock": "clock",
    "Cluster": "cluster",
    "Connection": "in_process",
    "InProcess": "in_process",
    "Redis": "in_process",
    "Server": "server",
    "ServerFault": "server",
    "Simulation": "simulation",
    "async_client": "in_process",
    "client": "in_process",
    "simulate": "simulation",
}

__all__ = [
    "AsyncConnection",
    "AsyncRedis",
    "Clock",
    "Cluster",
    "Connection",
    "InProcess",
    "Redis",
    "Server",
    "ServerFault",
    "Simulation",
    "async_client",
    "client",
    "simulate",
]


def __getattr__(name: str) -> Any:
    module = _MODULES.get(name)
    if module is None:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    collecting = gc.isenabled()
    gc.disable()  # importing the engine makes no garbage, and collections would take a tenth of the time
    try:
        return getattr(import_module(f".{module}", __name__), name)
    except ModuleNotFoundError as missing:
        if missing.name != "redis":
            raise
        raise ModuleNotFoundError(f"shardkv.{name} needs redis-py: pip install redis", name="redis") from None
    finally:
        if collecting:
            gc.enable()
