"""Whether a node answers clients as its role requires, or why not. INFO, errors and the probes all give this."""

from ..cluster.phases import IS_LOADING, Phase, Reason, ReasonCode, Standing
from .context import Context
from .late_modules import quorum_replies


def standing(ctx: Context) -> Standing:
    """The cluster machine's standing (``cluster/serving.py``), with what only the engine knows."""
    readiness, replication, cluster = ctx.readiness, ctx.replication, ctx.sharding.cluster
    if replication.stopping.waiting:
        return Standing(Phase.STOPPING, Reason("it is shutting down", ReasonCode.STOPPING))
    if readiness.loading or not replication.restored:
        return Standing(Phase.LOADING, IS_LOADING)
    alone = Standing(Phase.FOLLOWING if replication.is_replica else Phase.SERVING)
    phase, reason = alone if cluster is None else cluster.machine.standing
    if readiness.busy is not None and (script := ctx.scripts.running) is not None:
        kind = "function" if script.is_function else "script"
        reason = Reason(f"it is busy with the {kind} {script.name}", ReasonCode.BUSY_SCRIPT)
    elif readiness.disk_fault is not None:
        error = readiness.disk_fault.removeprefix("MISCONF ")
        reason = Reason(f"it cannot write to its disk: {error}", ReasonCode.DISK_FAULT)
    elif replication.sync_refusal:
        reason = Reason(f"it keeps its data, because {replication.sync_refusal}", ReasonCode.REFUSES_SYNC)
    elif replication.stale and phase is not Phase.GIVEN_UP:
        reason = Reason("it is not in step with its primary", ReasonCode.STALE)
    elif not reason and readiness.lacks_replicas and replication.quorum_acks.waits:
        reason = quorum_replies.TOO_FEW_REPLICAS
    return Standing(phase, reason)
