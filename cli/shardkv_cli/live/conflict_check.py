"""Judges the whole target before an import writes to it, so that a refusal changes nothing and counts all keys.

Each shard reads its keys on both sides, and reports them here. None of them writes until all have finished.
"""

from enum import IntEnum

from ..exits import Failure
from .changes import LIBRARIES, Name
from .imported_keys import State
from .libraries_and_indexes import AN_INDEX, LIST_LIBRARIES, indexes_of, libraries_in, libraries_of
from .marks import equal_at, equal_ones
from .permit import Permit, Verdict, counted, refusal, soon
from .primary import Primary
from .reading import Value, Values, text_value
from .saved_values import SavedValues
from .sieve import Sifted
from .target import Target


class Occasion(IntEnum):
    """Why a primary of the source may differ from what was imported. The greatest calls for the most care."""

    RESUMED = 0  #: its stream goes on, so the differences are later writes
    COPIED = 1  #: it is copied again or has a new replication id, so the target's values are saved first
    EMPTIED = 2  #: it has come back without its past, so the import stops before it deletes anything


class ConflictCheck:
    """All shards share one."""

    def __init__(self, permit: Permit, saved: SavedValues) -> None:
        self.awaited: set[object] = set()  #: the shards that have not finished
        self._permit = permit
        self._saved = saved
        self._conflicts: set[Name] = set()
        self._is_recognized = False  #: the target's ids or one of its values show that the import has written to it
        self._presumed: set[Name] = set()  #: the values that are the import's own only if the target is recognized
        self._lost: set[Name] = set()  #: the imported keys that an emptied source lacks
        self._libraries: dict[Name, set[Value]] = {}  #: the target's
        #: Which of them each primary of the source is known to lack.
        self._lacking: dict[Primary, set[Name]] = {}
        self._occasions: dict[Primary, Occasion] = {}

    async def begin(self, primary: Primary, target: Target, occasion: Occasion) -> None:
        """Look at what belongs to no shard. Raises SourceChanged and Failure."""
        imported = self._permit.imported
        self._is_recognized = self._is_recognized or not target.ids.isdisjoint(self._permit.servers)
        async with self._permit.keyless_lock:
            answer = await primary.call(LIST_LIBRARIES)  # The source's user need not have this command.
            libraries, indexes = await libraries_of(target), await indexes_of(target)
            imported.note({name: AN_INDEX for name in indexes if imported.state(name) is State.CHANGING})
            await self._forget_if_emptied(target, [*libraries, *indexes])
            imported.note_seen([*libraries, *indexes])
            reply = answer[0] if isinstance(answer, list) else None
            offered = {(LIBRARIES, title): text_value(code) for title, code in libraries_in(reply, "the source")}
            self._libraries = libraries
            self._lacking[primary] = libraries.keys() - offered.keys() if isinstance(reply, list) else set()
            self._occasions[primary] = occasion
            for name, value in offered.items():
                for there in libraries.get(name, [None]):
                    self.judge({name: value}, {name: there}, occasion)

    async def _forget_if_emptied(self, target: Target, definitions: list[Name]) -> None:
        """A target that has none of the imported keys was flushed, or has restarted empty. The import begins anew."""
        permit, imported = self._permit, self._permit.imported
        had_keys = imported.exceeds(sum(map(permit.should_exist, definitions)))
        if had_keys and not await target.has_any(permit.should_exist) and await target.confirm():
            imported.keep_only(definitions)
            permit.caught_up = False
            permit.emptied += 1

    def note_equal(self, sifted: Sifted) -> None:
        """Record the keys that are equal on both sides."""
        permit = self._permit
        self._is_recognized = self._is_recognized or len(sifted) > 0
        permit.note_adopted(sifted.others)
        permit.imported.note(sifted.others)
        new = permit.imported.note_marks(sifted.database, sifted.keys, sifted.marks)
        permit.adopted.update(new)

    def judge(self, values: Values, found: Values, occasion: Occasion) -> Values:
        """A primary of the source has ``values``, and the target has what was ``found``. Returns the equal ones."""
        equal = equal_ones(values, {name: found[name] for name in values})
        for name in values.keys() - equal.keys():
            self._note_difference(name, values[name], found[name], occasion)
        self._is_recognized = self._is_recognized or any(equal.values())
        self._permit.note_adopted(name for name, there in equal.items() if there is not None)
        self._permit.imported.note(equal)
        return equal

    def _note_difference(self, name: Name, value: Value | None, there: Value | None, occasion: Occasion) -> None:
        permit = self._permit
        is_marked = there is not None and permit.imported.fits(name, there, soon())
        self._is_recognized = self._is_recognized or is_marked
        verdict = permit.verdict(name, value, there)
        if verdict is Verdict.STOP:
            self._conflicts.add(name)
        if verdict is not Verdict.WRITE:
            return
        if not (permit.replace or is_marked or equal_at(soon(), None, there)):
            self._presumed.add(name)
        if occasion and there is not None and permit.should_exist(name) and not equal_at(soon(), value, there):
            self._saved.add(name, there)
            if occasion is Occasion.EMPTIED and value is None and permit.caught_up and not permit.replace:
                self._lost.add(name)

    def _judge_libraries_that_the_source_lacks(self) -> None:
        for name in set(self._libraries).intersection(*self._lacking.values()):
            for there in self._libraries[name]:
                self._note_difference(name, None, there, max(self._occasions.values()))
        self._libraries = {}

    def conclude(self) -> None:
        """Raises Failure unless the import may write."""
        self._judge_libraries_that_the_source_lacks()
        if conflicts := self._conflicts | (set() if self._is_recognized else self._presumed):
            raise refusal(conflicts)
        if self._lost:
            raise Failure(
                "the source has restarted without its data or its replication ID, or is another server. The target may "
                f"have the last copy of {counted(self._lost)}. To import another server, name another file with "
                "--position. To save these keys in a file and delete them, run the import again with --replace"
            )
        self._saved.save()
        self._is_recognized = False
        self._presumed.clear()
