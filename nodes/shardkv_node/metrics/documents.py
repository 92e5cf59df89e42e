"""The dashboard's JSON documents: the node, its cluster and its slow log. Each requires permission for the equivalent
command, and is built in steps between which clients are served.
"""

import json
from collections.abc import Callable, Iterator
from typing import Any, Final

from shardkv.cluster.peers import Liveness
from shardkv.cluster.topology.nodes import Node, ranges_of
from shardkv.cluster.topology.view import ClusterView
from shardkv.commands.server.info.info import SECTIONS
from shardkv.engine.engine import Engine
from shardkv.observation.monitor_line import quoted

from ..losses import what_can_be_lost
from .history import COLUMNS, KEPT, STEP_SECONDS, History

#: Sections of INFO that cost the same however many clients and keys there are.
_SECTIONS: Final = ("Server", "Persistence", "Replication")
#: How many slow log entries are shown, and how much of each.
SLOW: Final = 50
SLOW_TEXT: Final = 1000
#: Cluster nodes serialized per step.
NODES: Final = 50
#: How many finished migrations are listed.
ENDED: Final = 20

_UNHEARD: Final = Liveness(connected=False)

type Document = Callable[[Engine, History, int], Iterator[bytes]]


def node(engine: Engine, history: History, after: int) -> Iterator[bytes]:
    """The node: parts of INFO under their names, calls and microseconds of each command, and samples from number
    ``after`` on."""
    facts = engine.world.facts()
    config = engine.config
    newest = engine.statistics.instruments.slow_log.newest(1)
    document: dict[str, Any] = {
        "info": {name: value for title in _SECTIONS for name, value in SECTIONS[title](engine.context, facts)},
        "losses": what_can_be_lost(engine),
        "maxmemory": config.maxmemory,
        "maxmemory_policy": str(config.maxmemory_policy),
        "system_memory": facts["memory_total"],
        "slow_commands": newest[0].id + 1 if newest else 0,
        "slower_than_us": config.slowlog_log_slower_than,
        "latency_tracking": config.latency_tracking,
        "columns": COLUMNS,
        "step_seconds": STEP_SECONDS,
        "kept": KEPT,
        "next": history.next,
    }
    yield _json(document)[:-1]
    used = {
        name: [stats.calls, round(stats.microseconds), stats.failed]
        for name, stats in engine.statistics.stats.by_command.items()
        if stats.calls
    }
    yield b',"commands":' + _json(used)
    yield b',"samples":' + history.since(after) + b"}"


def cluster(engine: Engine, history: History, after: int) -> Iterator[bytes]:
    """The cluster as this node sees it, and the slots that move to or from this node; null where there is none."""
    port = engine.sharding.cluster
    if port is None:
        yield b"null"
        return
    view, seen = port.machine.view, port.machine.liveness()
    jobs = port.migrations.slot_migrations()
    ended = [job for job in jobs if job.over][-ENDED:]
    document = {
        "state": view.state,
        "epoch": view.current_epoch,
        "myself": view.myself,
        "migrations": [_migration(job) for job in jobs if not job.over or job in ended],
        "open_slots": {
            "migrating": dict(sorted(view.migrating.items())),
            "importing": dict(sorted(view.importing.items())),
        },
    }
    yield _json(document)[:-1] + b',"nodes":['
    nodes = list(view.nodes.values())
    for start in range(0, len(nodes), NODES):
        some = b",".join(_json(_node(one, seen.get(one.id, _UNHEARD), view)) for one in nodes[start : start + NODES])
        yield some if start == 0 else b"," + some
    yield b"]}"


def _node(node: Node, seen: Liveness, view: ClusterView) -> dict[str, Any]:
    recorded = view.in_sync.get(node.shard_id)
    return {
        "id": node.id,
        "ip": node.ip,
        "port": node.port or node.tls_port,
        "hostname": node.hostname,
        "zone": node.zone,
        "flags": node.flag_text.split(","),
        "primary": node.primary,
        "epoch": node.config_epoch,
        "slots": list(ranges_of(node.slots)),
        "keys": seen.keys,
        "connected": seen.connected,
        "in_sync": recorded.names(node.id) if recorded is not None and recorded.copies else None,
    }


def _migration(job: Any) -> dict[str, Any]:
    """A line of CLUSTER GETSLOTMIGRATIONS."""
    return {
        "name": job.name,
        "operation": job.operation,
        "slots": list(ranges_of(job.slots)),
        "source": job.source,
        "target": job.target,
        "created": job.created,
        "updated": job.updated,
        "state": job.state,
        "message": job.message,
        "remaining": job.remaining,
    }


def slow_commands(engine: Engine, history: History, after: int) -> Iterator[bytes]:
    """The newest entries of the slow log, as MONITOR would show them."""
    yield _json(
        [
            {
                "id": entry.id,
                "at": entry.at,
                "us": entry.amount,
                "command": _shortened(" ".join(map(quoted, entry.words))),
                "client": entry.address,
                "name": entry.name.decode("utf-8", "backslashreplace"),
            }
            for entry in engine.statistics.instruments.slow_log.newest(SLOW)
        ]
    )


def _shortened(text: str) -> str:
    return text if len(text) <= SLOW_TEXT else f"{text[:SLOW_TEXT]}…"


def _json(value: Any) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


#: The documents by path, each with the command that the user needs permission for.
DOCUMENTS: Final[dict[bytes, tuple[Document, str]]] = {
    b"/node.json": (node, "info"),
    b"/cluster.json": (cluster, "cluster|nodes"),
    b"/slow.json": (slow_commands, "slowlog|get"),
}
