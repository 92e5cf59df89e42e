"""Keeps this package working while pyfakefs replaces the file system.

A node needs real files. So does an import: a module that is first imported under pyfakefs keeps its fake ``os``, cannot
read its data files, and is removed from ``sys.modules`` after the test.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from importlib import import_module
from typing import Final

_PYFAKEFS: Final = "pyfakefs.fake_filesystem_unittest"
#: Packages with modules that the engine imports only when a request needs them.
_IMPORTED_LATE: Final = ("shardkv.scripting", "shardkv.types", "shardkv.engine.fast_path")


@contextmanager
def real_files() -> Iterator[None]:
    """Pause pyfakefs inside the block, if it is active. This is also a decorator."""
    patcher = getattr(getattr(sys.modules.get(_PYFAKEFS), "Patcher", None), "PATCHER", None)
    if patcher is None or sys.modules["os"] is not patcher.fake_modules.get("os"):
        yield
        return
    patcher.pause()
    try:
        yield
    finally:
        patcher.resume()


def import_ahead() -> None:
    """If the process uses pyfakefs, import now what a later request may need."""
    if _PYFAKEFS in sys.modules:
        _import_all()


@cache
def _import_all() -> None:
    with real_files():
        from importlib.machinery import EXTENSION_SUFFIXES
        from importlib.util import find_spec
        from pkgutil import walk_packages

        from shardkv.extensions import PURE
        from shardkv.state import late_modules

        for name in late_modules.NAMES:
            import_module(name)
        for package in _IMPORTED_LATE:
            for module in walk_packages(import_module(package).__path__, f"{package}."):
                spec = find_spec(module.name)
                if not (PURE and spec and str(spec.origin).endswith(tuple(EXTENSION_SUFFIXES))):
                    with suppress(ImportError):  # the request that needs it reports the cause
                        import_module(module.name)
