"""The internal commands that bracket a request sent to all shards (``state/modules/shards.py``)."""

from typing import Final

from ...acl.selector import Selector
from ...cluster.topology.nodes import bitmap_of
from ...declaration.flags import Flags
from ...declaration.spec import make_command
from ...errors import SyntaxFault
from ...resp.numbers import parse_int
from ...state.context import Context
from ...state.modules.shards import CHECKSUM_PRIME, LONGEST_PAUSE_MS, PAUSE_IN_TRANSIT, PAUSE_REFUSED


def _shard(ctx: Context, *patterns: bytes) -> int:
    """Limits the keys that module commands of this connection return. Returns a checksum of the node's slots,
    inverted if one of them is open."""
    scope = None
    if patterns:
        scope = Selector()
        for pattern in patterns[1:]:
            if not pattern:
                raise SyntaxFault
            scope.allow_key(pattern[1:], pattern[0])
    ctx.session.key_scope = scope
    cluster = ctx.sharding.cluster
    if cluster is None:
        return 0
    view = cluster.view
    checksum: int = (view.me.slots & ~bitmap_of(ctx.db.hidden)) % CHECKSUM_PRIME
    return ~checksum if view.migrating or view.importing else checksum


def _shard_pause(ctx: Context, reader: bytes, milliseconds: bytes) -> int:
    """Holds MIGRATE back for a reader; 0 milliseconds end that. Returns how often this node has sent keys."""
    migrating, duration = ctx.sharding.migrating_keys, min(parse_int(milliseconds), LONGEST_PAUSE_MS)
    if duration <= 0:
        migrating.resume(reader)
    elif not migrating.pause(reader, ctx.now + duration):
        return PAUSE_REFUSED
    return PAUSE_IN_TRANSIT if migrating.in_transit else migrating.transfers


SHARD: Final = make_command("_SHARD", _shard, flags=Flags.NOSCRIPT, group="module", since="8.2.0", arity=-1)
SHARD_PAUSE: Final = make_command(
    "_SHARDPAUSE", _shard_pause, flags=Flags.NOSCRIPT | Flags.ADMIN, group="module", since="8.2.0", arity=3
)
SHARD.internal = SHARD_PAUSE.internal = True
