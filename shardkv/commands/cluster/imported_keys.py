"""Stores the batches of keys that the source of an atomic slot migration sends (CLUSTER SYNCSLOTS LOAD)."""

from __future__ import annotations

from itertools import chain
from typing import Any

from ...errors import ReplyError
from ...keyspace.extended_values import is_extended
from ...keyspace.slots import key_slot
from ...persist.rdb.codecs import ENCODERS
from ...persist.rdb.faults import RdbFault
from ...persist.rdb.key_batches import KeyBatch, load_keys
from ...persist.rdb.payload import dump
from ...state.context import Context
from ...state.upgrades import RELEASED_MODULE, require_current_replicas


def store_batches(ctx: Context, payloads: list[bytes], slots: int, *, propagates: bool) -> None:
    """Store all keys or, with ReplyError, none. ``propagates``: whether there is an AOF or a replication backlog."""
    try:
        batches = [load_keys(payload, ctx.config) for payload in payloads]
    except RdbFault as fault:
        raise ReplyError(f"ERR Bad data format: {fault}") from None
    checked = [(_checked_slot(ctx, batch, slots), batch) for batch in batches if batch.strings or batch.others]
    ctx.effects = ctx.effects or []  # never this request itself
    for slot, batch in checked:
        if ctx.db.add_strings(slot, batch.strings):
            ctx.dirty += len(batch.strings)
        else:
            _store_each(ctx, batch.strings)
        _store_each(ctx, batch.others)
        for name, expires_at in batch.expiries.items():
            ctx.db.expire_at(name, expires_at)
        if propagates:
            _propagate(ctx, batch)


def _checked_slot(ctx: Context, batch: KeyBatch, slots: int) -> int:
    """The slot of all keys of a batch. Raises ReplyError if the batch must not be stored."""
    slot, *further = set(map(key_slot, chain(batch.strings, batch.others)))
    if further or not slots >> slot & 1:
        raise ReplyError("ERR a key of a slot that is not being imported")
    for value in batch.others.values():
        if is_extended(value) or (type(value) not in ENCODERS and value.type_name != RELEASED_MODULE):
            require_current_replicas(ctx, f"this kind of {value.type_name} value")
    return slot


def _store_each(ctx: Context, values: dict[bytes, Any]) -> None:
    for name, value in values.items():
        ctx.store(name, value)
        ctx.touch(name, "restore")


def _propagate(ctx: Context, batch: KeyBatch) -> None:
    if batch.strings:
        ctx.replicate(b"MSET", *chain.from_iterable(batch.strings.items()))
    for name, value in batch.others.items():
        ctx.replicate(b"RESTORE", name, b"0", dump(value, ctx.config, name, whole=True), b"REPLACE")
    for name, expires_at in batch.expiries.items():
        ctx.replicate(b"PEXPIREAT", name, b"%d" % expires_at)
