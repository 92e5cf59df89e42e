"""Whether a request is served here, and where it is sent if not: Redis's getNodeByQuery as a pure function.

The hot path checks a table first (``served_bitmap``) and calls ``route`` for the remaining cases.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from shardkv.errors import ReplyError

from ..settings import Endpoint, Settings
from ..topology.nodes import SLOTS, Location, Node, bitmap_of, slots_of
from ..topology.view import ClusterView

CLUSTER_DOWN = "CLUSTERDOWN The cluster is down"
#: Under quorum, a primary that refuses clients says why, and where an operator finds the way on.
CLUSTER_DOWN_BECAUSE = CLUSTER_DOWN + ": {}. If that lasts, run shardkv-admin check for the next step"
IN_DOUBT = "TRYAGAIN A slot is changing its owner, and the new owner does not answer"
_TRYAGAIN = "TRYAGAIN Multiple keys request during rehashing of slot"
_BITS_TO_FLAGS = bytes.maketrans(b"01", b"\x00\x01")
_FEW = 32
"""Up to this many changed slots, patching the latest table is faster than rebuilding it."""
_latest: list[Any] = [0, bytes(SLOTS)]


@dataclass(frozen=True, slots=True)
class RequestTraits:
    """The properties of a command and its client that affect routing.

    ``write``: the command (or, for EXEC, one of those queued) has the flag write. ``readonly``: the session sent
    READONLY. ``asking``: it sent ASKING just before, or the command has that flag (RESTORE-ASKING). ``migrate``: it is
    MIGRATE, which works on migrating and importing slots. ``across``: it works on two databases, and a key that is
    missing in one may exist in the other. ``shard_channels``: the keys are channels of sharded pub/sub. ``tls``: the
    client uses TLS, so it is redirected to TLS ports. ``late``: this replica's data is too stale to read.
    """

    write: bool = False
    readonly: bool = False
    asking: bool = False
    migrate: bool = False
    across: bool = False
    shard_channels: bool = False
    tls: bool = False
    late: bool = False


def route(
    view: ClusterView,
    settings: Settings,
    slots: Sequence[int],
    keys: Sequence[bytes],
    asker: RequestTraits,
    missing: Callable[[bytes], bool],
) -> ReplyError | None:
    """None: serve here; else the error that refuses or redirects.

    ``slots`` are those of ``keys``, in order; without keys everything is served. ``missing(key)`` returns whether a key
    is not here (or is here but expired); it is called only for migrating and importing slots.
    """
    if not slots:
        return None
    slot = slots[0]
    # A migrating slot is this node's. This avoids building the owner table for short-lived views.
    owner = view.me if slot in view.migrating and view.me.is_primary else view.owner_of(slot)
    if owner is None:
        return ReplyError("CLUSTERDOWN Hash slot not served")
    if any(other != slot for other in slots):
        return ReplyError("CROSSSLOT Keys in request don't hash to the same slot")
    if view.state != "ok":
        refusal = ReplyError(CLUSTER_DOWN) if view.is_given_up else _while_down(settings, asker)
        if refusal is not None:
            return refusal
    if view.overdue >> slot & 1:
        return ReplyError(IN_DOUBT)
    if slot in view.migrating or slot in view.importing:
        decided, error = _while_moving(view, settings, slot, owner, keys, asker, missing)
        if decided:
            return error
    if _serves(view, owner, asker):
        late = owner.id != view.myself and (asker.late or view.unreadable >> slot & 1) and not asker.shard_channels
        return redirect("ASK", slot, owner, settings, asker.tls) if late else None
    return redirect("MOVED", slot, owner, settings, asker.tls)


def _while_down(settings: Settings, asker: RequestTraits) -> ReplyError | None:
    if asker.shard_channels:
        return None if settings.allow_pubsubshard_when_down else ReplyError(CLUSTER_DOWN)
    if not settings.allow_reads_when_down:
        return ReplyError(CLUSTER_DOWN)
    if asker.write:
        return ReplyError("CLUSTERDOWN The cluster is down and only accepts read commands")
    return None


def _while_moving(
    view: ClusterView,
    settings: Settings,
    slot: int,
    owner: Node,
    keys: Sequence[bytes],
    asker: RequestTraits,
    missing: Callable[[bytes], bool],
) -> tuple[bool, ReplyError | None]:
    """Whether the slot's migration state decides the route, and if so: None to serve, or the error."""
    target = view.migrating.get(slot) if owner.id == view.myself else None
    importing = target is None and slot in view.importing and view.me.is_primary
    if target is None and not importing:
        return False, None
    if asker.migrate:
        return True, None
    if asker.across:
        return True, ReplyError(_TRYAGAIN)
    absent = 0 if asker.shard_channels else sum(1 for key in keys if missing(key))
    if target is not None and absent:
        if absent < len(keys):
            return True, ReplyError(_TRYAGAIN)
        return True, redirect("ASK", slot, view.nodes[target], settings, asker.tls)
    if importing and asker.asking:
        if absent and any(key != keys[0] for key in keys):
            return True, ReplyError(_TRYAGAIN)
        return True, None
    return False, None


