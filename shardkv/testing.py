"""Test support for the authors of modules."""

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from shardkv_testing.module_checks import check_module
else:  # by name, as in ``shardkv/__init__.py``: the engine library does not depend on its test support
    check_module = import_module("shardkv_testing.module_checks").check_module

__all__ = ["check_module"]
