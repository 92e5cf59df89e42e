"""Whether a write has to be reported to anything. Usually it does not, and then it costs one flag check."""

from enum import IntEnum, auto

from ..keys.databases import Databases
from ..readiness import Readiness


class Interest(IntEnum):
    """A reason to report changes of keys."""

    OBSERVED_KEYS = auto()  #: WATCH or blocked clients
    MESSAGES = auto()  #: client-side caching or keyspace events
    DETAILS = auto()  #: events that only Python commands publish, such as those for misses, new keys and hash fields
    SERVICES = auto()
    WRITE_STAMPS = auto()  #: the LRM policies
    MIGRATION = auto()  #: slots are being sent to another node


class Interests:
    """Each part declares its own interest."""

    __slots__ = ("_databases", "_declared", "_readiness", "observed")

    def __init__(self, readiness: Readiness, databases: Databases) -> None:
        self._readiness = readiness
        self._databases = databases
        self._declared: set[Interest] = set()
        self.observed = False  #: there is an interest

    def __contains__(self, interest: Interest) -> bool:
        return interest in self._declared

    def declare(self, interest: Interest, applies: bool) -> None:
        """Add an interest if it applies, and remove it otherwise."""
        declared = self._declared
        if applies != (interest in declared):
            declared ^= {interest}
            self.observed = bool(declared)
            self._databases.observe(bool(declared - {Interest.WRITE_STAMPS}))
            if interest is not Interest.OBSERVED_KEYS:
                self._readiness.update_fast_path()
