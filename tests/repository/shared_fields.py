"""Finds the fields that compiled code accesses by offset, and their annotations in the Python classes."""

import ast
import re
import sys
from functools import cache, reduce
from importlib import import_module
from pathlib import Path

from tests.repository.sources import ROOT, project_files

_IMPORT = re.compile(r"^from ([\w.]+) import (\([^)]*\)|.*)", re.MULTILINE)


def compiled_sources() -> list[Path]:
    """The Cython files with statements."""
    return [ROOT / path for path in project_files() if path.suffix in (".pyx", ".pxi")]


@cache
def _module_of(path: Path) -> Path:
    """The file itself, or the one that includes it."""
    for other in compiled_sources() if path.suffix == ".pxi" else ():
        if any((other.parent / name).resolve() == path for name in re.findall(r'include "(.+)"', other.read_text())):
            return other
    return path


def class_named(path: Path, name: str) -> type:
    """The Python class that a Cython file has imported under a name, such as ``Session`` or ``streams.Node``."""
    module, (first, *rest) = _module_of(path), name.split(".")
    package = ".".join(module.relative_to(ROOT).parts[:-1]).removeprefix("nodes.")
    for source, names in _IMPORT.findall(path.read_text() + module.read_text()):
        for original, alias in re.findall(r"(\w+)(?: as (\w+))?", names):
            if (alias or original) == first:
                found = import_module(source, package)
                found = getattr(found, original, None) or import_module(f".{original}", found.__name__)
                return reduce(getattr, rest, found)
    raise LookupError(f"{path} does not import {first}")


def annotated_fields(definition: ast.ClassDef) -> dict[str, ast.AnnAssign]:
    """The annotations in a class's body, and those of ``self.name`` in its methods."""
    found = {}
    for node in ast.walk(definition):
        if isinstance(node, ast.AnnAssign) and (node in definition.body or isinstance(node.target, ast.Attribute)):
            found.setdefault(ast.unparse(node.target).removeprefix("self."), node)
    return found


@cache
def _tree_of(module: str) -> ast.Module:
    return ast.parse(Path(sys.modules[module].__file__).read_text())


def definition_of(owner: type, name: str) -> tuple[ast.AnnAssign | None, ast.ClassDef]:
    """The annotation of a field, if it has one, and the definition of its class."""
    (definition,) = (node for node in _tree_of(owner.__module__).body if getattr(node, "name", "") == owner.__name__)
    return annotated_fields(definition).get(name), definition
