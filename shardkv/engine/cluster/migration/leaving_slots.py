"""Ends what clients rely on in slots whose writes this node will no longer see.

Deleting a key that has moved notifies its watchers and caches. A key that does not exist has no such moment, and may be
created on the other node as soon as its slot is migrating.
"""

from ....cluster.topology.nodes import bitmap_of
from ....cluster.topology.view import ClusterView
from ....keyspace.slots import key_slot
from ....state.context import Context


def leave_slots(ctx: Context, before: ClusterView, view: ClusterView) -> None:
    """Invalidate watches and client-side caches, when routing changes from one view to the next."""
    watches, messages = ctx.observers.watches, ctx.observers.messages
    if not (watches or messages.tracking.keys):
        return
    lost = _seen(before) & ~_seen(view)
    opened = bitmap_of(view.migrating.keys() - before.migrating.keys())
    if (lost or opened) and messages.tracking.keys:
        messages.flushed()  # tracked keys are not kept by slot
    lost |= before.me.slots & ~view.me.slots  # after a failover, a full sync may bring any key unnoticed

    def is_unseen(index: int, key: bytes) -> bool:
        slot = key_slot(key)
        if not opened >> slot & 1:
            return bool(lost >> slot & 1)
        database = ctx.keys.databases.open(index)
        return database.get(key) is None or database.expired(key, slot)

    if lost or opened:
        watches.unseen(is_unseen)


def _seen(view: ClusterView) -> int:
    return view.my_shard_primary.slots | bitmap_of(view.importing)
