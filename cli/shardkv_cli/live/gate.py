"""The one way from an import to the data of its target.

``Gate.send`` changes a key, function library or search index only if the import has written it, if the target lacks it,
or if the import was told to replace it. And it writes only to servers that the import knows.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot

from ..client import Reply
from ..cluster.view import parse_info, parse_nodes
from ..exits import Failure
from ..server_texts import Error, says
from .changes import INDEXES, LIBRARIES, Name, Step, shown
from .imported_keys import AllKeys, ImportedKeys
from .servers import Answer, RequestBatch, Servers, error_in, keys_by_database, text_of

#: The answer to a batch that was not sent, because it would have changed the target's own data.
OWN_DATA: Final[Answer] = [ReplyError("ERR the target has a key of its own with this name")]
REPLACE_ADVICE: Final = "If the target is not in use yet, run the import again with --replace"


@dataclass(slots=True)
class Permit:
    """What an import may change. All its shards share one."""

    imported: ImportedKeys = field(default_factory=AllKeys)
    overwrites: bool = False  #: it was told to replace the target's own data, where the source has the same name
    clears: bool = False  #: it was told to delete the keys that only the target has
    replace: bool = False  #: this run has --replace
    fills_empty: bool = True  #: a server that has restarted without keys may be filled again
    servers: set[str] = field(default_factory=set)  #: the ids by which it knows the target; see ``ids_of``
    #: The fingerprints of the keys that the last run changed and did not compare. Some types change at random.
    uncompared: frozenset[str] = frozenset()
    examining: set[object] = field(default_factory=set)  #: the shards that compare before any shard writes
    matches: int = 0  #: the keys that they have found equal
    deleted_libraries: set[bytes] = field(default_factory=set)  #: by the source's stream, in this run


def ids_of(info: str, nodes: str = "") -> set[str]:
    """What identifies a server, from its INFO and CLUSTER NODES. Some of it stays through a restart or a failover."""
    facts = parse_info(info)
    ids = {facts.get(name, "") for name in ("run_id", "master_replid", "master_replid2")}
    return {each for each in ids if each.strip("0")} | {line.id for line in parse_nodes(nodes)}


class Gate:
    """Sends the changes of one shard."""

    def __init__(self, servers: Servers, permit: Permit) -> None:
        self._servers = servers
        self._permit = permit
        self._known_at = -1  #: the count of lost connections at which the target was last recognized

    async def send(self, parcels: Sequence[RequestBatch], *, whole: bool = False) -> list[Answer]:
        """Send changes, and answer with OWN_DATA for those that are not allowed. Batches without a slot go to all
        primaries. ``whole``: they give their names what the source has under them, so a refusal raises Failure."""
        known = await self.recognizes()
        if not known or self._permit.examining:
            reason = "does not answer" if known is None else "has restarted, or is another server"
            return [Failure(f"{self._servers.address} {reason}")] * len(parcels)
        imported = self._permit.imported
        new = list({name: None for parcel in parcels for name in parcel.names if name not in imported})
        is_told = whole and (self._permit.overwrites or not imported.is_complete)
        refused = {} if is_told else await self._existing([name for name in new if not self._may_be_back(name)])
        if whole and (own := next((name for name, answer in refused.items() if answer is OWN_DATA), None)):
            raise Failure(f"the source has written {described(own)}, but the target has its own. {REPLACE_ADVICE}")
        answers = [next((refused[name] for name in each.names if name in refused), None) for each in parcels]
        allowed = [parcel for parcel, answer in zip(parcels, answers, strict=True) if answer is None]
        if new:
            imported.add(name for parcel in allowed for name in parcel.names)
        replies = iter(await self._deliver(allowed))
        return [next(replies) if answer is None else answer for answer in answers]

    def _may_be_back(self, name: Name) -> bool:
        """A primary that fails can lose a deletion."""
        return self._servers.lost_connections > 0 and self._permit.imported.has_written(name)

    async def _deliver(self, parcels: Sequence[RequestBatch]) -> list[Answer]:
        if all(parcel.slot is not None for parcel in parcels):
            return await self._servers.send(parcels)
        return [_worst(await self._servers.everywhere(parcel.steps)) for parcel in parcels]

    async def _existing(self, names: Sequence[Name]) -> dict[Name, Answer]:
        """OWN_DATA for each of these names that the target has, and the error for each of which it does not tell."""
        keys = [name for name in names if name[0] >= 0]
        questions = [RequestBatch(key_slot(key), [(database, [b"EXISTS", key])]) for database, key in keys]
        answers = dict(zip(keys, await self._servers.send(questions), strict=True))
        for kind, name in (name for name in names if name[0] < 0):
            listed = await self.definitions(kind)
            answers[kind, name] = [int(name in listed)] if isinstance(listed, set) else listed
        return {name: answer if error_in(answer) else OWN_DATA for name, answer in answers.items() if answer != [0]}

    async def definitions(self, kind: int) -> set[bytes] | Answer:
        """The names of the libraries or indexes that any primary has, or the error of one."""
        answers = await self._servers.everywhere([(0, [b"FUNCTION", b"LIST"] if kind == LIBRARIES else [b"FT._LIST"])])
        found: list[Reply] = []
        for answer in answers:
            if isinstance(answer, Failure) or (error_in(answer) and not says(answer[0], Error.UNKNOWN_COMMAND)):
                return answer
            found += answer[0] if isinstance(answer[0], list) else []
        names = (each[1] if isinstance(each, list) else each for each in found)
        return {name for name in names if isinstance(name, bytes)}

    async def recognizes(self, *, adopt: bool = False) -> bool | None:
        """Whether the import knows the target, or may fill it. None if it does not answer. It is asked again after
        each lost connection. ``adopt``: its keys have shown that it is the same."""
        servers, known = self._servers, None
        if self._known_at == servers.lost_connections:
            return True
        steps: list[Step] = [(0, [b"INFO"]), *[(0, [b"CLUSTER", b"NODES"])] * servers.clustered]
        for place in servers.places:
            answer = await servers.send_to(place, steps)
            if isinstance(answer, Failure) or error_in(answer):
                continue
            texts = list(map(text_of, answer))
            if parse_info(texts[0]).get("loading") == "1":
                continue
            is_empty = len(servers.places) == 1 and not keys_by_database(texts[0])
            ids = ids_of(*texts)
            if known := adopt or (is_empty and self._permit.fills_empty) or not ids.isdisjoint(self._permit.servers):
                self._permit.servers |= ids
                self._known_at = servers.lost_connections
                break
        return known


def described(name: Name) -> str:
    """A key, library or index for a message."""
    kind = {LIBRARIES: "function library", INDEXES: "search index"}.get(name[0], "key")
    return f"the {kind} {shown((max(name[0], 0), name[1]))}"


def _worst(answers: Sequence[Answer]) -> Answer:
    """The first error of several primaries, unless it only means that the change has arrived again."""
    return next((each for each in answers if error_in(each) and not says(error_in(each), Error.ALREADY_APPLIED)), [])
