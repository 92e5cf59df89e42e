"""Lua scripting: the sandbox, the `redis` table, reply conversion, the script cache and function libraries.

The interpreter is plain Lua 5.1.5. Each item names one of its faults, and then how the sandbox guards against it.

- ``unpack`` of a huge range overruns the stack (CVE-2025-46817). The script gets the error ``too many results to
  unpack``.
- A function with many named parameters and ``...`` overruns the stack (CVE-2014-5461). The function is compiled to a
  safe form with the same meaning, or refused if it is too large for that.
- Lua ends the process if it reaches ``lua-memory-limit`` while values are passed to a coroutine or from Python. A
  coroutine makes room for them itself. While Python has control, Lua may use up to about twice the limit.
- lupa uses a coroutine after Lua has freed it. Python keeps no table or function that it has got from a coroutine.
- The parser uses a freed name (CVE-2025-49844), or miscounts in a text of 2 GB (CVE-2025-46819). ``load`` reads all
  pieces before it parses them. A text above 1 GB is refused.
- A script abuses crafted bytecode, or finalizers and a stopped collector (CVE-2024-46981). Scripts cannot load bytecode
  or stop the collector, and have no ``newproxy``.
- A script changes what other users' scripts see (CVE-2025-46818, CVE-2022-24735, CVE-2022-24736). Globals, libraries
  and their metatables are read-only. There is no ``getfenv`` or ``setfenv``.
"""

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
