"""Compares the function libraries of the source with those of the target."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from ..access import Access
from ..address import Address
from ..client import Refused, connect
from ..exits import Failure
from ..files.rdb_walk import readable

#: How often the libraries are compared at most. The source may change one meanwhile.
ATTEMPTS: Final = 3


async def match_functions(
    sources: Sequence[Address], outside: Access, targets: Sequence[Address], access: Access
) -> list[str]:
    """Make sure that each primary of the target has the source's libraries. Returns warnings. Raises Failure."""
    for _ in range(ATTEMPTS):
        try:
            versions = {library for source in sources for library in await _libraries(source, outside)}
        except Refused as refusal:
            if not refusal.reply.text.startswith(("NOPERM", "ERR unknown")):
                raise
            return [f"the function libraries were not compared, because {refusal.message}"]
        wanted = dict(versions)  # if the source's shards differ, the version of any of them will do
        found = {target: await _libraries(target, access) for target in targets}
        lacking = [(target, name) for target in targets for name in wanted.keys() - dict(found[target] & versions)]
        if not lacking:
            others = {name for libraries in found.values() for name, _ in libraries} - wanted.keys()
            return [
                f"the target keeps the function library '{readable(name)}', which the source lacks" for name in others
            ]
        for target, name in lacking:
            async with connect(target, access) as client:
                await client.ask("FUNCTION", "LOAD", "REPLACE", wanted[name])
    raise Failure("the function libraries of the target keep differing from those of the source")


async def _libraries(address: Address, access: Access) -> set[tuple[bytes, bytes]]:
    """The name and the code of each library."""
    async with connect(address, access) as client:
        reply = await client.ask("FUNCTION", "LIST", "WITHCODE")
    found = set()
    for library in reply if isinstance(reply, list) else ():
        match library:
            case [b"library_name", bytes(name), *_, b"library_code", bytes(code)]:
                found.add((name, code))
            case _:
                raise Failure(f"{address} answered FUNCTION LIST in an unknown form")
    return found
