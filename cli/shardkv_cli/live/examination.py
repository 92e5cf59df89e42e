"""Judges the whole target before an import writes to it, so that a refusal changes nothing and counts all keys.

Each shard reads its keys on both sides, and reports them here. None of them writes until all have finished.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ..exits import Failure
from .changes import LIBRARIES, Change, Name
from .defining import AN_INDEX, LIST_LIBRARIES, indexes_of, libraries_in, libraries_of
from .imported_keys import State
from .older_records import presume_definitions
from .permit import Permit, Verdict, counted, refusal, soon
from .primary import Primary
from .reading import Value, equal_at, text_value
from .target import Target


class Examination:
    """All shards share one."""

    def __init__(self, permit: Permit) -> None:
        self.awaited: set[object] = set()  #: the shards that have not finished
        self._permit = permit
        self._conflicts: set[Name] = set()
        self._is_recognized = False  #: the target's ids or one of its values show that the import has written to it
        self._presumed: set[Name] = set()  #: the values that are the import's own only if the target is recognized
        self._lost: set[Name] = set()  #: the imported keys that a source with an unknown history lacks

    async def begin(self, primary: Primary, target: Target, keyless: Sequence[Change]) -> None:
        """Look at what belongs to no shard. ``keyless``: the changes without keys that the shard holds back. Raises
        SourceChanged and Failure."""
        imported = self._permit.imported
        self._is_recognized = self._is_recognized or not target.ids.isdisjoint(self._permit.servers)
        async with self._permit.defining:
            answer = await primary.call(LIST_LIBRARIES)  # The source's user need not have this command.
            libraries, indexes = await libraries_of(target), await indexes_of(target)
            presume_definitions(imported, libraries, indexes, keyless)
            imported.note({name: AN_INDEX for name in indexes if imported.state(name) is State.CHANGING})
            await self._forget_if_emptied(target, [*libraries, *indexes])
            imported.note_seen([*libraries, *indexes])
            for title, code in libraries_in(answer[0], "the source") if isinstance(answer, list) else ():
                name, value = (LIBRARIES, title), text_value(code)
                for there in libraries.get(name) or [None]:
                    if there == value:
                        self.note_equal({name: there})
                    else:
                        self.note_difference(name, value, there)

    async def _forget_if_emptied(self, target: Target, definitions: list[Name]) -> None:
        """A target that has none of the imported keys was flushed, or has restarted empty. The import begins anew."""
        permit, imported = self._permit, self._permit.imported
        had_keys = not imported.has_names or len(imported) > sum(map(permit.should_exist, definitions))
        if had_keys and not await target.has_any(permit.should_exist) and await target.confirm():
            imported.keep_only(definitions)
            permit.caught_up = False
            permit.emptied += 1

    def note_equal(self, values: Mapping[Name, Value | None]) -> None:
        """Both sides have these values."""
        self._is_recognized = self._is_recognized or any(values.values())
        self._permit.imported.note(values)

    def note_difference(self, name: Name, value: Value | None, there: Value | None, *, is_lost: bool = False) -> None:
        """The source has ``value``, and the target has ``there``. ``is_lost``: the source lacks the key, and nothing
        shows that it has deleted it."""
        permit = self._permit
        is_marked = there is not None and permit.imported.fits(name, there, soon())
        self._is_recognized = self._is_recognized or is_marked
        verdict = Verdict.LEAVE if permit.replace else permit.verdict(name, value, there)
        if verdict is Verdict.STOP:
            self._conflicts.add(name)
        elif verdict is Verdict.WRITE and not equal_at(soon(), None, there):
            if not is_marked:
                self._presumed.add(name)
            if is_lost and permit.caught_up:
                self._lost.add(name)

    def conclude(self) -> None:
        """Raises Failure unless the import may write."""
        if conflicts := self._conflicts | (set() if self._is_recognized else self._presumed):
            raise refusal(conflicts)
        if self._lost:
            raise Failure(
                "the source has restarted or is another server, and lacks keys that were imported. The target may have "
                f"the last copy of {counted(self._lost)}. To import another server, name another file with --position. "
                "To delete these keys, run the import again with --replace"
            )
        self._is_recognized = False
        self._presumed.clear()
        self._permit.imported.complete()
