"""The services of an engine's modules: their change feed, background jobs and snapshot data.

A node runs ``step`` between requests. An engine without a node has no idle time, so there all background work is done
before a command uses a service.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Any, Final

from ...persist.rdb.events import ModuleAux
from ...persist.rdb.faults import Short
from ...persist.rdb.module_codec import Reader, encode_aux, load_fields, not_loaded
from ...values.corruption import Malformed
from ..batch_time import BatchTime
from ..faults import FAULTS, log_fault
from ..keys.databases import Databases
from ..observers.interests import Interest, Interests
from ..readiness import Readiness
from ..world import World
from .keyspace import Keyspace
from .service import Service

#: Changed keys delivered between two time checks.
_BATCH: Final = 32
#: A longer feed is drained to this length regardless of the time limit, which slows writers down.
FEED_MAX: Final = 2_000
TICK_MS: Final = 1000
_DONE: Final = object()


class Services:
    """The running services of one engine. An error in one of them is logged and affects no other."""

    __slots__ = (
        "_interests",
        "_new_keyspace",
        "_next_tick",
        "_owners",
        "_readiness",
        "_running",
        "_staged",
        "_time",
        "_world",
        "feed",
        "scheduler",
    )

    def __init__(
        self,
        world: World,
        readiness: Readiness,
        time: BatchTime,
        databases: Databases,
        interests: Interests,
        keyspace: partial[Keyspace],
    ) -> None:
        self._world = world
        self._readiness = readiness
        self._time = time
        self._interests = interests
        self._new_keyspace = partial(keyspace, self.configure_feed, self.wake)
        self._running: dict[type, Service] = {}
        self._owners: dict[type, str] = {}  #: the module whose command first asked for a service
        self._staged: dict[type, Service] | None = None  #: read from a snapshot that is still being loaded
        self._next_tick = 0
        self.feed = databases.feed
        self.feed.wake = self.wake
        self.scheduler: Callable[[], None] | None = None  #: set by the node: makes it call ``step`` soon

    def __len__(self) -> int:
        return len(self._running)

    def get(self, kind: type, module: str = "") -> Any:
        """The service of this class, which has seen all changes so far."""
        service = self._running.get(kind)
        if service is None:
            self._deliver(len(self.feed))
            service = self._running[kind] = kind(self._new_keyspace())
            self._owners[kind] = module
            self.configure_feed()
            self.wake()
        if self.scheduler is None:
            self.step(lambda: False)
        elif self.feed:
            self._deliver(len(self.feed))
        return service

    def drop(self, module: str) -> None:
        """End the services of a module that was unloaded."""
        self._running = {kind: kept for kind, kept in self._running.items() if self._owners.get(kind) != module}
        self.configure_feed()

    def _each[T](self, call: Callable[[Service], T]) -> list[T]:
        results = []
        for service in list(self._running.values()):
            try:
                results.append(call(service))
            except FAULTS as error:
                log_fault(self._world.log, f"The service {type(service).__name__}", error)
        return results

    # ---- changes

    def configure_feed(self) -> None:
        """Follow what the services ask for; nothing while data are being loaded, since ``loaded`` comes after that."""
        asked = [] if self._readiness.loading else [service.keyspace for service in self._running.values()]
        self.feed.types = frozenset(kind for keyspace in asked for kind in keyspace.types)
        before = self.feed.prefixes
        self.feed.follow(keyspace.followed for keyspace in asked)
        if self.feed.prefixes != before:
            self._interests.declare(Interest.SERVICES, bool(self.feed.prefixes))
            self._readiness.update_fast_path()

    def _deliver(self, count: int) -> None:
        if taken := self.feed.take(count):
            self._each(lambda service: _report(service, taken))

    def emptied(self, db: int) -> None:
        """A database is about to be flushed."""
        self._each(lambda service: service.emptied(db))

    def swapped(self, a: int, b: int) -> None:
        """Two databases were swapped."""
        for db, keys in self.feed.take(len(self.feed)).items():
            for key in keys:
                self.feed.add({a: b, b: a}.get(db, db), key)
        self._each(lambda service: service.swapped(a, b))

    # ---- background work

    def wake(self) -> None:
        """There is work for ``step``."""
        if self.scheduler is not None:
            self.scheduler()

    def step(self, spent: Callable[[], bool]) -> bool:
        """Deliver changes and run jobs until ``spent()``. Returns whether work is left."""
        if self._readiness.loading:
            return False
        while True:
            self._deliver(max(_BATCH, len(self.feed) - FEED_MAX))
            self._each(_advance_job)
            if not self.feed and not any(service.keyspace.jobs for service in self._running.values()):
                break
            if spent():
                return True
        return False

    @property
    def deferred(self) -> int:
        """The changed keys that the services have yet to work on."""
        return len(self.feed) + sum(service.keyspace.deferred for service in self._running.values())

    def tick(self) -> None:
        """Call ``Service.tick`` if a second has passed since the last time."""
        now = self._time.now
        if self._running and not self._readiness.loading and not 0 < self._next_tick - now <= TICK_MS:
            self._next_tick = now + TICK_MS
            self._each(lambda service: service.tick())

    # ---- persistence

    def records(self) -> Iterator[bytes]:
        """The AUX records for a snapshot. Raises SaveError."""
        return (encode_aux(kept) for kept in self._running.values() if kept.type_name and not kept.is_empty())

    def requests(self) -> Iterator[list[bytes]]:
        """The same state as requests."""
        return (words for service in self._running.values() for words in service.rewrite())

    def read(self, records: Iterable[ModuleAux], known: Mapping[str, type[Service]]) -> dict[type, Service]:
        """New services from the AUX records of a snapshot, for ``stage``. Raises Malformed."""
        found: dict[type, Service] = {}
        for record in records:
            kind = known.get(record.name)
            if record.blank and (kind is None or len(record.fields) == 1):
                continue  # Redis Stack writes these even for modules that were never used
            if kind is None:
                raise Malformed(not_loaded(record.name))
            if kind not in found:
                try:
                    found[kind] = kind(self._new_keyspace())
                except FAULTS as error:
                    raise Malformed(f"{kind.__name__}() raised {error!r}") from None
            try:
                load_fields(found[kind].load, Reader(record.fields), record.version)
            except Short:
                raise Malformed(f"the data of the module type '{record.name}' end too early") from None
        return found

    def stage(self, services: dict[type, Service]) -> None:
        """Let these replace the persistent services when the keys of their snapshot are in place."""
        self._staged = services

    def loaded(self) -> None:
        """All keys were replaced."""
        if self._staged is not None:
            self._running = {kind: kept for kind, kept in self._running.items() if not kept.type_name} | self._staged
            self._staged = None
        self.configure_feed()
        if not self._readiness.loading:
            self.feed.clear()
            self._each(lambda service: service.loaded())
            self.wake()

    # ---- observation

    def memory(self) -> dict[str, int]:
        """The bytes that each service holds, by the name of its class."""
        return dict(self._each(lambda service: (type(service).__name__.lower(), int(service.memory()))))

    def info(self) -> list[tuple[str, object]]:
        """The INFO fields of all services."""
        return [field for fields in self._each(lambda service: service.info().items()) for field in fields]


def _report(service: Service, changed: dict[int, list[bytes]]) -> None:
    """Pass a service the changed keys that it follows."""
    keyspace = service.keyspace
    covers, types = keyspace.followed.covers, keyspace.types
    for db, keys in changed.items():
        followed = [key for key in keys if covers(key) or (types and type(keyspace.get(db, key)) in types)]
        if followed:
            service.changed(db, followed)


def _advance_job(service: Service) -> None:
    """Run the service's next job up to its next yield. A job that raises is dropped."""
    jobs = service.keyspace.jobs
    if jobs:
        job = jobs.popleft()
        if next(job, _DONE) is not _DONE:
            jobs.append(job)
