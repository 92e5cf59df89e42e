"""The compiled data plane. It answers common requests itself and calls the plain commands for the rest."""

from __future__ import annotations

from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from ...extensions import is_compiled

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import ModuleType

    from ..engine import Engine
    from .core import Lane
    from .inside import LaneNestedCalls

#: The modules that install command paths and prefetching.
PATHS: Final = (
    "keys",
    "strings",
    "counters",
    "parts",
    "bits",
    "sketches",
    "hashes",
    "lists",
    "sets",
    "zsets",
    "algebra",
    "geo",
    "scans",
    "objects",
    "server",
    "streams.adding",
    "streams.reading",
    "streams.groups",
    "arrays",
    "blocking",
    "pubsub",
    "scripts",
    "transactions",
    "forwarding",
    "ahead",
    "built_in.bloom",
    "built_in.json",
    "built_in.timeseries",
)


def import_paths() -> list[ModuleType]:
    """Those of ``PATHS`` that are compiled."""
    return [import_module(f".{name}", __package__) for name in PATHS if is_compiled(f".{name}", __package__)]


def make_lane(engine: Engine, host: Any, stopwatch: Callable[[], float] | None = None) -> Lane | None:
    """Attach a lane to the engine; None if it is not compiled. ``host``: see ``Lane``. ``stopwatch`` defaults to the
    system's monotonic clock."""
    if not is_compiled(".core", __package__):
        return None
    from .core import Lane

    engine.keys.databases.make_dense()
    lane = Lane(engine, host, stopwatch)
    for module in import_paths():
        module.install(lane)
    engine.readiness.lane = lane
    engine.commands.nested_calls = partial(_make_inside, lane)
    return lane


def _make_inside(lane: Lane) -> LaneNestedCalls:
    from .inside import LaneNestedCalls  # only needed by transactions and scripts

    return LaneNestedCalls(lane)
