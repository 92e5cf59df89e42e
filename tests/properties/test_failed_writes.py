"""A sound write that finds other data than its primary had is skipped, so every AOF that a node has written opens."""

from random import Random

import pytest

from shardkv.engine.replication.aof_replay import Replay
from tests.faults.boundaries.cases import KEYS, command_examples
from tests.support.engine_client import EngineClient


@pytest.mark.extended
def test_writes_in_any_order_and_on_any_keys_never_stop_a_replay(seed):
    writer, rng = EngineClient(), Random(seed)
    sent = writer.propagated()
    for example in command_examples():
        command = writer.engine.commands.look_up(example.words)
        if example.setup and command.is_write:
            writer.other().pipeline(["FLUSHALL"], *example.setup, ["MULTI"], example.words, ["EXEC"])
    writes = [words for words in dict.fromkeys(map(tuple, sent)) if len(words) > 1 and words[0] != b"SELECT"]
    writes += [(b"COPY", *map(str.encode, rng.sample(list(KEYS), 2)), b"REPLACE") for _ in KEYS]
    reader = EngineClient()
    reader.engine.time.begin(reader.now, applying_stream=True)
    replay = Replay(reader.engine)
    for _ in range(20):
        replay.feed([[b"FLUSHALL"], *map(list, rng.choices(writes, k=1000))])
    assert replay.refusals > 1000
