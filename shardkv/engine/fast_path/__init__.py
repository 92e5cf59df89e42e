"""The compiled data plane. It answers common requests itself and calls the Python commands for the rest."""

from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from ...extensions import is_compiled

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import ModuleType

    from ..engine import Engine
    from .core import FastPath
    from .nested_calls import FastPathNestedCalls

#: The modules that install command handlers and prefetching.
HANDLERS: Final = (
    "keys",
    "strings",
    "counters",
    "string_ranges",
    "bits",
    "bitfields",
    "hyperloglogs",
    "hashes",
    "lists",
    "sets",
    "zsets",
    "algebra",
    "geo",
    "scans",
    "objects",
    "payloads",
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
    "prefetching",
    "built_in.bloom",
    "built_in.json",
    "built_in.timeseries",
)


def import_handlers() -> list[ModuleType]:
    """Import the modules of ``HANDLERS`` that are compiled."""
    has_loader = is_compiled("shardkv.persist.rdb.key_loader")  # A big-endian machine lacks it.
    paths = (f"{__name__}.handlers.{name}" for name in HANDLERS if has_loader or name != "payloads")
    return [import_module(path) for path in paths if is_compiled(path)]


def make_fast_path(engine: Engine, host: Any, stopwatch: Callable[[], float] | None = None) -> FastPath | None:
    """Attach a fast path to the engine; None if it is not compiled. ``host``: see ``FastPath``. ``stopwatch`` defaults
    to the system's monotonic clock."""
    if not is_compiled(".core", __package__):
        return None
    from .core import FastPath

    engine.keys.databases.make_dense()
    fast_path = FastPath(engine, host, stopwatch)
    for module in import_handlers():
        module.install(fast_path)
    engine.readiness.fast_path = fast_path
    engine.commands.nested_calls = partial(_make_nested_calls, fast_path)
    return fast_path


def _make_nested_calls(fast_path: FastPath) -> FastPathNestedCalls:
    from .nested_calls import FastPathNestedCalls  # Only transactions and scripts need this module.

    return FastPathNestedCalls(fast_path)
