"""Keeps the encoded replies of CLUSTER SLOTS, SHARDS and NODES for as long as they are true.

After a failover all clients ask for them at once.
"""

from __future__ import annotations  # NamedTuple would evaluate them, and so import a late module.

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

from ...resp.encoder import encode
from ...resp.replies import Encoded, Reply, Verbatim
from ..late_modules import describe

if TYPE_CHECKING:
    from ...cluster.machine import ClusterMachine
    from ...cluster.settings import Settings
    from ...cluster.topology.view import ClusterView


class SlotMap(NamedTuple):
    """How one of the replies is made. ``uses`` returns what it depends on besides the view and the settings."""

    build: Callable[[ClusterView, describe.Seen, Settings, bool], Reply]
    uses: Callable[[ClusterView, describe.Seen], object]


SLOTS = SlotMap(
    lambda view, seen, settings, tls: describe.slots_reply(view, seen, settings, tls),  # noqa: PLW0108  # a late import
    lambda view, seen: describe.listed_replicas(view, seen),  # noqa: PLW0108  # a late import
)
#: CLUSTER SLOTS for a client that has not named its library. Among those are phpredis, which can crash in a later
#: failover if its map lacks a replica, and redis-rb 4, whose scans skip a shard without replicas. The others leave a
#: stopping node only if the map omits it.
SLOTS_FOR_UNNAMED = SlotMap(
    lambda view, seen, settings, tls: describe.slots_reply(view, seen, settings, tls, whole_shards=True),
    lambda view, seen: describe.listed_replicas(view, seen, whole_shards=True),
)
SHARDS = SlotMap(
    lambda view, seen, settings, tls: describe.shards_reply(view, seen, settings),
    lambda view, seen: [(each.offset, each.loading, each.stopping) for each in seen.values()],
)
NODES = SlotMap(
    lambda view, seen, settings, tls: Verbatim(describe.nodes_text(view, seen, tls).encode()), lambda view, seen: seen
)


class SlotMaps:
    """The latest replies of one node, for each protocol and kind of port."""

    def __init__(self) -> None:
        self._kept: dict[tuple[SlotMap, bool, bool], tuple[int, object, Encoded]] = {}

    def reply(self, kind: SlotMap, machine: ClusterMachine, *, resp3: bool, tls: bool) -> Encoded:
        """Return a reply that is true now."""
        events, used, reply = self._kept.get((kind, resp3, tls), (-1, None, Encoded()))
        if events != machine.events:
            view, seen = machine.view, machine.liveness()
            uses = view.identity, machine.settings, kind.uses(view, seen)
            if uses != used:
                reply = Encoded(encode(kind.build(view, seen, machine.settings, tls), resp3))
            self._kept[kind, resp3, tls] = machine.events, uses, reply
        return reply
