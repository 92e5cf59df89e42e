"""Says which acknowledged writes a cluster can lose with the options that are in force. No I/O."""

from collections.abc import Iterator, Sequence

from shardkv.persist.losses import ON_DISK, WITH_QUORUM, Persistence, without_quorum

from ..survey.reports import AnsweringNode, Survey


def what_can_be_lost(seen: Survey) -> Iterator[str]:
    """Whole sentences about a crash, a failover and a lost disk. The least safe primary decides."""
    primaries = [shard[0] for shard in seen.live_shards()]
    if not primaries:
        return
    yield _in_crash(primaries)
    if local := [node for node in primaries if not node.quorum]:
        yield _without_quorum(local[0])
    elif any(len(shard) > 1 for shard in seen.live_shards()):
        yield WITH_QUORUM
    if not local and not all(node.min_replicas for node in primaries):
        yield "While a shard has no replica in sync, its writes are on one disk. min-replicas-to-write 1 refuses them."


def _in_crash(primaries: Sequence[AnsweringNode]) -> str:
    if silent := next((node for node in primaries if node.persistence is None), None):
        return f"What a crash of {silent.address} loses depends on its options appendonly and appendfsync."
    ways = {node.persistence for node in primaries}
    return next(ON_DISK[way] for way in reversed(Persistence) if way in ways)


def _without_quorum(primary: AnsweringNode) -> str:
    if primary.no_quorum is None:
        return without_quorum(f"{primary.address} does not wait for its replicas")
    return without_quorum(primary.no_quorum.text)
