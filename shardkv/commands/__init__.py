"""The core commands. Importing this package imports every command module and fills ``declaration.spec.TABLE``."""

from ..declaration.spec import TABLE as TABLE
from .arrays import aggregating, searching, writing
from .arrays import reading as array_reading
from .clients import client, client_abilities, connection, listing, monitor, pubsub, tracking, transactions
from .cluster import (
    cluster,
    cluster_admin,
    cluster_routing,
    cluster_scan,
    shared_config,
    slot_stats,
)
from .cluster.migration import cluster_migration, migrateslots
from .hashes import expiry as hash_expiry
from .hashes import extended, hashes, importing
from .keys import bless, dump, keys, migrate, object, scan, sort
from .keys import expiry as key_expiry
from .lists import batch_moves, lists, moves
from .lists import blocking as list_blocking
from .scripting import functions, scripts
from .server import (
    acl,
    aof,
    backup,
    command_info,
    commandlog,
    config,
    debug,
    hot_keys,
    latency,
    lolwut,
    memory,
    modules,
    replication,
    server,
    slowlog,
    snapshots,
)
from .sets import algebra as set_algebra
from .sets import counting, sets
from .sets import expiry as set_expiry
from .streams import claims, deleting, groups, idempotence, info, pending, reading, releasing, streams
from .strings import bitfields, bitmaps, bounded_counters, conditional, counters, hyperloglog, lcs, strings
from .zsets import algebra as zset_algebra
from .zsets import blocking as zset_blocking
from .zsets import geo, pops, ranges, zsets
from .zsets import moves as zset_moves

from . import help  # isort: skip  # last: it gives every container declared above its HELP
