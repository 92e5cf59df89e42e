"""Compares the function libraries of the source with those of the target."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import aclosing
from typing import Final

import trio

from ..access import Access
from ..address import Address
from ..client import Refused, connect
from ..exits import Failure
from ..files.rdb_walk import readable
from ..server_texts import Error, says
from .changes import LIBRARIES
from .gate import REPLACE_ADVICE, Permit, described
from .servers import Servers
from .target import Target

#: How often the libraries are compared at most. The source may change one meanwhile.
ATTEMPTS: Final = 3
#: How long such a change gets to arrive through the stream.
_ARRIVAL_SECONDS: Final = 0.3


async def match_functions(
    sources: Sequence[Address],
    outside: Access,
    targets: Sequence[Address],
    access: Access,
    permit: Permit | None = None,
) -> list[str]:
    """Make sure that each primary of the target has the source's libraries. Returns warnings. Raises Failure, also if
    a client of the target may have changed one."""
    permit = permit or Permit(replace=True)
    for attempt in range(ATTEMPTS):
        try:
            versions = {library for source in sources for library in await _libraries(source, outside)}
        except Refused as refusal:
            if refusal.reply.code != "NOPERM" and not says(refusal.reply, Error.UNKNOWN_COMMAND):
                raise
            return [f"the function libraries were not compared, because {refusal.message}"]
        wanted = dict(versions)  # if the source's shards differ, the version of any of them will do
        found = {target: await _libraries(target, access) for target in targets}
        lacking = [(target, name) for target in targets for name in wanted.keys() - dict(found[target] & versions)]
        if not lacking:
            permit.imported.add((LIBRARIES, name) for name in wanted)
            others = {name for libraries in found.values() for name, _ in libraries} - wanted.keys()
            return [
                f"the target keeps the function library '{readable(name)}', which the source lacks" for name in others
            ]
        # A primary may lack a library because it is new, or because one shard of the source has deleted its copy.
        explained = permit.deleted_libraries.union(name for each in found.values() for name, _ in each & versions)
        changed = [name for target, name in lacking if name not in explained or name in dict(found[target])]
        if changed and not permit.replace:
            if attempt == ATTEMPTS - 1:
                raise Failure(
                    f"{described((LIBRARIES, changed[0]))} differs on the target, and the source's writes do not "
                    f"explain that. {REPLACE_ADVICE}"
                )
            await trio.sleep(_ARRIVAL_SECONDS)
            continue
        for target, name in lacking:
            await _load(wanted[name], target, access, permit)
    raise Failure("the function libraries of the target keep differing from those of the source")


async def _load(code: bytes, address: Address, access: Access, permit: Permit) -> None:
    async with aclosing(Servers(address, access, False, [address])) as server:
        await Target(server, permit).everywhere((0, [b"FUNCTION", b"LOAD", code]))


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
