"""Gives an in-process engine the state machine of a cluster whose other nodes do not run."""

from collections.abc import Sequence
from random import Random
from types import SimpleNamespace
from typing import Any, cast

from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.settings import Settings
from shardkv.cluster.shared.shared_config import SharedConfig
from shardkv.cluster.topology.nodes import FAIL, MASTER, SLAVE, Node, bitmap_of_range
from shardkv.cluster.topology.view import ClusterView
from shardkv.engine.engine import Engine


def paint(engine: Engine, view: ClusterView, jobs: Sequence[object] = ()) -> None:
    """Let an engine see this cluster, with these slot migrations."""
    machine = ClusterMachine(view, Settings(), Random(0), 0.0)
    migrations = SimpleNamespace(slot_migrations=lambda: list(jobs))
    port = SimpleNamespace(
        machine=machine, view=machine.view, migrations=migrations, links_exceeded=lambda: 0, link_totals=lambda: (0, 0)
    )
    port.shared = SimpleNamespace(config=SharedConfig())
    engine.sharding.cluster = cast(Any, port)


def thirty_shards() -> ClusterView:
    """With a replica each; the eleventh primary has failed, and the last four slots are unassigned."""
    ids = [f"{number:040x}" for number in range(60)]
    view = ClusterView.alone(Node(ids[0], "10.0.0.1", 7000, 17000)).with_nodes(
        Node(
            ids[number],
            f"10.0.{number % 6}.{number}",
            7000,
            17000,
            flags=SLAVE if number % 2 else MASTER,
            primary=ids[number - 1] if number % 2 else None,
        )
        for number in range(1, 60)
    )
    for shard in range(30):
        view = view.assign(ids[2 * shard], bitmap_of_range(shard * 546, shard * 546 + 545))
    return view.flag(ids[20], on=FAIL)
