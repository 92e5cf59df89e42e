"""Notices changes of vector sets that are not in the replication stream.

Redis 8.8 does not replicate a VADD that changes an existing element. Such a call shows only in the command statistics,
which do not name its key, so all vector sets are then compared again.
"""

import re
from typing import Final

from .changes import Change, Name
from .reading import Value, module_prefix

_VECTOR_SET: Final = module_prefix("vectorset")
_CALLS: Final = re.compile(r"^cmdstat_vadd:calls=(\d+)", re.IGNORECASE | re.MULTILINE)


class VectorUpdates:
    """The vector sets of one shard, and its count of VADD calls."""

    def __init__(self) -> None:
        self._names: set[Name] = set()
        self._replicated = 0
        self._unreplicated = "", 0  #: the replication id, and the calls that were not seen in the stream

    def note_value(self, name: Name, value: Value | None) -> None:
        """The source has this value."""
        if value is not None and value.payload.startswith(_VECTOR_SET):
            self._names.add(name)
        else:
            self._names.discard(name)

    def note_change(self, change: Change) -> None:
        """The stream has this change."""
        for _, words in change.steps:
            self._replicated += words[0].upper() == b"VADD"

    def possibly_changed(self, history: str, statistics: str) -> set[Name]:
        """The keys to compare again, given INFO commandstats at the offset up to which the changes were noted."""
        calls = sum(map(int, _CALLS.findall(statistics)))
        before, self._unreplicated = self._unreplicated, (history, calls - self._replicated)
        return set() if before == self._unreplicated else self._names
