"""INFO clients, from running totals and the few clients that they do not cover."""

from ....state.context import Context
from ....state.world import Facts
from .fields import Fields


def clients(ctx: Context, facts: Facts) -> Fields:
    """The fields of the section."""
    notable, observers = ctx.clients.sessions.notable_ones(), ctx.observers
    waiting = observers.waiting
    held = waiting.count_clients() + sum(session.shown_blocked - (session.blocked is not None) for session in notable)
    largest_input, largest_output = ctx.clients.limits.largest_buffers(notable)
    return [
        ("connected_clients", len(ctx.clients.sessions) - sum(session.is_replica for session in notable)),
        ("cluster_connections", 0 if ctx.sharding.cluster is None else ctx.sharding.cluster.link_totals()[0]),
        ("maxclients", ctx.config.maxclients),
        ("client_recent_max_input_buffer", largest_input),
        ("client_recent_max_output_buffer", largest_output),
        ("blocked_clients", held),
        ("tracking_clients", len(observers.messages.tracking.clients)),
        ("pubsub_clients", len(observers.messages.channels.subscribed)),
        ("watching_clients", observers.watches.clients),
        ("clients_in_timeout_table", waiting.timed),
        ("total_watched_keys", len(observers.watches)),
        ("total_blocking_keys", waiting.keys),
        ("total_blocking_keys_on_nokey", len(waiting.group_readers)),
    ]
