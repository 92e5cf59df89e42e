"""What modules keep beside the keys, such as search indexes, as requests for ``restore`` and ``import``."""

from collections.abc import Iterable, Sequence
from random import Random
from typing import Final

from msgpack import unpackb

from shardkv.config import Config
from shardkv.engine.embedded import Embedded
from shardkv.errors import ReplyError
from shardkv.persist.rdb.events import ModuleAux
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.reader import RdbReader
from shardkv.values.corruption import Malformed

from .client import Client
from .exits import Failure
from .server_texts import Error, says

#: The commands of a replication stream that change search definitions. They go to every primary.
DEFINITION_COMMANDS: Final = frozenset(
    b"FT._CREATEIFNX FT._ALTERIFNX FT._DROPINDEXIFX FT._DROPIFX FT._ALIASADDIFNX FT._ALIASDELIFX "
    b"FT.ALIASUPDATE FT.SYNUPDATE FT.DICTADD FT.DICTDEL".split()
)


def requests_for(records: Sequence[ModuleAux], *, replace: bool) -> list[list[bytes]]:
    """The requests that give a primary the data of the built-in modules; they may be repeated. Raises Failure.

    An index that exists there is kept, unless ``replace`` is set.
    """
    if not records:
        return []
    engine = Embedded(now=0, rng=Random(0)).engine
    known = engine.modules.tables.services
    try:
        services = engine.keys.services.read([record for record in records if record.name in known], known)
    except Malformed as error:
        raise Failure(f"the snapshot's module data cannot be read: {error}") from None
    return _repeatable((words for service in services.values() for words in service.rewrite()), replace)


async def requests_of_server(client: Client, *, replace: bool) -> list[list[bytes]]:
    """The same for the search definitions of a server. The connection is of no use afterwards. Raises Failure.

    Redis has to send a snapshot, because FT.INFO omits parts of a definition.
    """
    if isinstance(packed := await client.call("_FT.DEFINITIONS"), bytes):
        return _repeatable(unpackb(packed), replace)
    names = await client.call("FT._LIST")
    if isinstance(names, ReplyError) and not says(names, Error.UNKNOWN_COMMAND):
        raise Failure(f"{client.address} answered FT._LIST with: {names.text}")
    if not names or isinstance(names, ReplyError):
        return []
    reader = RdbReader(Config())
    records: list[ModuleAux] = []
    try:
        await client.snapshot(lambda data: records.extend(e for e in reader.feed(data) if isinstance(e, ModuleAux)))
        records.extend(event for event in reader.finish() if isinstance(event, ModuleAux))
    except RdbFault as fault:
        raise Failure(f"the snapshot of {client.address} cannot be read: {fault}") from None
    return requests_for(records, replace=replace)


def _repeatable(definitions: Iterable[list[bytes]], replace: bool) -> list[list[bytes]]:
    requests = []
    for words in definitions:
        if words[0] == b"FT.CREATE":
            requests += [[b"FT._DROPINDEXIFX", words[1], b"_FORCEKEEPDOCS"]] * replace
            words = [b"FT._CREATEIFNX", *words[1:]]
        requests.append(words)
    return requests
