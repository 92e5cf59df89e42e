"""Each kind of restart once. ``make faults`` plays random rounds for minutes, with a new seed."""

import os

import pytest

from . import restarts

SEED = int(os.environ.get("SHARDKV_SEED") or 1)
ROUNDS = (
    ([restarts.backup], restarts.shard_stops),
    ([restarts.rewrite, restarts.eviction], restarts.one_crashes),
    ([restarts.failover, restarts.migration], restarts.file_is_edited),
    ([], restarts.role_changes_during_loading),
)


@pytest.mark.wire
@pytest.mark.extended
@pytest.mark.parametrize("snapshots", [False, pytest.param(True, marks=pytest.mark.long)])
def test_every_replica_equals_its_primary_after_each_kind_of_restart(snapshots):
    print(f"SHARDKV_SEED={SEED}")
    run = restarts.Run(SEED, snapshots=snapshots)
    with run.cluster:
        for events, restart in ROUNDS:
            run.play(events, restart)
