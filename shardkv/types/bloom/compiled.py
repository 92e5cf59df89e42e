"""Chooses between the compiled inner loops and their Python versions."""

from importlib import import_module
from types import ModuleType

from ...extensions import is_compiled


def loops_of(package: str) -> ModuleType:
    """``kernels.pyx`` where it is compiled, else the ``loops_pure.py`` of a type's package."""
    if is_compiled(".kernels", __package__):
        return import_module(".kernels", __package__)
    return import_module(".loops_pure", package)
