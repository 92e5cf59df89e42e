"""The lane's path for RESTORE-ASKING, which MIGRATE sends in batches to a node that imports a slot."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ...keyspace.slots import key_slot
from ...persist.rdb.faults import RdbFault
from ...persist.rdb.payload import load, unsealed
from ...state.context import STRING_TYPES
from ...values.hashes import HashValue

if TYPE_CHECKING:
    from ...keyspace.database import Database
    from ..engine import Engine


def restore_asking(engine: Engine) -> Callable[[Database, list[bytes]], bool]:
    """A function that restores a new key without an expiry. It returns False for what the plain command must do."""
    config = engine.config

    def restore(db: Database, words: list[bytes]) -> bool:
        """RESTORE-ASKING key 0 serialized-value [REPLACE]."""
        count = len(words)
        if db.attended or count < 4 or words[2] != b"0" or (count > 4 and (count > 5 or words[4] != b"REPLACE")):
            return False
        key = words[1]
        slot = key_slot(key)
        if (
            (not db.served[slot] and slot not in engine.sharding.imported)
            or engine.sharding.migrating_keys
            or db.accounting is not None
        ):
            return False
        held = db.values[slot]
        if key in held:
            return False
        opened = unsealed(words[3])
        if opened is None:
            return False
        try:
            value = load(*opened, config)
        except RdbFault:
            return False
        if (type(value) is HashValue and value.times is not None) or type(value) in db.feed.types:
            return False
        held.put(key, value)
        db.grown(slot, len(held))
        if type(value) not in STRING_TYPES:
            db.to_pack.append(key)
        db.access[slot] = db.clock
        db.dirty += 1
        return True

    return restore
