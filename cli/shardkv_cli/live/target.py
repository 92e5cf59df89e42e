"""The import's target, with retries across failovers and slot moves."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import trio

from shardkv.keyspace.slots import key_slot

from ..address import Address
from ..cluster.view import SLOTS, parse_info, parse_nodes
from ..exits import Failure
from ..server_texts import Error, says
from .changes import LIBRARIES, Name, Step
from .definitions import batches_of, deleting, flushes_functions
from .feed import PATIENCE, PAUSE
from .gate import OWN_DATA, Gate, Permit
from .reading import Value, repacked, steps_for, values_in
from .sending import writing
from .servers import Answer, RequestBatch, Servers, error_in, is_temporary, text_of


def _about_key(step: Step) -> str:
    """The key and the RDB type of a RESTORE, for an error message."""
    database, words = step
    if words[0] != b"RESTORE":
        return ""
    return f" (key {words[1][:100].decode('utf-8', 'backslashreplace')!r}, database {database}, RDB type {words[3][0]})"


class Target:
    """``distrusted``: a node has failed, and may have lost acknowledged writes."""

    def __init__(self, servers: Servers, permit: Permit | None = None) -> None:
        self.servers = servers
        self.permit = permit or Permit()
        self.gate = Gate(servers, self.permit)
        self.distrusted = False
        self._trouble_since: float | None = None
        self._unscanned_since: float | None = None  #: when the first scan failed since one was complete
        self._state: list[object] = []
        self._evicted: dict[str, int] = {}  #: by the run id of a primary

    async def refresh_topology(self) -> None:
        """Refresh the topology after a node failed or slots moved."""
        self.distrusted = True
        await self.servers.refresh_topology()

    async def send_with_retries(self, parcels: Sequence[RequestBatch], *, whole: bool = True) -> None:
        """Retry idempotent changes until they succeed. ``whole`` is as for ``Gate.send``. Raises Failure on a permanent
        error."""
        while parcels:
            answers = [[] if answer is OWN_DATA else answer for answer in await self.gate.send(parcels, whole=whole)]
            await self.back_off(parcels, answers)
            parcels = [parcel for parcel, answer in zip(parcels, answers, strict=True) if error_in(answer)]

    async def back_off(self, parcels: Sequence[RequestBatch], answers: Sequence[Answer]) -> None:
        """Wait briefly after an error. Raises Failure if it is permanent or has lasted too long."""
        for parcel, answer in zip(parcels, answers, strict=True):
            if error_in(answer):
                await self._tolerate(answer, parcel.steps[0])
                return
        if parcels:
            self._trouble_since = None

    async def _tolerate(self, answer: Answer, step: Step, since: float | None = None) -> None:
        now = trio.current_time()
        if since is None:
            since = self._trouble_since = self._trouble_since or now
        if not is_temporary(answer) or now - since > PATIENCE:
            raise Failure(f"the target answered {step[1][0].decode()} with: {error_in(answer)}{_about_key(step)}")
        self.distrusted = True
        await trio.sleep(PAUSE)
        await self.servers.refresh_topology()

    async def everywhere(self, step: Step) -> None:
        """Send a change of functions or of search indexes to every primary. Raises Failure and UnsupportedChange."""
        parcels = batches_of(step)
        if flushes_functions(step[1]):
            while not isinstance(listed := await self.gate.definitions(LIBRARIES), set):
                await self._tolerate(listed, step)
            parcels[:0] = deleting(name for name in listed if (LIBRARIES, name) in self.permit.imported)
        for parcel in parcels:
            words = parcel.steps[0][1]
            if words[:2] == [b"FUNCTION", b"DELETE"]:
                self.permit.deleted_libraries.add(words[2])
            # An index that the target has already stays as it is, and remains its own.
            await self.send_with_retries([parcel], whole=words[0].upper() != b"FT._CREATEIFNX")

    async def read(self, names: Sequence[Name]) -> dict[Name, Value | None]:
        """The values of keys, without those that cannot be read just now. Raises Failure."""
        parcels = [RequestBatch(key_slot(name[1]), steps_for([name])) for name in names]
        return await self._values(names, parcels, await self.servers.send(parcels))

    async def write(self, values: Mapping[Name, Value | None]) -> dict[Name, Value | None]:
        """Set or delete keys, and ``read`` them back. Raises Failure."""
        parcels = [
            RequestBatch(key_slot(name[1]), [writing(name, value), *steps_for([name])], names=[name])
            for name, value in values.items()
        ]
        answers = await self.gate.send(parcels, whole=True)
        older = []  # the values that the target needs in an older format
        for at, (name, value) in enumerate(values.items()):
            if value is not None and says(error_in(answers[at]), Error.NEWER_PAYLOAD):
                payload = repacked(value.payload, valkey=self.servers.valkey)
                parcels[at].steps[0] = writing(name, value._replace(payload=payload))
                older.append(at)
        again = await self.gate.send([parcels[at] for at in older]) if older else []
        for at, answer in zip(older, again, strict=True):
            answers[at] = answer
        return await self._values(list(values), parcels, answers)

    async def _values(
        self, names: Sequence[Name], parcels: Sequence[RequestBatch], answers: Sequence[Answer]
    ) -> dict[Name, Value | None]:
        await self.back_off(parcels, answers)
        return {
            name: values_in(answer[-2:], [name])[name]
            for name, answer in zip(names, answers, strict=True)
            if isinstance(answer, list) and not error_in(answer)
        }

    # ---- whether compared keys are still there

    async def trust(self) -> None:
        """Note the state of the primaries, before all keys are compared. Raises Failure."""
        self._state = await self._read_state()
        self.distrusted = False

    async def confirm(self) -> bool:
        """Whether no primary has restarted, failed over or changed its slots since ``trust``. Raises Failure."""
        if await self._read_state() != self._state:
            self.distrusted = True
        if not self.distrusted:
            self._trouble_since = self._unscanned_since = None
        return not self.distrusted

    async def _read_state(self) -> list[object]:
        steps: list[Step] = [(0, [b"INFO", b"server", b"replication", b"stats"])]
        steps += [(0, [b"CLUSTER", b"NODES"])] * self.servers.clustered
        since = trio.current_time()
        while True:
            answers = await self.servers.everywhere(steps)
            wrong = next(filter(error_in, answers), None)
            if wrong is None and (state := self._state_in(answers)):
                return state
            await self._tolerate(wrong or Failure("not all of its keys have a primary"), steps[0], since)

    def _state_in(self, answers: Sequence[Answer]) -> list[object] | None:
        """None if the slot map is outdated. Raises Failure if a primary has evicted keys."""
        state: list[object] = []
        owners: dict[int, Address] = {}
        for place, answer in zip(self.servers.places, answers, strict=True):
            assert isinstance(answer, list)
            info, *nodes = map(text_of, answer)
            facts = parse_info(info)
            run, evicted = facts.get("run_id", ""), int(facts.get("evicted_keys", "0"))
            if evicted > self._evicted.get(run, evicted):
                raise Failure(f"{place} has evicted keys, so it lacks some of the source's: raise its maxmemory")
            self._evicted[run] = evicted
            if facts.get("role") != "master":
                return None
            state += [run, facts.get("master_replid2")]
            for own in (line for text in nodes for line in parse_nodes(text) if line.myself):
                state += [own.epoch, own.slots, own.migrating, own.importing]
                owners.update((slot, place) for first, last in own.slots for slot in range(first, last + 1))
        is_covered = len(owners) == SLOTS and owners == self.servers.owners
        return state if is_covered or not self.servers.clustered else None

    # ---- scanning

    def places_of(self, scope: frozenset[int] | None) -> list[Address]:
        """The primaries that have any of these slots, or all."""
        if scope is None or not self.servers.clustered:
            return self.servers.places
        return sorted({place for slot, place in self.servers.owners.items() if slot in scope})

    async def databases(self, place: Address) -> list[int]:
        """The databases in which a primary has keys. After an error there are none, and the target is distrusted."""
        try:
            return await self.servers.databases_at(place)
        except Failure as failure:
            await self._tolerate_in_scan(failure)
            return []

    async def scan(self, place: Address, cursor: bytes, database: int) -> tuple[bytes, list[Name]]:
        """The next cursor and a page of a primary's keys. An error ends the scan, and the target is distrusted."""
        try:
            return await self.servers.scan(place, cursor, database)
        except Failure as failure:
            await self._tolerate_in_scan(failure)
            return b"0", []

    async def _tolerate_in_scan(self, failure: Failure) -> None:
        self._unscanned_since = self._unscanned_since or trio.current_time()
        await self._tolerate(failure, (0, [b"SCAN"]), self._unscanned_since)

    async def names(self, scope: frozenset[int] | None) -> set[Name]:
        """The keys that it has in these slots, or in all. All keys must be compared afterwards. Raises Failure."""
        found: set[Name] = set()
        while True:
            await self.trust()
            for place in self.places_of(scope):
                for database in await self.databases(place):
                    cursor = b""
                    while cursor != b"0":
                        cursor, names = await self.scan(place, cursor or b"0", database)
                        found.update(name for name in names if scope is None or key_slot(name[1]) in scope)
            if await self.confirm():
                self.distrusted = True
                return found
