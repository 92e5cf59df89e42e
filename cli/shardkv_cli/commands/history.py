"""``shardkv-admin history``: lists the writes that the nodes' histories have, or erases those."""

from datetime import datetime

import click

from shardkv.persist.aof.history import earliest
from shardkv.utf8 import to_bytes

from ..access import Access
from ..address import Address, address_word
from ..client import all_or_first_failure, connect, each
from ..cluster.change_options import changing_options
from ..confirmation import confirmed
from ..exits import Failure, Unchanged, Unverified, run
from ..files.point_in_time import shown_time
from ..files.rdb_walk import readable
from ..history.sources import Source, slots_to_cover, sources_in, sources_on
from ..history.writes import Found, find_writes
from ..render import errors_as_json, finish
from ..server_texts import Error, says
from ..survey.asking import survey
from ..survey.reports import Survey
from ..survey.view import parse_info


@click.command("history")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.argument("pattern", required=False)
@click.option("--erase", is_flag=True, help="Delete the history of all nodes. Their present AOFs stay.")
@changing_options
def history(
    address: Address, pattern: str | None, erase: bool, yes: bool, dry_run: bool, access: Access, as_json: bool
) -> None:
    """List the writes to the keys of a glob-style PATTERN with their times, in the cluster or server of HOST:PORT.

    FLUSHALL, FLUSHDB and SWAPDB are always listed, once for each shard. A key that has expired, was evicted or was
    moved by MIGRATE shows as DEL or UNLINK. The nodes need aof-timestamp-enabled yes. Exit code 3 means that the list
    may be incomplete.
    """
    if erase == (pattern is not None):
        raise click.UsageError("give either a PATTERN or --erase")
    with errors_as_json(as_json, command="history", result="failed"):
        seen = run(lambda: _survey_of_cluster(address, access))
        if pattern is None:
            _erase(address, seen, access, yes=yes, dry_run=dry_run, as_json=as_json)
            return
        sources = run(lambda: sources_on(address, "", access) if seen is None else sources_in(seen, access))
        if earliest(source.period for source in sources) is None:
            needs = "a release of shardkv that keeps one, an AOF and aof-timestamp-enabled yes"
            raise Failure(f"{address} has no history: that needs {needs}")
        writes, faults, since = run(lambda: find_writes(sources, slots_to_cover(seen), to_bytes(pattern), access))
    faults += _shards_without_history(seen, sources)
    if not as_json:
        click.echo("".join(f"{_line(write)}\n" for write in writes), nl=False)
    line = f"{len(writes)} write(s). The history has no gap since {shown_time(since)}."
    listed = list(map(_document, writes)) if as_json else []
    finish("history", "partial" if faults else "done", as_json, line, since=since, writes=listed, warnings=faults)
    if faults:
        raise Unverified(f"the list may be incomplete: {'; '.join(faults)}")


async def _survey_of_cluster(address: Address, access: Access) -> Survey | None:
    """None for a standalone server. Raises Failure."""
    async with connect(address, access) as client:
        is_cluster = parse_info(await client.text("INFO", "cluster")).get("cluster_enabled") == "1"
    return await survey(address, access) if is_cluster else None


def _shards_without_history(seen: Survey | None, sources: list[Source]) -> list[str]:
    nodes, read = () if seen is None else seen.nodes, {source.node for source in sources}
    covered = {node.line.primary or node.line.id for node in nodes if node.line.id in read}
    return [
        f"the shard of {node.address} has no history"
        for node in nodes
        if node.line.slots and node.line.id not in covered
    ]


def _line(write: Found) -> str:
    time = "(no timestamp)" if write.second is None else str(datetime.fromtimestamp(write.second))
    return f"{time:19}  db{write.database}  {write.command} {readable(write.key or b'')}".rstrip(" ")


def _document(write: Found) -> dict[str, object]:
    key = None if write.key is None else readable(write.key)
    return {"time": write.second, "db": write.database, "command": write.command, "key": key}


def _erase(address: Address, seen: Survey | None, access: Access, *, yes: bool, dry_run: bool, as_json: bool) -> None:
    async def erase(node: Address) -> int:
        async with connect(node, access) as client:
            if says(await client.call("AOFHISTORY", "LIST"), Error.UNKNOWN_COMMAND):
                return 0
            return await client.number("AOFHISTORY", "ERASE")

    if seen is not None and seen.silent:
        raise Unchanged(f"{', '.join(str(node.address) for node in seen.silent)} cannot be reached, and would keep it")
    nodes = [address] if seen is None else [node.address for node in seen.nodes]
    if dry_run:
        finish("history", "planned", as_json, f"Would erase the history of {len(nodes)} node(s).", nodes=len(nodes))
        return
    confirmed(f"Erase the history of {len(nodes)} node(s), so that no mistake in it can be undone?", yes=yes)
    erased = sum(all_or_first_failure(run(lambda: each(nodes, erase))))
    finish("history", "done", as_json, f"{erased} earlier AOF(s) erased on {len(nodes)} node(s).", erased=erased)
