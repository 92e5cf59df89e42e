"""Each scene of ``crossings`` once. ``make faults`` plays them for minutes, with a new seed."""

import os
from random import Random

import pytest

from shardkv.engine.modules.tables import load_config
from tests.support.engine_client import EngineClient

from .crossings.run import Run
from .crossings.scenes import SCENES, play
from .crossings.workload import Workload

SEED = int(os.environ.get("SHARDKV_SEED") or 1)


@pytest.mark.wire
@pytest.mark.extended
def test_the_cluster_stays_equal_to_its_model_in_every_scene():
    with Run(SEED) as run:
        for name in SCENES:
            print(f"SHARDKV_SEED={SEED}: {name}")
            play(run, name)


def test_the_workload_writes_every_type():
    config = load_config([])
    client, workload, types = EngineClient(config=config), Workload(Random(SEED)), set()
    for _ in range(1000):
        for words in workload.write("tag"):
            client.raw(*words)
            types.add(client("TYPE", words[1]))
    assert types >= {"string", "hash", "list", "set", "zset", "stream", "array", "bitmap", *config.module_types}
