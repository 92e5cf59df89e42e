"""The import's target, with retries across failovers and slot moves."""

import re
from collections.abc import Callable, Mapping, Sequence
from itertools import compress
from typing import Final

import trio

from shardkv.keyspace.slots import key_slot
from shardkv.resp.parser import RequestParser

from ..address import Address
from ..client import Reply
from ..exits import Failure
from ..server_texts import Error, says
from ..slots import SLOTS
from ..survey.view import parse_info, parse_nodes
from .bulk import read_names
from .changes import Name, Step
from .feed import PATIENCE, PAUSE
from .gate import OWN_DATA, Gate
from .patience import Patience
from .permit import Permit
from .reading import Value, repacked, steps_for, values_in
from .sending import writing
from .servers import Answer, RequestBatch, Servers, error_in, ids_of, is_sound, is_temporary, text_of

#: How often a server was flushed, in INFO commandstats. The import itself never flushes its target.
_FLUSHES: Final = re.compile(r"^cmdstat_(?:flushall|flushdb|sflush):calls=[1-9]\d*", re.MULTILINE)


def _about_key(step: Step) -> str:
    """The key and the RDB type of a RESTORE, for an error message."""
    database, words = step
    if words[0] != b"RESTORE":
        return ""
    return f" (key {words[1][:100].decode('utf-8', 'backslashreplace')!r}, database {database}, RDB type {words[3][0]})"


def _values(names: Sequence[Name], answers: Sequence[Answer]) -> dict[Name, Value | None]:
    """The values with which the answers end, without those of the answers that have an error."""
    return {
        name: values_in(answer[-2:], [name])[name]
        for name, answer in zip(names, answers, strict=True)
        if is_sound(answer)
    }


