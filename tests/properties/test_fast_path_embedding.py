"""The fast path equals the Python commands while values cross the limits of their compact encodings, embedded or
not."""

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


@pytest.mark.parametrize(("sparse_max", "policy"), [(200, "lru"), (3000, "lfu"), (10_000, "lrm")])
def test_unions_of_hyperloglogs_have_the_same_bytes_and_counts(sparse_max: int, policy: str, seed: int) -> None:
    rng = Random(seed)
    sizes = (0, 3, 60, 60, 700, 900, 1400, 5000)
    sources = [[b"PFADD", b"%d" % size, *(rng.randbytes(4) for _ in range(size))] for size in sizes]
    header = b"HYLL\1" + bytes(11)
    # Neighbouring registers with small values make the opcodes join and split.
    for name in (b"a", b"b", b"c"):
        opcodes = bytes(rng.choices(b"\0\x80\x80\x84\x88", k=40))
        sources.append([b"SET", name, header + opcodes + (0x4000 + 16383 - len(opcodes)).to_bytes(2)])
    sources += [[b"SET", b"cut", header + b"\x80"], [b"SET", b"full", b"HYLL" + bytes(12) + rng.randbytes(12288)]]
    names = [words[1] for words in sources] + [b"a", b"b", b"c", b"new", b"missing"]
    steps: list[list[list[bytes]] | int] = [sources]
    for _ in range(60):
        keys = rng.choices(names, k=rng.choice((0, 1, 1, 2, 2, 3, 70)))
        target = rng.choice((b"new", b"new", b"a", b"60"))
        reset = rng.choice(([b"DEL", b"new"], [b"DEL", target], [b"EXPIRE", target, b"99"], rng.choice(sources[-5:])))
        steps += [20, [[b"PFCOUNT", target, *keys], [b"PFMERGE", target, *keys], [b"GET", target], reset]]
    limits = [b"CONFIG", b"SET", b"hll-sparse-max-bytes", b"%d" % sparse_max]
    common.compare(FastPathClient(), steps, limits, False, heard=True, accounted=True, policy=f"allkeys-{policy}")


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
