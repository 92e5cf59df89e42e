"""Compares the function libraries of the source with those of the target."""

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
from .libraries_and_indexes import LIST_LIBRARIES, define, libraries_in
from .permit import Permit, Verdict
from .reading import text_value
from .servers import Servers
from .target import Target

#: How often the libraries are compared at most. The source may change one meanwhile.
ATTEMPTS: Final = 4
#: How long such a change gets to arrive through the stream.
_ARRIVAL_SECONDS: Final = 0.3


async def match_functions(
    sources: Sequence[Address], outside: Access, targets: Sequence[Address], access: Access, permit: Permit
) -> list[str]:
    """Make sure that each primary of the target has the source's libraries, and none that was imported and that the
    source has deleted. Returns warnings. Raises Failure, also if somebody else has changed one."""
    for attempt in range(ATTEMPTS):
        try:
            versions = {library for source in sources for library in await _libraries(source, outside)}
        except Refused as refusal:
            if refusal.reply.code != "NOPERM" and not says(refusal.reply, Error.UNKNOWN_COMMAND):
                raise
            return [f"the function libraries were not compared, because {refusal.message}"]
        wanted = dict(versions)  # if the source's shards differ, the version of any of them will do
        async with permit.keyless_lock:
            found = [await _libraries(target, access) for target in targets]
            permit.imported.note({(LIBRARIES, name): text_value(code) for name, code in found[0] & versions})
        lacking = {name for libraries in found for name in wanted.keys() - dict(libraries & versions)}
        others = {(name, code) for libraries in found for name, code in libraries if name not in wanted}
        deleted = {
            name
            for name, code in others
            if permit.verdict((LIBRARIES, name), None, text_value(code)) is not Verdict.LEAVE
        }
        if not (lacking or deleted):
            return [
                f"the target keeps the function library '{readable(name)}', which the source lacks"
                for name in dict(others)
            ]
        if not attempt:
            await trio.sleep(_ARRIVAL_SECONDS)
            continue
        async with aclosing(Servers(targets[0], access, False, list(targets))) as servers:
            for name in deleted:
                await define(Target(servers, permit), (0, [b"FUNCTION", b"DELETE", name]))
            for name in lacking:
                await define(Target(servers, permit), (0, [b"FUNCTION", b"LOAD", wanted[name]]))
    raise Failure("the function libraries of the target keep differing from those of the source")


async def _libraries(address: Address, access: Access) -> set[tuple[bytes, bytes]]:
    async with connect(address, access) as client:
        return libraries_in(await client.ask(*LIST_LIBRARIES[1]), address)
