"""INFO replication."""

from typing import TYPE_CHECKING

from ....config import Config
from ....replication.primary import Phase
from ....replication.replica import ReplicaLink, State
from ....resp.info_text import one_word
from ....state import late_modules as late
from ....state.context import Context
from ....state.world import Facts
from ..peer_addresses import primary_address, replica_address
from .fields import Fields, two_decimals

if TYPE_CHECKING:
    from ....cluster.machine import ClusterMachine


def replication(ctx: Context, facts: Facts) -> Fields:
    """The fields of the section."""
    state = ctx.replication
    state.flush()
    history, hides_cluster = state.history, "by_endpoint" in facts
    yield "role", "master" if state.address is None else "slave"
    if state.address is not None:
        yield from _primary(ctx, hides_cluster=hides_cluster)
    yield "connected_slaves", len(state.primary)
    config = ctx.config
    if config.min_replicas_to_write and config.min_replicas_max_lag:
        yield "min_slaves_good_slaves", state.downstream.good_replicas()
    for number, replica in enumerate(state.primary.replicas.values()):
        if replica.phase is not None:
            lag = replica.lag(ctx.now) if replica.phase is Phase.ONLINE else 0
            host, port = replica_address(ctx, replica, hides_cluster=hides_cluster)
            yield (
                f"slave{number}",
                f"ip={one_word(host)},port={port},state={replica.shown_phase},offset={replica.acked},lag={lag}",
            )
    if ctx.sharding.cluster is not None and config.durability == "quorum":
        yield from _durability(ctx, ctx.sharding.cluster.machine)
    elif ctx.sharding.cluster is not None:
        no_quorum = ctx.sharding.cluster.machine.why_no_quorum or late.quorum_agreement.ABOUT_TO_BEGIN
        yield "shardkv_no_quorum_because", no_quorum.text
        yield "shardkv_no_quorum_code", no_quorum.cause.value
    yield "master_failover_state", state.failover.state
    yield "master_replid", history.id
    yield "master_replid2", history.id2
    yield "master_repl_offset", history.offset
    yield "second_repl_offset", history.second_offset
    backlog = history.backlog
    yield "repl_backlog_active", int(backlog is not None)
    yield "repl_backlog_size", config.repl_backlog_size
    yield "repl_backlog_first_byte_offset", 0 if backlog is None else backlog.first
    yield "repl_backlog_histlen", 0 if backlog is None else backlog.length


def _durability(ctx: Context, machine: ClusterMachine) -> Fields:
    """The in-sync set, and the copies that replies wait for: a copy is awaited before it joins the set."""
    state, answers = ctx.replication, ctx.replication.quorum_acks
    order = answers.order
    yield "durability", "quorum"
    yield "durability_derived", int(not ctx.config.is_given(Config.durability))
    if state.address is not None:
        yield "durability_in_sync", int(machine.is_in_sync)
        yield "durability_standby", int(machine.is_standby)
        yield "durability_may_be_forced", int(machine.may_be_forced)
        return
    yield "durability_state", "refusing" if order.refuses_all else "waiting" if order.copies is None else "agreed"
    yield "durability_copies_in_sync", machine.copies_in_sync
    yield "durability_answered_offset", answers.released
    for number, copy in enumerate(order.copies or ()):
        yield f"durability_copy{number}", f"node={copy.node},offset={answers.acknowledged_by(copy)}"


def _primary(ctx: Context, *, hides_cluster: bool) -> Fields:
    """A replica's fields about its primary."""
    state = ctx.replication
    link, now, config = state.link, ctx.time.stopwatch(), ctx.config
    up = link is not None and link.state is State.CONNECTED
    applied = state.history.offset if state.history.known else 1
    unapplied = 0 if state.feed_in is None else state.feed_in.unapplied
    yield from zip(("master_host", "master_port"), primary_address(ctx, hides_cluster=hides_cluster), strict=True)
    yield "master_link_status", "up" if up else "down"
    yield "master_last_io_seconds_ago", int(now - link.last_io) if up and link is not None else -1
    yield "master_sync_in_progress", int(link is not None and link.state.syncing)
    yield "slave_read_repl_offset", applied + unapplied
    yield "slave_repl_offset", applied
    if link is not None and link.state.syncing:
        yield from _transfer(link, now)
    yield "master_current_sync_attempts", 0 if link is None else link.attempts
    yield "master_total_sync_attempts", 0 if link is None else link.attempts_in_all
    since = None if link is None else link.up_since if up else link.down_since
    yield f"master_link_{'up' if up else 'down'}_since_seconds", -1 if since is None else int(now - since)
    yield "total_disconnect_time_sec", 0 if link is None else int(link.seconds_down(now))
    # Sentinel never promotes a replica with priority 0, which protects against an incomplete copy.
    yield "slave_priority", config.replica_priority if up or state.history.known else 0
    yield "slave_read_only", int(config.replica_read_only)
    yield "replica_announced", int(config.replica_announced)


def _transfer(link: ReplicaLink, now: float) -> Fields:
    """The progress of the snapshot transfer. A diskless transfer reports a size of 0, as in Redis."""
    size, read = link.transfer_size or 0, link.transfer_read
    yield "master_sync_total_bytes", size
    yield "master_sync_read_bytes", read
    yield "master_sync_left_bytes", size - read
    yield "master_sync_perc", two_decimals(100 * read / size if size else 0)
    yield "master_sync_last_io_seconds_ago", int(now - link.last_io)
