"""Stores the batches of keys that the source of an atomic slot migration sends (CLUSTER SYNCSLOTS LOAD)."""

from ....cluster.topology.nodes import bitmap_of
from ....errors import ReplyError
from ....keyspace.slots import key_slot
from ....persist.rdb.faults import RdbFault
from ....persist.rdb.key_batches import KeyBatch, load_keys, store_small_keys
from ....persist.rdb.payload import dump
from ....state.context import Context


def store_batches(ctx: Context, payloads: list[bytes], slots: int) -> None:
    """Store all keys or, with ReplyError, none."""
    propagates = bool(ctx.replication.propagation.sinks)
    try:
        batches = [load_keys(payload, ctx.config, with_commands=propagates) for payload in payloads]
    except RdbFault as fault:
        raise ReplyError(f"ERR Bad data format: {fault}") from None
    for batch in batches:
        _check(batch, slots)
    ctx.propagate_only_effects()
    for batch in batches:
        if batch.small_keys:
            _store_small_keys(ctx, batch)
        for name, (value, expires_at) in batch.others.items():
            ctx.store(name, value)
            ctx.expire_at(name, expires_at)
            ctx.touch(name, "restore")
            if propagates:
                payload = dump(value, ctx.config, name, whole=True)
                words = [b"RESTORE", name, b"%d" % (expires_at or 0), payload, b"REPLACE", b"ABSTTL"]
                ctx.replication.propagation.add(ctx.db, words)
        ctx.replication.propagation.flush(together=False)


def _check(batch: KeyBatch, slots: int) -> None:
    """Raise ReplyError if the batch must not be stored."""
    if bitmap_of((*batch.slots, *map(key_slot, batch.others))) & ~slots:
        raise ReplyError("ERR a key of a slot that is not being imported")


def _store_small_keys(ctx: Context, batch: KeyBatch) -> None:
    database = ctx.db
    replaced = store_small_keys(batch, database, ctx.config)
    ctx.replication.propagation.send_deletions(database, replaced, lazily=False)
    ctx.dirty += len(batch.small_keys)
    if database.observed:
        for name in batch.small_keys:
            ctx.observers.signal_modified(database, name, "restore")
    if batch.commands:
        ctx.replication.propagation.send_encoded(database, bytes(batch.commands))
