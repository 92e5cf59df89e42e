"""INFO clients, computed in one pass because there may be ten thousand sessions."""

from __future__ import annotations

from ....state.context import Context
from ....state.world import Facts
from .fields import Fields


def clients(ctx: Context, facts: Facts) -> Fields:
    """The fields of the section."""
    connected = held = tracking = subscribed = watching = timed = longest_input = longest_output = 0
    waiting: dict[tuple[int, bytes], bool] = {}  #: blocking keys; True if deleting one unblocks a client
    for session in ctx.clients.sessions.values():
        if not session.is_replica:
            connected += 1
        if session.tracking is not None:
            tracking += 1
        if session.channels or session.patterns or session.shard_channels:
            subscribed += 1
        if session.watching:
            watching += 1
        if session.query_pending > longest_input:
            longest_input = session.query_pending
        if session.unsent_peak > longest_output:
            longest_output = session.unsent_peak
        held += session.shown_blocked
        blocked = session.blocked
        if blocked is not None:
            timed += blocked.deadline is not None
            minds = blocked.command.name == "xreadgroup"
            for key in blocked.keys:
                place = (blocked.db.index, key)
                waiting[place] = minds or waiting.get(place, False)
    return [
        ("connected_clients", connected),
        ("cluster_connections", 0 if ctx.sharding.cluster is None else len(ctx.sharding.cluster.links())),
        ("maxclients", ctx.config.maxclients),
        ("client_recent_max_input_buffer", longest_input),
        ("client_recent_max_output_buffer", longest_output),
        ("blocked_clients", held),
        ("tracking_clients", tracking),
        ("pubsub_clients", subscribed),
        ("watching_clients", watching),
        ("clients_in_timeout_table", timed),
        ("total_watched_keys", len(ctx.observers.watches)),
        ("total_blocking_keys", len(waiting)),
        ("total_blocking_keys_on_nokey", sum(waiting.values())),
    ]
