"""From the name in ``loadmodule`` or MODULE LOAD to a ``Module``.

A name means, in this order: a built-in type or Redis's library for it, a ``.py`` file, an entry point of the group
``shardkv.modules``, an importable ``package.module[:attribute]``. Nothing is loaded only because it is installed.
"""

import sys
from functools import cache
from importlib import import_module, invalidate_caches
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from traceback import extract_tb
from types import ModuleType
from typing import Final

from ...module import Module
from ...state.faults import FAULTS
from ...types import BUILT_IN
from .redis_libraries import counterpart

ENTRY_POINTS: Final = "shardkv.modules"


class ModuleError(Exception):
    """A module cannot be loaded or unloaded; ``str()`` is the reason."""


@cache
def built_in() -> tuple[Module, ...]:
    """The modules that every engine has."""
    return tuple(import_module(f"shardkv.types.{name}").module for name in BUILT_IN)


def anchored(name: str) -> str:
    """A name that means the same after the node has changed its directory."""
    return str(Path(name).absolute()) if name.endswith(".py") else name


def resolve(name: str) -> Module:
    """Import a module. Raises ModuleError."""
    name = counterpart(name) or name
    if name in BUILT_IN:
        return built_in()[BUILT_IN.index(name)]
    if {".so", ".dylib", ".dll"} & set(Path(name).suffixes):
        names = ", ".join(module.name for module in built_in())
        raise ModuleError(f"it is a library for redis-server, and shardkv loads Python modules (built in: {names})")
    try:
        found = _import_file(Path(name)) if name.endswith(".py") else _import_name(name)
    except ModuleError:
        raise
    except FAULTS as error:
        raise ModuleError(f"importing it raised {type(error).__name__}: {error}{_origin(error)}") from None
    module = getattr(found, "module", None) if isinstance(found, ModuleType) else found
    if not isinstance(module, Module):
        raise ModuleError("it does not define 'module = shardkv.module.Module(...)'")
    return module


def forget(name: str) -> None:
    """Let the next load of a ``.py`` file read it again."""
    sys.modules.pop(_file_module_name(Path(name)), None)


def _file_module_name(path: Path) -> str:
    return f"<module {path}>".replace(".", "_")


def _import_file(path: Path) -> ModuleType:
    name = _file_module_name(path)
    if name not in sys.modules:
        spec = spec_from_file_location(name, path)
        if spec is None or not path.is_file():
            raise ModuleError("there is no such file")
        sys.modules[name] = module_from_spec(spec)
        try:
            # Not from cached bytecode, which misses an edit within the same second.
            exec(compile(path.read_bytes(), path, "exec", dont_inherit=True), vars(sys.modules[name]))
        except BaseException:
            del sys.modules[name]
            raise
    return sys.modules[name]


@cache
def _import_name(name: str) -> object:
    from importlib.metadata import entry_points  # slow to import, and most nodes load no module

    invalidate_caches()  # it may have been installed since the node started
    for entry in entry_points(group=ENTRY_POINTS, name=name):
        return entry.load()
    path, _, attribute = name.partition(":")
    if not all(part.isidentifier() for part in path.split(".")):
        raise ModuleError("it is neither the name of a Python module nor a .py file")
    try:
        imported = import_module(path)
    except ModuleNotFoundError as error:
        if f"{path}.".startswith(f"{error.name}."):
            raise ModuleError(f"there is no Python module '{error.name}' (install it, or set PYTHONPATH)") from None
        raise
    return getattr(imported, attribute) if attribute else imported


def _origin(error: BaseException) -> str:
    """The top-level statement of the imported code at which an error was raised."""
    frames = [frame for frame in extract_tb(error.__traceback__) if frame.name == "<module>"]
    return f" ({frames[-1].filename}, line {frames[-1].lineno})" if frames else ""
