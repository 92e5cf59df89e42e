"""Lua scripting: the sandbox, the `redis` table, reply conversion, the script cache and function libraries."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..errors import ReplyError
from . import lua_sources as lua_sources  # reads its files now, although Lua is loaded only with the first script

if TYPE_CHECKING:
    from .host import Sandbox


def sandbox_class() -> type[Sandbox]:
    """Load Lua. Raises ReplyError."""
    try:
        from .host import Sandbox
    except (ImportError, OSError) as error:
        raise ReplyError(f"ERR The Lua interpreter cannot be loaded: {error}") from None
    return Sandbox
