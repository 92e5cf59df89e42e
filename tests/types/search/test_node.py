"""On a real node, where indexing and long queries run in slices."""

from collections.abc import Iterator
from random import Random
from typing import Any

import pytest
import redis

from tests.support.processes import Node

from . import corpus

pytestmark = pytest.mark.wire


@pytest.fixture
def client() -> Iterator[Any]:
    with Node(save="") as node, redis.Redis(node.host, node.port, protocol=2, socket_timeout=60) as client:
        yield client


def test_a_pipeline_of_sliced_queries_sees_its_writes_and_ends(client: Any) -> None:
    rng, pipeline = Random(1), client.pipeline(transaction=False)
    pipeline.execute_command(*corpus.create("i"))
    for number in range(3000):
        pipeline.execute_command(*corpus.hset(f"d{number % 1500}", corpus.document(rng)))
    for order in [["SORTBY", "m"], *[[]] * 100] * 3:
        pipeline.execute_command("FT.SEARCH", "i", "*", *order, "TIMEOUT", 0)
    assert {reply[0] for reply in pipeline.execute()[3001:]} == {1500}


def test_the_log_has_every_deletion_of_a_drop_in_slices() -> None:
    settings: dict[str, Any] = {"save": "", "appendonly": "yes", "enable_debug_command": "yes"}
    with Node(**settings) as node, redis.Redis(node.host, node.port, protocol=2, socket_timeout=60) as client:
        ask: Any = client.execute_command
        ask("FT.CREATE", "i", "PREFIX", 1, "d", "SCHEMA", "n", "NUMERIC")
        ask("EVAL", "for n = 1, 3000 do redis.call('HSET', 'd' .. n, 'n', n) end redis.call('SET', 'kept', 1)", 0)
        ask("FT.INFO", "i")
        ask("FT.DROPINDEX", "i", "DD")
        ask("DEBUG", "LOADAOF")
        assert (ask("KEYS", "*"), ask("FT._LIST")) == ([b"kept"], [])
