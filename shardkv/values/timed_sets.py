"""A set whose members can expire. It is a class of its own, so that other sets need neither its memory nor checks."""

from collections.abc import Iterable
from typing import ClassVar

from .buckets import Elements
from .deadlines import Deadlines
from .packs import TIMED_SET, Pack, fits
from .sets import SetLimits, SetValue
from .timed import TimedCollection, Wording


class TimedSet(TimedCollection, SetValue):
    """Its compact encoding is a listpack of members, each followed by its time."""

    __slots__ = ()

    wording: ClassVar[Wording] = Wording("s", "members", "srem")
    _data: Pack | Elements[bool]

    @classmethod
    def replacing(cls, plain: SetValue, limits: SetLimits) -> TimedSet:
        """A set that takes over the members of another, which must not be used afterwards."""
        data = plain._data
        if isinstance(data, Elements):
            return cls(data)
        members = list(data)
        if cls.is_large(len(members), max(map(len, members), default=0), 0, limits):
            return cls(Elements(dict.fromkeys(members, True)))
        return cls(Pack(TIMED_SET, [word for member in members for word in (member, b"0")]))

    @property
    def encoding(self) -> str:
        """The name for OBJECT ENCODING."""
        return "listpackex" if self.rests else "hashtable"

    def enlarge(self) -> None:
        """Change from the compact encoding to the large one."""
        self._times = Deadlines(self.expiries())
        super().enlarge()

    def add(self, member: bytes, limits: SetLimits) -> bool:
        """Add a member, and return whether it is new. An existing member keeps its time."""
        data = self._data
        if isinstance(data, Elements):
            return data.put(member, True)
        if member in data:
            return False
        if not fits(len(data) + 1, len(member), limits.set_max_listpack_entries, limits.set_max_listpack_value):
            self.enlarge()
            return self.add(member, limits)
        data.splice(len(data), len(data), (member, b"0"))
        return True

    def remove(self, member: bytes) -> bool:
        """Remove a member with its time, and return whether it existed."""
        return self.delete(member)

    def among(self, now: int, fields: Iterable[bytes]) -> TimedSet:
        """A new set with those of these members that exist and have not expired at ``now``."""
        times = {member: self.expiry(member) for member in fields if member in self}
        made = TimedSet(Elements({member: True for member, at in times.items() if at is None or at >= now}))
        made.set_expiries({member: at for member, at in times.items() if at is not None and at >= now})
        return made

    def check(self) -> None:
        """Assert the invariants."""
        super().check()
        assert self.expiries().keys() <= set(self)
