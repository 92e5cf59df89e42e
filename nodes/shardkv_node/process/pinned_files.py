"""Keeps a running node on the version that it was started with, whatever pip does to the installation meanwhile.

Many modules are imported at first use. Their files are mapped into memory at the start, which reads nothing and needs
neither resident memory nor a descriptor, but keeps the contents when a file is deleted or replaced. A late import takes
the installed file if that is still the same one, and otherwise the mapping.
"""

import mmap
import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from importlib.machinery import EXTENSION_SUFFIXES, ExtensionFileLoader, ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec, spec_from_file_location
from pathlib import Path
from types import CodeType
from typing import Final, NamedTuple

from ..platforms import temporary_file

#: Packages and modules of which a node imports something only at first use.
PINNED: Final = (
    "shardkv",
    "shardkv_node",
    "lupa",
    "prometheus_client",
    "pyroaring",
    "Stemmer",
    "msgspec",
    "regex",
)
_MODULE_SUFFIXES: Final = (".py", *EXTENSION_SUFFIXES)
_DATA_SUFFIXES: Final = (".html", ".css", ".js")


class _Mapping(NamedTuple):
    memory: mmap.mmap | bytes  #: An empty file cannot be mapped.
    identity: tuple[int, int]  #: device and inode

    def copy(self) -> str:
        """The path of a new file with the contents; it lasts as long as the process."""
        descriptor, path = temporary_file()
        with open(descriptor, "wb", closefd=False) as file:
            file.write(self.contents())
        return path

    def contents(self) -> bytes:
        return self.memory[:]


_mappings: dict[str, _Mapping] = {}


def _pin(path: str) -> None:
    """Map a file. One that cannot be mapped is read from the installation when it is needed."""
    with suppress(OSError):
        descriptor = os.open(path, os.O_RDONLY)
        try:
            status = os.fstat(descriptor)
            memory = mmap.mmap(descriptor, 0, access=mmap.ACCESS_READ, trackfd=False) if status.st_size else b""
        finally:
            os.close(descriptor)
        _mappings[path] = _Mapping(memory, (status.st_dev, status.st_ino))


def _is_replaced(path: str) -> bool:
    if path not in _mappings:
        return False
    if not _mappings[path].memory:  # Nothing keeps its inode from being used again.
        return True
    try:
        status = os.stat(path)
    except OSError:
        return True
    return (status.st_dev, status.st_ino) != _mappings[path].identity


def read_pinned(path: Path) -> bytes:
    """A file of the installation as it was when the node started. Raises OSError."""
    return _mappings[str(path)].contents() if _is_replaced(str(path)) else path.read_bytes()


class _MappedSource(SourceFileLoader):
    """Compiles the mapping; cached bytecode belongs to the new version."""

    def get_code(self, fullname: str) -> CodeType:
        return compile(_mappings[self.path].contents(), self.path, "exec", dont_inherit=True)


class _Finder:
    """Finds the modules of pinned packages as they were at the start."""

    def __init__(self) -> None:
        self._paths: dict[str, str] = {}
        self._packages: set[str] = set()

    def add_module(self, name: str, path: str) -> None:
        if name not in sys.modules and not (name in self._paths and path.endswith(".py")):  # compiled ones win
            self._paths[name] = path
            _pin(path)

    def add_package(self, name: str, folder: str) -> None:
        with suppress(OSError), os.scandir(folder) as entries:
            for entry in entries:
                stem = entry.name.partition(".")[0]
                suffix = entry.name[len(stem) :]
                if suffix in _MODULE_SUFFIXES:
                    self.add_module(name if stem == "__init__" else f"{name}.{stem}", entry.path)
                elif suffix in _DATA_SUFFIXES:
                    _pin(entry.path)
                elif stem != "__pycache__" and entry.is_dir():
                    self.add_package(f"{name}.{stem}", entry.path)
            self._packages.add(name)

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        """See importlib.abc.MetaPathFinder."""
        file = self._paths.get(name)
        if file is None:
            unknown = name.rpartition(".")[0] in self._packages and name not in self._packages
            if unknown and name not in sys.modules and PathFinder.find_spec(name, path):
                # Only the new installation has it, as with a module that was not compiled before.
                raise ModuleNotFoundError(f"No module named {name!r}", name=name)
            return None
        if not _is_replaced(file):
            return spec_from_file_location(name, file)
        if file.endswith(".py"):
            return spec_from_file_location(name, file, loader=_MappedSource(name, file))
        copy = _mappings[file].copy()
        folders = [os.path.dirname(file)] if name in self._packages else None
        loader = ExtensionFileLoader(name, copy)
        return spec_from_file_location(name, copy, loader=loader, submodule_search_locations=folders)


@cache
def pin_installation() -> None:
    """Pin all files that this process may still need."""
    finder = _Finder()
    for name in PINNED:
        spec = find_spec(name)
        if spec is None or spec.origin is None or not spec.origin.endswith(_MODULE_SUFFIXES):
            continue
        if spec.submodule_search_locations:
            finder.add_package(name, os.path.dirname(spec.origin))
        elif os.path.isfile(spec.origin):
            finder.add_module(name, spec.origin)
    sys.meta_path.insert(0, finder)
