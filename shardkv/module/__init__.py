"""Commands and data types in Python: everything that a module imports. The manual is docs/modules.md.

The names in ``__all__`` keep their meaning in later versions of shardkv (docs/interfaces.md).
"""

from ..config.kinds import Flag, Integer, Text
from ..config.schema import Option, Table
from ..declaration.flags import Flags
from ..declaration.reach import Reach
from ..errors import ReplyError, WrongType
from ..persist.rdb.module_codec import Reader, Writer
from ..resp.replies import OK, Simple
from ..state.context import Context
from ..state.modules.keyspace import Keyspace
from ..state.modules.service import Service
from ..state.modules.steps import AskShards, Steps
from ..values.corruption import Malformed
from .declaration import Module
from .signature import Between, Changes, Reads
from .value import Value

__all__ = [
    "OK",
    "AskShards",
    "Between",
    "Changes",
    "Context",
    "Flag",
    "Flags",
    "Integer",
    "Keyspace",
    "Malformed",
    "Module",
    "Option",
    "Reach",
    "Reader",
    "Reads",
    "ReplyError",
    "Service",
    "Simple",
    "Steps",
    "Table",
    "Text",
    "Value",
    "Writer",
    "WrongType",
]
