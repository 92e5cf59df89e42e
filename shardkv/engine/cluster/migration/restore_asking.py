"""Decodes values for the fast path's handler of RESTORE-ASKING, which MIGRATE sends to a node that imports a slot."""

from contextlib import suppress
from typing import TYPE_CHECKING, Any

from ....persist.rdb import opcodes
from ....persist.rdb.faults import RdbFault
from ....persist.rdb.payload import load, unsealed

if TYPE_CHECKING:
    from ....config import Config


def ordinary_value(config: Config, payload: bytes) -> Any:
    """The value in a payload. None if the Python command has more to do: for errors, modules and recent formats."""
    opened = unsealed(payload)
    if opened is None or opened[1] > opcodes.VERSION_FIELD_TIMES:
        return None
    if payload[0] <= opcodes.STREAM_3 and payload[0] != opcodes.MODULE_2:
        with suppress(RdbFault):
            return load(*opened, config)
    return None
