"""Chooses between the compiled inner loops and their Python versions."""

from __future__ import annotations

from importlib import import_module
from types import ModuleType


def loops_of(package: str) -> ModuleType:
    """``kernels.pyx`` where it is compiled, else the ``loops.py`` of a type's package."""
    try:
        return import_module(".kernels", __package__)
    except ImportError:
        return import_module(".loops", package)
