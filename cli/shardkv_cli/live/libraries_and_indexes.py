"""Changes the function libraries and search indexes of the target, which every primary has, as ``permit`` allows."""

from collections.abc import Sequence
from typing import Final

from ..client import Reply
from ..exits import Failure
from .changes import INDEXES, LIBRARIES, Name, Step
from .keyless_requests import batches_of, deleting, flushes_functions
from .permit import Verdict, described, refusal
from .reading import Value, text_value
from .servers import RequestBatch
from .target import Target

LIST_LIBRARIES: Final[Step] = (0, [b"FUNCTION", b"LIST", b"WITHCODE"])
#: The value in the record of a search index whose definition is not known.
AN_INDEX: Final = text_value(b"index")


def libraries_in(reply: Reply, server: object) -> set[tuple[bytes, bytes]]:
    """The name and the code of each library in a reply to LIST_LIBRARIES. Raises Failure."""
    found = set()
    for library in reply if isinstance(reply, list) else ():
        match library:
            case [b"library_name", bytes(name), *_, b"library_code", bytes(code)]:
                found.add((name, code))
            case _:
                raise Failure(f"{server} answered FUNCTION LIST in an unknown form")
    return found


async def libraries_of(target: Target, pattern: bytes = b"*") -> dict[Name, set[Value]]:
    """The libraries that any primary has, each with its versions. Raises Failure."""
    found: dict[Name, set[Value]] = {}
    for reply in await target.everywhere((0, [*LIST_LIBRARIES[1], b"LIBRARYNAME", pattern])):
        for name, code in libraries_in(reply, target.servers.address):
            found.setdefault((LIBRARIES, name), set()).add(text_value(code))
    return found


async def indexes_of(target: Target) -> set[Name]:
    """The search indexes that any primary has. Raises Failure."""
    lists = [reply for reply in await target.everywhere((0, [b"FT._LIST"])) if isinstance(reply, list)]
    return {(INDEXES, name) for names in lists for name in names if isinstance(name, bytes)}


async def define(target: Target, step: Step) -> None:
    """Apply a change of functions or of search indexes. Raises Failure and UnsupportedChange."""
    async with target.permit.keyless_lock:
        await _define(target, step)


async def _define(target: Target, step: Step) -> None:
    batches = batches_of(step)
    if flushes_functions(step[1]):
        batches[:0] = deleting(name for _, name in await libraries_of(target))
    for batch in batches:
        if not batch.names:
            await target.everywhere(batch.steps[0], must_know=True)
        elif batch.names[0][0] == LIBRARIES:
            await _change_library(target, batch)
        else:
            await _change_index(target, batch)


async def define_indexes(target: Target, requests: Sequence[list[bytes]]) -> None:
    """Apply a snapshot's search definitions. The source may have redefined an imported index since the last copy, and
    then that index is created anew. Raises Failure and UnsupportedChange."""
    permit = target.permit
    created = {(INDEXES, words[1]): _definition(words) for words in requests if _creates_index(words)}
    async with permit.keyless_lock:  # No other shard may drop an index before it has its aliases and synonyms.
        for name in filter(permit.has_created, await indexes_of(target)):
            if name not in created:
                permit.warnings.add(f"the target keeps {described(name)}, which the source lacks")
            elif not permit.imported.fits(name, created[name], 0):
                await _define(target, (0, [b"FT._DROPINDEXIFX", name[1]]))
        for words in requests:
            await _define(target, (0, words))


def _creates_index(words: list[bytes]) -> bool:
    return words[0].upper() == b"FT._CREATEIFNX"


def _definition(words: list[bytes]) -> Value:
    return text_value(b"\0".join(words[2:]))


async def _change_library(target: Target, batch: RequestBatch) -> None:
    (name,), (step,), permit = batch.names, batch.steps, target.permit
    value = None if step[1][1] == b"DELETE" else text_value(step[1][-1])
    versions = (await libraries_of(target, name[1])).get(name, [None])
    verdicts = {permit.verdict(name, value, there) for there in versions}
    if Verdict.STOP in verdicts:
        raise refusal([name])
    if Verdict.WRITE in verdicts:
        await _write(target, name, step)
        permit.imported.note({name: value})
    elif versions == [None]:
        permit.imported.note({name: None})
    else:
        permit.imported.leave([name])


async def _change_index(target: Target, batch: RequestBatch) -> None:
    """Create or drop an index. One that the target has already stays as it is, and remains somebody else's."""
    (name,), (step,), permit = batch.names, batch.steps, target.permit
    value = _definition(step[1]) if _creates_index(step[1]) else None
    if name not in await indexes_of(target) or permit.has_created(name):
        await _write(target, name, step)
        permit.imported.note({name: value})
    else:
        permit.warnings.add(f"the target keeps {described(name)}, which the import has not created")


async def _write(target: Target, name: Name, step: Step) -> None:
    target.permit.imported.claim([name])
    await target.everywhere(step, must_know=True)
