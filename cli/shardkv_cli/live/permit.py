"""Decides what an import may change on its target. No I/O.

1. It never deletes what it has not written.
2. It stops before it would overwrite or delete what somebody else has written, unless it has ``--replace``.
3. Only what clients can see is a difference. A value that is equal on both sides counts as imported, unless a
   cutover has released its key.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from enum import Enum, auto
from heapq import nsmallest
from time import time
from typing import Final

import trio

from ..exits import Failure
from .changes import INDEXES, LIBRARIES, Name, shown
from .imported_keys import ImportedKeys, State
from .marks import equal_at
from .reading import Value

#: The milliseconds by which clocks may differ: a key that expires so soon may be gone on one side already.
SOON: Final = 5000
#: How many names a refusal shows.
EXAMPLES: Final = 5


class Verdict(Enum):
    """What becomes of a key, function library or search index of the target."""

    WRITE = auto()  #: it gets the source's value, or is deleted if the source has none
    LEAVE = auto()  #: it stays as it is
    STOP = auto()  #: writing it would undo somebody else's write


@dataclass(slots=True)
class Permit:
    """What an import knows about its target. All its shards share one."""

    imported: ImportedKeys
    replace: bool = False  #: this run has --replace
    caught_up: bool = False  #: the target has had everything once, so clients may be using it
    servers: set[str] = field(default_factory=set)  #: the ids by which it knows the target; see ``ids_of``
    sources: set[str] = field(default_factory=set)  #: the same for the source
    has_restarted: bool = False  #: the target has restarted or failed over, and may have lost deletions
    emptied: int = 0  #: how often this run has found that the target has lost all imported keys
    #: The keys that somebody else has written, and that count as imported because they were equal.
    adopted: set[Name] = field(default_factory=set)
    warnings: set[str] = field(default_factory=set)
    #: All shards write the same function libraries and search indexes, so they take turns.
    keyless_lock: trio.Lock = field(default_factory=trio.Lock)

    def verdict(self, name: Name, value: Value | None, there: Value | None) -> Verdict:
        """The rule, for a name under which the source has ``value`` and the target has ``there``."""
        if value is None and (there is None or not self._has_written(name, there)):
            return Verdict.LEAVE
        if self.replace or self.is_untouched(name, there):
            return Verdict.WRITE
        if equal_at(time() * 1000, value, there) and self.imported.state(name) is not State.RELEASED:
            return Verdict.WRITE
        return Verdict.LEAVE if equal_at(soon(), value, there) else Verdict.STOP

    def is_untouched(self, name: Name, there: Value | None) -> bool:
        """Whether the target has under this name what the import has left there, as far as the record tells."""
        state = self.imported.state(name)
        if state is State.CHANGING:
            return True
        if there is not None:
            return self._has_written(name, there) and self.imported.fits(name, there, soon())
        # Until the target has caught up, a missing key was evicted or lost, and not deleted by the application.
        return not (self.caught_up and self.should_exist(name)) or self.imported.fits(name, None, soon())

    def should_exist(self, name: Name) -> bool:
        """Whether an import has written this name, or may have."""
        return self.imported.state(name) not in (State.UNKNOWN, State.DELETED)

    def may_conflict(self, name: Name, there: Value | None) -> bool:
        """Whether the source's value under this name can stop a copy."""
        return there is not None or self.imported.state(name) is not State.UNKNOWN

    def may_conflict_among(self, database: int, keys: list[bytes], payloads: list[object]) -> list[int]:
        """The same for many keys, of which the target has those with a payload. Returns their indexes."""
        pairs = enumerate(zip(payloads, self.imported.states(database, keys), strict=True))
        return [at for at, (there, state) in pairs if there is not None or state is not State.UNKNOWN]

    def has_created(self, index: Name) -> bool:
        """Whether a search index that the target has is the import's. Indexes are not compared."""
        state = self.imported.state(index)
        return state in (State.WRITTEN, State.CHANGING) or (state is State.DELETED and self.has_restarted)

    def note_adopted(self, names: Iterable[Name]) -> None:
        """The target has these keys, which are about to be recorded as imported."""
        self.adopted.update(name for name in names if name[0] >= 0 and not self.should_exist(name))

    def note_runs(self, runs: set[str]) -> None:
        """The target's primaries have these run ids."""
        self.has_restarted = self.has_restarted or not runs <= self.servers

    def _has_written(self, name: Name, there: Value) -> bool:
        state = self.imported.state(name)
        if state is State.DELETED:
            return self.has_restarted and self.imported.fits(name, there, soon())
        return state in (State.WRITTEN, State.CHANGING, State.NAMED)


def soon() -> float:
    """The Unix time in milliseconds up to which a key may have expired on either side."""
    return time() * 1000 + SOON


def refusal(names: Collection[Name]) -> Failure:
    """The error for the names whose verdict is STOP."""
    return Failure(
        f"the import would undo what somebody else has written or deleted on the target, in {counted(names)}. "
        "If the application has moved to the target, do not import again. If you have abandoned a cutover, empty "
        "the target first, or it keeps the keys that the source has deleted since. Otherwise --replace makes these the "
        "same as on the source, and leaves all others alone"
    )


def counted(names: Collection[Name]) -> str:
    """How many keys and libraries these are, with a few of them."""
    keys = sum(database >= 0 for database, _ in names)
    libraries = len(names) - keys
    counts = {"key(s)": keys, "function library" if libraries == 1 else "function libraries": libraries}
    examples = ", ".join(map(described, nsmallest(EXAMPLES, names)))
    amount = " and ".join(f"{count} {what}" for what, count in counts.items() if count)
    return f"{amount}: {examples}{' and others' * (len(names) > EXAMPLES)}"


def described(name: Name) -> str:
    """A key, library or index for a message."""
    kind = {LIBRARIES: "the function library ", INDEXES: "the search index "}.get(name[0], "")
    return kind + shown((max(name[0], 0), name[1]))
