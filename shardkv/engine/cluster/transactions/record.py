"""The record of a transaction: all that another node needs to run it again, and how the ledger stores it.

A replica of the first release with transactions has to finish the transaction of a later primary. It expects exactly
the values of ``_POSITIONAL``, so these are stored as it stores them. Every other field is stored by its name, which
that release ignores, and needs a default: for the records of earlier releases, and for those that they pass on.
"""

from __future__ import annotations

from dataclasses import MISSING, dataclass, fields
from typing import Final

from ....state.sharding.ledger import Stored
from ....values.corruption import Malformed
from .messages import Request, check_slot
from .wire import decode_as

#: Raise it when a node that ignores the new fields, or that plans other steps, would finish a transaction wrongly.
VERSION: Final = 1
_POSITIONAL: Final = ("request", "home", "now", "places", "shards", "refusal", "starved", "absent", "reserved")


class TooNew(Exception):
    """Only a later release can finish the transaction."""


@dataclass(slots=True)
class Record:
    """See ``Transaction`` for the fields."""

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

    def stored(self) -> Stored:
        """For the ledger."""
        values = [getattr(self, name) for name in _POSITIONAL]
        return Stored(dict(self.grants), values, {name: getattr(self, name) for name in _DEFAULTS})

    @classmethod
    def of(cls, stored: Stored) -> Record:
        """Undo ``stored``. Raises TooNew and Malformed."""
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
