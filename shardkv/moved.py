"""Keeps the import paths of modules and names that have moved."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any


class _OldPaths:
    """A finder and loader for ``sys.meta_path``. An old path gives the same module object as the new one."""

    def __init__(self) -> None:
        self.new_paths: dict[str, str] = {}

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        loader: Any = self  # Inheriting from ``importlib.abc.Loader`` would slow down the start of a node.
        return ModuleSpec(name, loader) if name in self.new_paths else None

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(self.new_paths[module.__name__])


_OLD_PATHS = _OldPaths()
# It must come before PathFinder, which would load a module of a moved package a second time. It must not come first,
# because tools such as pyfakefs expect to find their own hook there when they remove it.
_finders: list[object] = [*sys.meta_path, PathFinder]
sys.meta_path.insert(_finders.index(PathFinder), _OLD_PATHS)


def keep_old_paths(package: str, folder: str, names: Mapping[str, str]) -> None:
    """Let each ``package.old`` import ``package.folder.new``. ``names`` maps the old names to the new ones."""
    for old, new in names.items():
        keep_old_path(f"{package}.{old}", f"{package}.{folder}.{new}")


def keep_old_path(old: str, new: str) -> None:
    """The same for one module, by its full names."""
    _OLD_PATHS.new_paths[old] = new


def keep_old_names(module: str, *new_homes: str) -> None:
    """Let a module still offer the names that have moved from it to these modules, which are imported on first use."""

    def find(name: str) -> object:
        if not name.startswith("_"):
            for home in map(import_module, new_homes):
                if name in vars(home):
                    return vars(home)[name]
        raise AttributeError(f"module {module!r} has no attribute {name!r}")

    vars(sys.modules[module])["__getattr__"] = find
