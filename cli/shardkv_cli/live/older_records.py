"""Rebuilds the record of an import that a version before 0.11.0 has begun. No I/O.

Those versions recorded no values, and sometimes no names. So the first examination presumes, as they did, that a key is
the import's own if the source has changed it since the saved position, or if the target had not caught up yet. With a
record that has values, these functions do nothing.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from .changes import Change, Name, Treatment
from .defining import AN_INDEX
from .definitions import batches_of, deletes_unnamed_keys, flushes_functions
from .imported_keys import ImportedKeys, State
from .permit import Permit
from .reading import Values


def presume_changed(imported: ImportedKeys, names: Iterable[Name]) -> None:
    """The source has written these names."""
    if not imported.has_values:
        imported.claim([name for name in names if not imported.has_names or imported.state(name) is State.NAMED])


def presume_keys(permit: Permit, values: Values, keyless: Sequence[Change]) -> None:
    """The source has these values, and its stream has had these changes without keys."""
    if permit.imported.has_values:
        return
    if not permit.caught_up:
        presume_changed(permit.imported, [name for name, value in values.items() if value is not None])
    if not permit.caught_up or any(map(deletes_unnamed_keys, keyless)):
        _presume_named(permit.imported, values)


def presume_definitions(
    imported: ImportedKeys, libraries: Collection[Name], indexes: Collection[Name], keyless: Sequence[Change]
) -> None:
    """The target has these libraries and indexes, and the source's stream has had these changes without keys."""
    if imported.has_values:
        return
    for step in (step for change in keyless if change.treatment is Treatment.EVERYWHERE for step in change.steps):
        names = [name for parcel in batches_of(step) for name in parcel.names]
        if imported.has_definitions:
            _presume_named(imported, names)
        else:
            imported.claim(names)
        if flushes_functions(step[1]):
            _presume_named(imported, libraries)
    imported.note({name: AN_INDEX for name in indexes if imported.state(name) is not State.UNKNOWN})


def _presume_named(imported: ImportedKeys, names: Iterable[Name]) -> None:
    imported.claim([name for name in names if imported.state(name) is State.NAMED])
