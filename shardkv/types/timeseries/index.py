"""The index from labels to keys.

It is notified of stored series but not of deleted ones, so that it adds no cost to other commands.
Queries therefore check each key that it names, and a sweep removes the entries of keys that are gone.
"""

from collections.abc import Iterable, Iterator, Set
from typing import Final

from ...module import Keyspace, Service
from .filters import Filter
from .series import Labels, Series

# Estimated bytes: of an indexed key, of its place under one label, and of the set for a distinct label.
_KEY_BYTES: Final = 50
_POSTING_BYTES: Final = 50
_SET_BYTES: Final = 220
#: Entries that a step of the sweep checks, and the steps it takes each second unless it finds many stale entries.
_SWEEP_KEYS: Final = 250
_SWEEP_STEPS: Final = 4


class _Postings:
    """The index of one database."""

    __slots__ = ("keys", "labels", "size", "unchecked")

    def __init__(self) -> None:
        self.labels: dict[bytes, Labels] = {}
        #: In the order of their arrival, which usually has long runs and so sorts faster than that of a set.
        self.keys: dict[tuple[bytes, bytes], dict[bytes, None]] = {}
        self.unchecked: list[bytes] = []  #: what is left of the current sweep
        self.size = 0

    def update(self, key: bytes, labels: Labels) -> None:
        old = self.labels.get(key, ())
        if old is labels:
            return
        self.size += _POSTING_BYTES * (len(labels) - len(old))
        for label in set(old):
            del self.keys[label][key]
            if not self.keys[label]:
                del self.keys[label]
        for label in labels:
            self.keys.setdefault(label, {})[key] = None
        if labels:
            self.labels[key] = labels
        else:
            self.labels.pop(key, None)

    def take_apart(self) -> Iterator[None]:
        for table in (self.keys, self.labels):
            while table:
                for _ in range(min(len(table), 1000)):
                    table.popitem()
                yield


class LabelIndex(Service):
    """The labels of all series of an engine."""

    def __init__(self, keyspace: Keyspace) -> None:
        super().__init__(keyspace)
        self._databases: dict[int, _Postings] = {}
        self._scan: Iterator[bool] | None = None  #: indexes the keys that were there before the index
        self.version = 0  #: changes whenever a key may have got other labels
        keyspace.follow_type(Series)
        self.loaded()

    def changed(self, db: int, keys: Iterable[bytes]) -> None:
        postings = self._databases.get(db) or self._databases.setdefault(db, _Postings())
        self.version += 1
        for key in keys:
            value = self.keyspace.get(db, key)
            postings.update(key, value.labels if type(value) is Series else ())

    def emptied(self, db: int) -> None:
        self.version += 1
        if postings := self._databases.pop(db, None):
            self.keyspace.run_in_background(postings.take_apart())

    def swapped(self, a: int, b: int) -> None:
        self.version += 1
        self._databases = {{a: b, b: a}.get(db, db): postings for db, postings in self._databases.items()}
        if self._scan is not None:
            self._scan = self._scan_all()

    def loaded(self) -> None:
        self.version += 1
        for db in list(self._databases):
            self.emptied(db)
        self._scan = self._scan_all()
        self.keyspace.run_in_background(self.complete())

    def tick(self) -> None:
        if not self.keyspace.jobs:
            for db, postings in self._databases.items():
                if postings.labels:
                    self.keyspace.run_in_background(self._sweep(db, postings))

    def memory(self) -> int:
        return sum(
            postings.size + _KEY_BYTES * len(postings.labels) + _SET_BYTES * len(postings.keys)
            for postings in self._databases.values()
        )

    def complete(self) -> Iterator[None]:
        """Steps after which all existing series are indexed."""
        while self._scan is not None and next(self._scan, False):
            yield
        self._scan = None

    def candidates(self, db: int, wanted: Filter | None) -> list[bytes]:
        """Keys that include all which match: those with every required label."""
        postings = self._databases.get(db) or _Postings()
        if wanted is None:
            return list(postings.labels)
        known = postings.keys
        groups = [[known[label].keys() for label in choices if label in known] for choices in wanted.required]
        smallest, *others = sorted(groups, key=lambda group: sum(map(len, group)))
        found: Set[bytes] = smallest[0] if len(smallest) == 1 else set().union(*smallest)
        for group in others:
            found = set().union(*(keys & found for keys in group))
        return sorted(found)

    def _scan_all(self) -> Iterator[bool]:
        for db in self.keyspace.databases():
            for keys in self.keyspace.scan(db):
                self.changed(db, keys)
                yield True

    def _sweep(self, db: int, postings: _Postings) -> Iterator[None]:
        unchecked = postings.unchecked = postings.unchecked or list(postings.labels)
        steps = _SWEEP_STEPS
        while steps and unchecked:
            before = len(postings.labels)
            self.changed(db, unchecked[-_SWEEP_KEYS:])
            del unchecked[-_SWEEP_KEYS:]
            if before - len(postings.labels) < _SWEEP_KEYS // 10:
                steps -= 1
            yield
