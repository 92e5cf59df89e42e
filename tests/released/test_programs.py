"""Programs that were written for the released version run with today's packages."""

from __future__ import annotations

import subprocess
import sys
from importlib import import_module

import pytest

from tests.released.released import V0_1, source

pytestmark = pytest.mark.wire

#: What its examples, documents and entry points import, and names that have moved since.
NAMES = """
shardkv.cluster.effects: Connect Log Send
shardkv.cluster.events: Event LinkUp Ordered Received Tick
shardkv.cluster.machine: ClusterMachine
shardkv.cluster.nodes: FAIL MASTER Node
shardkv.cluster.orders: AddSlots MeetNode
shardkv.cluster.settings: Settings
shardkv.cluster.view: ClusterView
shardkv.engine.embedded: Embedded
shardkv.errors: ReplyError
shardkv_cli.admin: main
shardkv_cli.cluster.atomic_moves: groups move_atomically
shardkv_cli.cluster.change_options: confirmed find print_lines
shardkv_cli.cluster.check: Finding check coverage examine
shardkv_cli.cluster.import_and_call: call import_keys
shardkv_cli.cluster.members: finish until
shardkv_cli.cluster.moves: Move drain rebalance reshard
shardkv_cli.cluster.moving: Mover
shardkv_cli.cluster.survey: NodeReport Survey in_order survey
shardkv_cli.cluster.view: SLOTS parse_nodes to_ranges
shardkv_cli.keeping.host_commands: add_host
shardkv_cli.node: main
shardkv_cli.render: nodes_table plan_table show
"""

#: The examples, and what each says.
SAID = {
    "cluster_in_a_test.py": "done",
    "embed_engine.py": "the worker got: [b'jobs', b'paint the fence']",
    "simulate_failure.py": "node 1 believes dead: [3], cluster is fail",
}


@pytest.mark.parametrize("line", NAMES.strip().splitlines())
def test_the_released_names_can_still_be_imported(line: str) -> None:
    module, _, names = line.partition(": ")
    assert [name for name in names.split() if not hasattr(import_module(module), name)] == []


@pytest.mark.parametrize("name", SAID)
def test_an_example_of_the_released_version_says_what_it_promised(name: str) -> None:
    words = [sys.executable, str(source(V0_1.commit) / "examples" / name)]
    done = subprocess.run(words, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    assert SAID[name] in done.stdout
