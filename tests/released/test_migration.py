"""Slots move atomically to and from a node of the last release, with the writes that they get meanwhile."""

import pytest

from tests.released.released import LAST
from tests.support.oracle import SETTINGS
from tests.support.processes import Node, wait_for
from tests.wire.migration.filled_slots import job

pytestmark = [pytest.mark.wire, pytest.mark.extended]

OPTIONS = {**SETTINGS, "cluster_enabled": "yes", "repl_diskless_sync_delay": 0}
WRITES = "INCR n; RPUSH l x; XADD x * f v; ZINCRBY z 1 ada; HINCRBY h f 1"
COUNTS = "GET n; LLEN l; XLEN x; ZSCORE z ada; HGET h f"


def test_slots_move_there_and_back_under_writes() -> None:
    with LAST(**OPTIONS) as released, Node(**OPTIONS) as node, released.client() as old, node.client() as new:
        for epoch, (side, slots) in enumerate(((old, (0, 0)), (new, (1, 16383))), 1):
            side.must("CLUSTER", "SET-CONFIG-EPOCH", epoch)
            side.must("CLUSTER", "ADDSLOTSRANGE", *slots)
        bus_port = old.must("CLUSTER", "NODES").split()[1].split(b"@")[1].split(b",")[0]
        new.must("CLUSTER", "MEET", released.host, released.port, bus_port)
        wait_for(lambda: all(b"cluster_state:ok" in side.must("CLUSTER", "INFO") for side in (old, new)), 30)
        for count, source, target in ((2, new, old), (4, old, new)):
            source.pipeline(map(str.split, WRITES.split("; ")))
            source.must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 1)
            source.must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 2, 16383, "NODE", target.must("CLUSTER", "MYID"))
            wait_for(lambda source=source: job(source)["state"] == "streaming", 30)
            source.pipeline(map(str.split, WRITES.split("; ")))
            source.must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 0)
            wait_for(lambda: job(old)["state"] == job(new)["state"] == "success", 30)
            assert set(map(int, target.pipeline(map(str.split, COUNTS.split("; "))))) == {count}
