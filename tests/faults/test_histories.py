"""A short run of ``tests.faults.histories``: each kind of fault once, with transactions before, during and after."""

import pytest

from tests.faults.histories.clients import Workload
from tests.faults.histories.deployments import DEPLOYMENTS
from tests.faults.histories.run import RECOVERY, let_clients_work, run
from tests.faults.storm import Storm
from tests.faults.world import NODE_TIMEOUT_MS, TAGS
from tests.support.processes import wait_for

pytestmark = [pytest.mark.wire, pytest.mark.extended]


def each_fault_once(storm: Storm, load: Workload) -> None:
    let_clients_work(load)
    for whole in (True, False):
        storm.move_a_slot(whole=whole).join()
        let_clients_work(load)
    for name, tag in zip(("killed", "frozen", "cut off"), TAGS, strict=True):
        if name != "cut off" or load.world.network:
            wait_for(lambda tag=tag: load.world.shard_of(tag), RECOVERY)
            storm.strike(name, load.world.shard_of(tag)[0], 1.5 * NODE_TIMEOUT_MS / 1000)
            let_clients_work(load)


@pytest.mark.parametrize("deployment", ["quorum"])
def test_histories_are_strictly_serializable_through_faults(deployment: str, seed: int) -> None:
    verdict = run(DEPLOYMENTS[deployment], seed, each_fault_once)
    assert not verdict.anomalies, str(verdict)
