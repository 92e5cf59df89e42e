"""The part of ``check`` that compares every replica with its primary, and puts the results into words."""

from collections.abc import Iterable, Iterator
from functools import partial

from ..access import Access
from ..client import all_or_first_failure, each
from ..render import Progress
from ..slots import show_ranges, to_ranges
from ..survey.comparing import KEYS_NAMED, Result, compare_shard
from ..survey.reports import NodeReport, Survey
from .findings import Finding

#: The ranges of differing slots that a finding lists.
_RANGES_NAMED = 20
_NAME_BYTES = 80


async def compare_replicas(seen: Survey, access: Access, *, data: bool, progress: Progress) -> list[Result]:
    """Compare the numbers of keys, and with ``data`` everything. Nodes that have another problem are left out."""

    async def compare(primary: NodeReport) -> list[Result]:
        replicas = [node.address for node in seen.nodes if node.line.primary == primary.line.id and _is_up(node)]
        told = partial(progress.update, f"Keys of {primary.address} compared")
        return await compare_shard(primary.address, replicas, access, data=data, progress=told) if replicas else []

    primaries = [node for node in seen.answering if node.line.slots and _is_up(node) and not node.not_ready]
    if data:  # one shard after the other, because they may share hosts
        return [result for primary in primaries for result in await compare(primary)]
    primaries = [node for node in primaries if not (node.version or "").startswith(("redis", "valkey"))]
    return [result for results in all_or_first_failure(await each(primaries, compare)) for result in results]


def _is_up(node: NodeReport) -> bool:
    return node.failure is None and node.linked


def differing_replicas(results: Iterable[Result], *, data: bool) -> Iterator[Finding]:
    """Replicas whose data differ from their primary's, or could not be compared."""
    for result in results:
        place = (str(result.replica),)
        if result.differs:
            text = f"{result.replica} differs from its primary {result.primary}: {'; '.join(_differences(result))}"
            yield Finding("data", text, place)
        if result.failure:
            text = f"{result.replica} was not compared with its primary: {result.failure}"
            yield Finding("not-compared", text, place, serious=data)
        if result.too_large:
            text = (
                f"{len(result.too_large)} key(s) of {result.replica} were compared only by type, size and TTL, because "
                f"reading them could take too long for cluster-node-timeout: {_names(result.too_large)}"
            )
            yield Finding("not-compared", text, place, serious=False)


def _differences(result: Result) -> Iterator[str]:
    for database, (expected, found) in result.counts.items():
        yield f"it has {found} keys in database {database} instead of {expected}"
    if result.slots:
        ranges = to_ranges(result.slots)
        more = " and others" if len(ranges) > _RANGES_NAMED else ""
        yield f"{len(result.slots)} slot(s) differ: {show_ranges(ranges[:_RANGES_NAMED])}{more}"
    if result.keys:
        keys = (_name(key) + (f" in database {database}" if database else "") for database, key in result.keys)
        yield f"differing keys include {', '.join(keys)}"
    if result.definitions:
        yield f"these definitions differ: {_names(result.definitions)}"


def _names(names: list[bytes]) -> str:
    return ", ".join(map(_name, names[:KEYS_NAMED])) + (" and others" if len(names) > KEYS_NAMED else "")


def _name(name: bytes) -> str:
    return repr(name[:_NAME_BYTES].decode(errors="backslashreplace"))
