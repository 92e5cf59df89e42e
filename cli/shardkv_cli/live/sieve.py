"""Compares many keys at once. Those that are not equal are left to be judged one by one."""

from dataclasses import dataclass, field
from itertools import compress

from .bulk import Readings
from .changes import Name
from .marks import equal_ones, plain_marks
from .reading import Value
from .replay import Replay


@dataclass(slots=True)
class Sifted:
    """The keys of one database after a comparison."""

    database: int
    keys: list[bytes] = field(default_factory=list)  #: those that are equal and have plain values
    marks: list[bytes] = field(default_factory=list)  #: of those
    others: dict[Name, Value | None] = field(default_factory=dict)  #: the other equal ones, as the target has them
    left: list[Name] = field(default_factory=list)  #: they differ, are changing, or could not be read

    def __len__(self) -> int:
        """How many keys are equal."""
        return len(self.keys) + len(self.others)


def sift(replay: Replay, database: int, keys: list[bytes], values: Readings, found: Readings) -> Sifted:
    """The source has ``values``, and the target has what was ``found``. The stream must be parsed up to a position
    after those readings, so that it shows which keys were changing meanwhile. Raises Failure."""
    marks, changed, doubts = plain_marks(values, found), replay.rounds.changed, replay.doubts
    changing = {at for at, key in enumerate(keys) if (database, key) in changed} if changed else set()
    changing.update(at for at, key in enumerate(keys if doubts else ()) if (database, key) in doubts)
    for at in changing:
        marks[at] = b""
    sifted = Sifted(database, list(compress(keys, marks)), list(filter(None, marks)))
    for at in [at for at, mark in enumerate(marks) if not mark] if len(sifted.keys) < len(keys) else ():
        name, value, there = (database, keys[at]), values.value(at), found.value(at)
        if value and there and at not in changing and equal_ones({name: value}, {name: there}):
            sifted.others[name] = there
            replay.vectors.note_value(name, there)
        else:
            sifted.left.append(name)
    return sifted
