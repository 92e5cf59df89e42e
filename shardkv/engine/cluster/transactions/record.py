"""The record of a transaction: all that another node needs to run it again, and how the ledger stores it.

The stored form has the fields of ``_POSITIONAL``, in this order, and every other field by name. Such a field needs a
default, because it is missing from the files of releases before 0.5.0.
"""

from dataclasses import MISSING, dataclass, fields
from typing import Final

from ....state.sharding.ledger import Stored
from ....values.corruption import Malformed
from .messages import Request, check_slot
from .wire import decode_as

#: Increase the version when a node that ignores new fields, or plans other steps, would finish a transaction wrongly.
VERSION: Final = 1
_POSITIONAL: Final = ("request", "home", "now", "places", "shards", "refusal", "starved", "absent", "reserved")


class TooNew(Exception):
    """Only a later release can finish the transaction."""


@dataclass(slots=True)
class Record:
    """The state of a transaction before its first write. ``Transaction`` explains the fields."""

    grants: dict[int, int]
    request: Request
    home: int
    now: int
    places: dict[bytes, int]
    shards: list[int]
    refusal: bytes
    starved: bool
    absent: dict[bytes, None]
    reserved: dict[bytes, None]
    version: int = 1
    varies_seeds: bool = False
    attempts: int = 1  #: how often a coordinator has begun to run its scripts

    def to_stored(self) -> Stored:
        """Convert the record to the form that the ledger stores."""
        values = [getattr(self, name) for name in _POSITIONAL]
        return Stored(dict(self.grants), values, {name: getattr(self, name) for name in _DEFAULTS})

    @classmethod
    def from_stored(cls, stored: Stored) -> Record:
        """Read a record from the ledger. Raises TooNew and Malformed."""
        version = stored.named.get("version")
        if isinstance(version, int) and version > VERSION:
            raise TooNew
        try:
            known = _DEFAULTS | stored.named | dict(zip(_POSITIONAL, stored.values, strict=True), grants=stored.grants)
            record = decode_as(cls, [known[each.name] for each in fields(cls)])
            for slot in (record.home, *record.grants):
                check_slot(slot)
        except ValueError as error:
            raise Malformed(str(error)) from None
        return record


_DEFAULTS: Final = {each.name: each.default for each in fields(Record) if each.default is not MISSING}
