"""Stores the batches of keys that the source of an atomic slot migration sends (CLUSTER SYNCSLOTS LOAD)."""

from __future__ import annotations

from ...errors import ReplyError
from ...keyspace.extended_values import is_extended
from ...keyspace.slots import key_slot
from ...persist.rdb.codecs import ENCODERS
from ...persist.rdb.events import Key
from ...persist.rdb.faults import RdbFault
from ...persist.rdb.key_batches import load_keys
from ...persist.rdb.payload import dump
from ...state.context import Context
from ...state.upgrades import RELEASED_MODULE, require_current_replicas


def store_batches(ctx: Context, payloads: list[bytes], slots: int, *, propagates: bool) -> None:
    """Store all keys or, with ReplyError, none. ``propagates``: whether there is an AOF or a replication backlog."""
    keys = _validated(ctx, payloads, slots)
    ctx.effects = ctx.effects or []  # never this request itself
    for name, value, expires_at, _, _ in keys:
        if expires_at is not None and ctx.passed(expires_at):
            if ctx.delete(name):
                ctx.replicate(b"DEL", name)
            continue
        ctx.store(name, value)
        if expires_at is not None:
            ctx.expire_at(name, expires_at)
        ctx.touch(name, "restore")
        if not propagates:
            continue
        if type(value) is bytes and expires_at is None:
            ctx.replicate(b"SET", name, value)
        else:
            payload = dump(value, ctx.config, name, whole=True)
            ctx.replicate(b"RESTORE", name, b"%d" % (expires_at or 0), payload, b"REPLACE", b"ABSTTL")


def _validated(ctx: Context, payloads: list[bytes], slots: int) -> list[Key]:
    try:
        keys = [key for payload in payloads for key in load_keys(payload, ctx.config)]
    except RdbFault as fault:
        raise ReplyError(f"ERR Bad data format: {fault}") from None
    if not all(slots >> slot & 1 for slot in {key_slot(key[0]) for key in keys}):
        raise ReplyError("ERR a key of a slot that is not being imported")
    for value in [key[1] for key in keys if type(key[1]) is not bytes]:
        if is_extended(value) or (type(value) not in ENCODERS and value.type_name != RELEASED_MODULE):
            require_current_replicas(ctx, f"this kind of {value.type_name} value")
    return keys
