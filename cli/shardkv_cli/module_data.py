"""What modules keep beside the keys, such as search indexes, as requests for ``restore`` and ``import``."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Final

from shardkv.engine.embedded import Embedded
from shardkv.persist.rdb.events import ModuleAux
from shardkv.values.corruption import Malformed

from .exits import Failure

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
        services = engine.services.read([record for record in records if record.name in known], known)
    except Malformed as error:
        raise Failure(f"the snapshot's module data cannot be read: {error}") from None
    requests = []
    for words in (words for service in services.values() for words in service.rewrite()):
        if words[0] == b"FT.CREATE":
            requests += [[b"FT._DROPINDEXIFX", words[1], b"_FORCEKEEPDOCS"]] * replace
            words = [b"FT._CREATEIFNX", *words[1:]]
        requests.append(words)
    return requests
