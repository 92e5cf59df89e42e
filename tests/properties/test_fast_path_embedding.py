"""The fast path equals the Python commands while values cross the limits of their compact encodings, embedded or
not."""

from __future__ import annotations

from random import Random

import pytest

from tests.properties.embedding_requests import a_request
from tests.support.accounting import assert_counted
from tests.support.engine_client import EngineClient, FastPathClient

from . import fast_path_comparison as common


@pytest.mark.parametrize("sparse_max", [200, 3000, 10_000])
def test_a_hyperloglog_has_the_same_bytes_and_counts_at_every_size(sparse_max: int, seed: int) -> None:
    rng = Random(seed)
    fast_path, plain = FastPathClient(), EngineClient()
    for kv in (fast_path, plain):
        kv("CONFIG", "SET", "hll-sparse-max-bytes", sparse_max)
    for _ in range(150):
        added = [b"%d" % rng.randrange(20_000) for _ in range(rng.choice((0, 1, 3, 90)))]
        requests = [[b"PFADD", b"key", *added], [b"PFCOUNT", b"key"], [b"GET", b"key"]]
        assert fast_path.pipeline(*requests) == plain.pipeline(*requests)
        assert common.state(fast_path) == common.state(plain)


@pytest.mark.parametrize("seed", range(3))
def test_embedded_values_are_changed_like_objects(seed: int) -> None:
    rng = Random(seed)
    fast_path, plain = FastPathClient(), EngineClient()
    for kv in (fast_path, plain):
        kv("CONFIG", "SET", "maxmemory", 2**40, "list-max-listpack-size", (5, -1, -2)[seed])
        for option in ("hash-max-listpack", "set-max-listpack", "set-max-intset", "zset-max-listpack"):
            kv("CONFIG", "SET", f"{option}-entries", 128 if seed else 6)
    for _ in range(300):
        requests = [a_request(rng) for _ in range(16)]
        assert fast_path.pipeline(*requests) == plain.pipeline(*requests)
        fast_path.db.check_in(rng.randrange(3))
        assert common.state(fast_path) == common.state(plain)
        assert_counted(fast_path)
    fast_path.db.check()
    fast_path("DEL", *fast_path.db)
    assert fast_path.db.accounting.size == 0