def refuse_waiting(view: ClusterView, settings: Settings, slot: int, asker: RequestTraits) -> ReplyError | None:
    """Route a client that is blocked on keys of ``slot`` again, after the view has changed.

    None: it stays blocked. While the cluster is down even readers are unblocked, since no write can arrive.
    """
    if view.state != "ok":
        return ReplyError(CLUSTER_DOWN)
    if view.overdue >> slot & 1:
        return ReplyError(IN_DOUBT)
    owner = view.owner_of(slot)
    if slot in view.importing or (owner is not None and _serves(view, owner, asker)):
        return None
    if owner is None:
        return ReplyError("CLUSTERDOWN Hash slot not served")
    return redirect("MOVED", slot, owner, settings, asker.tls)


def _serves(view: ClusterView, owner: Node, asker: RequestTraits) -> bool:
    """Whether this node serves a slot of ``owner``."""
    if owner.id == view.myself:
        return True
    # A replica serves reads of its primary's slots to clients that accept stale data.
    consents = asker.readonly or asker.shard_channels
    return consents and view.me.is_replica and not asker.write and view.me.primary == owner.id


def redirect(word: str, slot: int, node: Node, settings: Settings, tls: bool = False) -> ReplyError:
    """``MOVED`` or ``ASK`` to a node's preferred endpoint."""
    endpoint = node.ip
    if settings.preferred_endpoint is Endpoint.HOSTNAME:
        endpoint = node.hostname or "?"
    elif settings.preferred_endpoint is Endpoint.UNKNOWN:
        endpoint = ""
    return ReplyError(f"{word} {slot} {endpoint}:{client_port(node, tls)}")


def client_port(node: Node | Location, tls: bool) -> int:
    """The node's TLS or plain client port, or the other one if it has only that."""
    return (node.tls_port or node.port) if tls else (node.port or node.tls_port)


def served_bitmap(view: ClusterView) -> bytes:
    """A table by slot: 1 if an ordinary request is served here without further checks, 0 if ``route`` decides.

    All 0 while the cluster is down; a migrating or importing slot is 0. 16384 bytes, about 30 us to make.
    """
    return _settled(view, view.me)


def imported_slots(view: ClusterView) -> frozenset[int]:
    """The importing slots, where single-key requests are served after ASKING. Empty while the cluster is down."""
    if not view.importing or view.state != "ok" or not view.me.is_primary:
        return frozenset()
    return frozenset(slot for slot in view.importing if view.assigned >> slot & 1 and slot not in view.migrating)


def exported_slots(view: ClusterView) -> frozenset[int]:
    """The slots on which MIGRATE runs on this node, whether or not the keys exist."""
    return frozenset(view.migrating) if view.migrating and view.state == "ok" and view.me.is_primary else frozenset()


def readable_bitmap(view: ClusterView) -> bytes:
    """Like ``served_bitmap``, for READONLY clients of a replica: its primary's slots. All 0 on a primary."""
    primary = view.nodes.get(view.me.primary) if view.me.is_replica and view.me.primary is not None else None
    return _table(0) if primary is None else _settled(view, primary)


def _settled(view: ClusterView, owner: Node) -> bytes:
    slots = owner.slots & ~view.unreadable if view.state == "ok" else 0
    if view.migrating or view.importing:
        slots &= ~bitmap_of([*view.migrating, *view.importing])
    return _table(slots)


@lru_cache(maxsize=4)
def _table(slots: int) -> bytes:
    """A slot set as a table. A recently used set returns the same object."""
    former, table = _latest
    changed = former ^ slots
    if changed.bit_count() <= _FEW:
        patched = bytearray(table)
        for slot in slots_of(changed):
            patched[slot] ^= 1
        made = bytes(patched)
    else:
        made = format(slots, f"0{SLOTS}b")[::-1].encode().translate(_BITS_TO_FLAGS)
    _latest[:] = slots, made
    return made
