"""The internal commands by which nodes and ``shardkv-admin`` compare and repair definitions."""

from typing import Final

from ...cluster.shared.definitions import Definitions
from ...declaration.flags import Flags
from ...declaration.spec import make_command
from ...errors import ReplyError
from ...resp.replies import OK, Simple
from ...state.context import Context
from ...state.sharding.definitions import adopt, definitions_of
from ...values.corruption import Malformed


def _definitions(ctx: Context) -> bytes:
    """Returns the definitions of this node, with their revisions."""
    return definitions_of(ctx).packed()


def _set_definitions(ctx: Context, packed: bytes) -> Simple:
    """Takes over definitions, except those of which this node has a later revision."""
    try:
        entries = Definitions.unpack(packed).entries
    except Malformed as malformed:
        raise ReplyError(f"ERR {malformed}") from None
    own = ctx.sharding.revisions
    adopt(ctx, {name: entry for name, entry in entries.items() if entry.revision >= own.of(name).revision})
    return OK


_FLAGS: Final = Flags.NOSCRIPT | Flags.ADMIN
_ACL: Final = ("admin", "dangerous")
DEFINITIONS: Final = make_command(
    "_DEFINITIONS", _definitions, flags=_FLAGS, acl=_ACL, group="cluster", since="8.2.0", arity=1
)
SET_DEFINITIONS: Final = make_command(
    "_SETDEFINITIONS", _set_definitions, flags=_FLAGS | Flags.WRITE, acl=_ACL, group="cluster", since="8.2.0", arity=2
)
DEFINITIONS.internal = SET_DEFINITIONS.internal = True
DEFINITIONS.stands_for = lambda words: ("function|dump", "ft.info", "ft.syndump", "ft.dictdump")
_CHANGES: Final = "function|load function|delete ft.create ft.alter ft.dropindex ft.aliasupdate ft.aliasdel"
SET_DEFINITIONS.stands_for = lambda words: _CHANGES.split()
