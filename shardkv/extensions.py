"""Decides whether compiled extension modules are used. Each has a Python version that takes its place otherwise."""

import os
from importlib import import_module
from importlib.util import resolve_name
from typing import Annotated, Final

#: Marks a field that compiled code reads or writes directly, without checking its type (``values/fields.h``). If you
#: change such a field, ``make check`` names the compiled code that relies on it.
type SharedField[T] = Annotated[T, "compiled code accesses this field by its offset"]

#: ``SHARDKV_PURE=1`` turns all extensions off. It is read once, because the two versions of a type must not be mixed.
PURE: Final = os.environ.get("SHARDKV_PURE", "") not in ("", "0")


class BrokenExtension(ImportError):
    """An extension module is installed but cannot be imported; ``str()`` is the message for the user."""


def is_compiled(name: str, package: str | None = None) -> bool:
    """Import an extension module, named as for ``import_module``. False if it is absent or extensions are off.

    Raises BrokenExtension.
    """
    if PURE:
        return False
    name = resolve_name(name, package)
    try:
        import_module(name)
    except BrokenExtension:
        raise
    except (ImportError, AttributeError, TypeError, ValueError) as error:  # the last three: built from other sources
        if isinstance(error, ModuleNotFoundError) and error.name == name:
            return False
        raise BrokenExtension(
            f"the compiled module {name} cannot be loaded: {error}. Install shardkv again (in a checkout: make setup), "
            "or set SHARDKV_PURE=1 to run without compiled modules",
            name=name,
        ) from error
    return True
