"""During a rolling upgrade, keeps data from being created that an older replica would drop."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from ..errors import ReplyError
from ..persist.rdb.opcodes import VERSION_MEMBER_TIMES
from ..persist.rdb.versions import version_of

if TYPE_CHECKING:
    from ..replication.primary import Replica
    from .context import Context


#: The only module, and the only type of a module, that versions before 0.1.0 (06737c1) have.
RELEASED_MODULE: Final = "vectorset"


def outdated_replica(ctx: Context, *, for_8_12: bool = False) -> Replica | None:
    """A connected replica that runs a shardkv before 0.1.0 (06737c1), or with ``for_8_12`` one before 0.9.0.

    It is known by its capabilities, or as a member of the cluster. Redis does not announce its version.
    """
    for replica in ctx.replication.primary.replicas.values():
        if replica.port and not (replica.reads_8_12 if for_8_12 else replica.reads_extended):
            members = () if ctx.sharding.cluster is None else ctx.sharding.cluster.view.nodes.values()
            if replica.reads_redis or any(replica.port in (node.port, node.tls_port) for node in members):
                return replica
    return None


def require_current_replicas(ctx: Context, feature: str) -> None:
    """Raises ReplyError while there is an outdated replica. Call it before the first change."""
    replica = outdated_replica(ctx)
    if replica is not None and not ctx.applying_stream:
        raise _refusal(replica, feature)


def require_replicas_of_8_12(ctx: Context, feature: str) -> None:
    """The same for a feature of Redis 8.12. It also refuses a write that a slot migration passes on."""
    replica = outdated_replica(ctx, for_8_12=True)
    if replica is not None and not ctx.session.is_primary:
        raise _refusal(replica, feature)


def require_replicas_for(ctx: Context, value: Any) -> None:
    """The same for a value that arrives whole, if it needs a format of Redis 8.12."""
    if max(version_of(value), getattr(value, "dump_version", 0)) == VERSION_MEMBER_TIMES:
        require_replicas_of_8_12(ctx, f"this kind of {value.type_name} value")


def _refusal(replica: Replica, feature: str) -> ReplyError:
    address = f"{replica.shown_address}:{replica.port}"
    return ReplyError(f"ERR replica {address} runs an earlier shardkv without {feature}; upgrade it first")
