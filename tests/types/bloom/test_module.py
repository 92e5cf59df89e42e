"""The checks of all modules, and the types on real nodes."""

import re
from pathlib import Path

import pytest

import shardkv
from shardkv.testing import check_module
from shardkv.types.bloom import module
from tests.support.engine_client import EngineClient, decode
from tests.types.bloom.workload import KEYS, workload


def test_the_module_passes_the_checks() -> None:
    requests = workload(1, 600)
    shortest = {words[0]: words for words in sorted(requests, key=len, reverse=True)}
    check_module(module, [*requests[:60], *shortest.values(), "CMS.INITBYPROB p 0.1 0.1", "TDIGEST.RESET {k}td1"])


def test_the_example_of_the_manual_runs() -> None:
    page = (Path(__file__).parents[3] / "docs" / "probabilistic.md").read_text()
    (example,) = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    exec(example, {})


@pytest.mark.wire
def test_values_survive_a_slot_migration_and_a_failover() -> None:
    requests, model = workload(2, 400), EngineClient()
    model.pipeline(*requests)
    expected = [decode(model.raw("DUMP", key)) for key in KEYS]
    with shardkv.Cluster(shards=3, replicas=1) as cluster:
        source = cluster.primary_of("k")
        with source.client() as client, client.pipeline(transaction=False) as pipeline:
            for words in requests:
                pipeline.execute_command(*words)
            pipeline.execute(raise_on_error=False)
        cluster.reshard("k", next(node for node in map(cluster.primary_of, "abc") if node is not source))
        cluster.failover("k")
        with cluster.primary_of("k").client() as client:
            assert [client.dump(key) for key in KEYS] == expected