class Target:
    """``distrusted``: a node has failed, and may have lost acknowledged writes."""

    def __init__(self, servers: Servers, permit: Permit) -> None:
        self.servers = servers
        self.permit = permit
        self.gate = Gate(servers, self.permit)
        self.distrusted = False
        self.ids: set[str] = set()  #: as of the last ``trust`` or ``confirm``; see ``ids_of``
        self.runs: set[str] = set()  #: the run ids among them
        self._lost_connections = 0  #: as of the last ``trust``
        self._writing = Patience(PATIENCE)
        self._reading = Patience(PATIENCE)
        self._scanning = Patience(PATIENCE)  #: renewed only once a scan is complete
        self._state: list[object] = []
        self._evicted: dict[str, int] = {}  #: by the run id of a primary

    @property
    def was_disconnected(self) -> bool:
        """Whether another server may have begun to answer since ``trust``."""
        return self.servers.lost_connections != self._lost_connections

    async def refresh_topology(self) -> None:
        """Refresh the topology after a node failed or slots moved."""
        self.distrusted = True
        await self.servers.refresh_topology()

    async def restore(self, database: int, keys: list[bytes], requests: list[bytes]) -> list[Name]:
        """Send a snapshot's keys until that succeeds, and return those that the gate has refused. Raises Failure on a
        permanent error."""
        refused: list[Name] = []
        while failed := await self.gate.restore(database, keys, requests):
            refused += [(database, key) for key, answer in failed.items() if answer is OWN_DATA]
            again = [failed.get(key, OWN_DATA) is not OWN_DATA for key in keys]
            if not any(again):
                break
            keys, requests = list(compress(keys, again)), list(compress(requests, again))
            (words,) = RequestParser().feed(requests[0])
            await self._tolerate(failed[keys[0]], (database, words), self._writing)
        self._writing.renew()
        return refused

    async def back_off(self, batches: Sequence[RequestBatch], answers: Sequence[Answer]) -> None:
        """Wait briefly after an error. Raises Failure if it is permanent or has lasted too long."""
        for batch, answer in zip(batches, answers, strict=True):
            if error_in(answer):
                await self._tolerate(answer, batch.steps[0], self._writing)
                return
        if batches:
            self._writing.renew()

    async def _tolerate(self, answer: Answer, step: Step, patience: Patience) -> None:
        if not (is_temporary(answer) and patience.bears_failure()):
            raise Failure(f"the target answered {step[1][0].decode()} with: {error_in(answer)}{_about_key(step)}")
        self.distrusted = True
        await trio.sleep(PAUSE)
        await self.servers.refresh_topology()

    async def everywhere(self, step: Step, *, must_know: bool = False) -> list[Reply]:
        """Send a request that can be repeated to every primary until that succeeds, and return the replies. Unless they
        ``must_know`` the command, a primary may lack it. Raises Failure."""
        patience, harmless = Patience(PATIENCE), Error.ALREADY_APPLIED if must_know else Error.UNKNOWN_COMMAND
        while True:
            answers = await self.servers.everywhere([step])
            wrong = next((each for each in answers if error_in(each) and not says(error_in(each), harmless)), None)
            if wrong is None:
                return [answer[0] for answer in answers if isinstance(answer, list)]
            await self._tolerate(wrong, step, patience)

    async def read(self, names: Sequence[Name]) -> dict[Name, Value | None]:
        """The values of keys, without those that cannot be read just now. Raises Failure."""
        values: dict[Name, Value | None] = {}
        errors: list[Answer] = []
        found = await read_names(self.servers, names)
        for at, name in enumerate(names):
            if (there := found.value(at)) is None and error_in(answer := found.answer(at)):
                errors.append(answer)
            else:
                values[name] = there
        if errors:
            await self._tolerate(errors[0], (0, [b"DUMP"]), self._reading)
        elif names:
            self._reading.renew()
        return values

    async def write(self, values: Mapping[Name, Value | None]) -> dict[Name, Value | None]:
        """Set or delete keys whose verdict allows that, and ``read`` them back. Raises Failure."""
        self.permit.imported.claim(values)
        batches = [
            RequestBatch(key_slot(name[1]), [writing(name, value), *steps_for([name])], names=[name])
            for name, value in values.items()
        ]
        answers = await self.gate.send(batches)
        older = []  # the values that the target needs in an older format
        for at, (name, value) in enumerate(values.items()):
            if value is not None and says(error_in(answers[at]), Error.NEWER_PAYLOAD):
                payload = repacked(value.payload, self.servers.packing)
                batches[at].steps[0] = writing(name, value._replace(payload=payload))
                older.append(at)
        again = await self.gate.send([batches[at] for at in older]) if older else []
        for at, answer in zip(older, again, strict=True):
            answers[at] = answer
        await self.back_off(batches, answers)
        return _values(list(values), answers)

    # ---- whether compared keys are still there

    async def trust(self) -> None:
        """Note the state of the primaries, before all keys are compared. Raises Failure."""
        self._state = await self._read_state()
        self.distrusted, self._lost_connections = False, self.servers.lost_connections

    async def confirm(self) -> bool:
        """Whether no primary has restarted, failed over, been flushed or changed its slots since ``trust``. Raises
        Failure."""
        if await self._read_state() != self._state:
            self.distrusted = True
        if not self.distrusted:
            for patience in (self._writing, self._reading, self._scanning):
                patience.renew()
        return not self.distrusted

    async def _read_state(self) -> list[object]:
        steps: list[Step] = [(0, [b"INFO", b"server", b"replication", b"stats", b"commandstats"])]
        steps += [(0, [b"CLUSTER", b"NODES"])] * self.servers.clustered
        patience = Patience(PATIENCE)
        while True:
            answers = await self.servers.everywhere(steps)
            wrong = next(filter(error_in, answers), None)
            if wrong is None and (state := self._state_in(answers)):
                return state
            await self._tolerate(wrong or Failure("not all of its keys have a primary"), steps[0], patience)

    def _state_in(self, answers: Sequence[Answer]) -> list[object] | None:
        """None if the slot map is outdated. Raises Failure if a primary has evicted keys."""
        state: list[object] = []
        owners: dict[int, Address] = {}
        self.ids, self.runs = set(), set()
        for place, answer in zip(self.servers.places, answers, strict=True):
            assert isinstance(answer, list)
            info, *nodes = map(text_of, answer)
            facts = parse_info(info)
            run, evicted = facts.get("run_id", ""), int(facts.get("evicted_keys", "0"))
            if evicted > self._evicted.get(run, evicted):
                raise Failure(f"{place} has evicted keys, so it lacks some of the source's: raise its maxmemory")
            self._evicted[run] = evicted
            self.ids |= ids_of(info, *nodes)
            self.runs.add(run)
            if facts.get("role") != "master":
                return None
            state += [run, facts.get("master_replid2"), _FLUSHES.findall(info)]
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

    async def scan(self, place: Address, cursor: bytes, database: int) -> tuple[bytes, list[bytes]]:
        """The next cursor and a page of a primary's keys. An error ends the scan, and the target is distrusted."""
        try:
            return await self.servers.scan(place, cursor, database)
        except Failure as failure:
            await self._tolerate_in_scan(failure)
            return b"0", []

    async def _tolerate_in_scan(self, failure: Failure) -> None:
        await self._tolerate(failure, (0, [b"SCAN"]), self._scanning)

    async def has_any(self, is_wanted: Callable[[Name], bool]) -> bool:
        """Whether it has such a key. The answer counts only if the target is not distrusted afterwards."""
        for place in self.servers.places:
            for database in await self.databases(place):
                cursor = b""
                while cursor != b"0":
                    cursor, keys = await self.scan(place, cursor or b"0", database)
                    if any(is_wanted((database, key)) for key in keys):
                        return True
        return False
