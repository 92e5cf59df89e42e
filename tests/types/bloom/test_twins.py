"""The compiled kernels and the fast path's handlers give exactly the results of the plain Python code."""

from importlib import import_module

import pytest

from shardkv.types.bloom.buffers import zeroed_bytes, zeroed_counters
from tests.support.recordings import Player
from tests.types.bloom.workload import KEYS, workload


def history(player: Player, requests: list[list[bytes]]) -> list[object]:
    """Replies, replication stream, final payloads and statistics."""
    dumps = [[b"DUMP", key.encode()] for key in KEYS]
    steps = [(words, player.ask(words), list(player.stream)) for words in requests + dumps]
    return [
        *steps,
        player.client.engine.statistics.stats.hits,
        player.client.engine.statistics.stats.misses,
        player.client.db.dirty,
    ]


def test_kernels_equal_the_plain_loops(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    equal_values = [b"TDIGEST.CREATE d COMPRESSION 250", b"TDIGEST.ADD d 3 1" + b" 2" * 3000, b"DUMP d"]
    requests = workload(seed, 3000) + [request.split() for request in equal_values]
    compiled = history(Player(), requests)
    for folder in ("bf", "cuckoo", "cms", "topk", "tdigest"):
        package = f"shardkv.types.bloom.{folder}"
        monkeypatch.setattr(f"{package}.value.loops", import_module(f"{package}.loops_pure"))
    assert history(Player(), requests) == compiled


@pytest.mark.parametrize("resp3", [False, True])
def test_paths_equal_the_plain_commands(seed: int, resp3: bool) -> None:
    requests = workload(seed, 3000)
    assert history(Player(resp3=resp3, fast_path=True), requests) == history(Player(resp3=resp3), requests)


def test_paths_equal_the_plain_commands_in_scripts(seed: int) -> None:
    requests = [[b"EVAL", b"return redis.call(unpack(ARGV))", b"0", *words] for words in workload(seed, 1000)]
    assert history(Player(fast_path=True), requests) == history(Player(), requests)


@pytest.mark.parametrize("compression", [1, 100, 1400])
def test_a_full_buffer_is_merged_at_the_same_value(compression: int) -> None:
    requests = [b"TDIGEST.CREATE {k}td1 COMPRESSION %d" % compression]
    for start in range(0, 20_000, 500):
        values = b" ".join(b"%d" % (n * 7919 % 1009) for n in range(start, start + 500))
        requests += [b"TDIGEST.ADD {k}td1 " + values, b"TDIGEST.INFO {k}td1"]
    words = [request.split() for request in requests]
    assert history(Player(fast_path=True), words) == history(Player(), words)


@pytest.mark.parametrize("count", [0, 1, 2**20 - 1, 2**20, 2**20 + 4097])
def test_buffers_are_zero_also_in_memory_that_was_used(count: int) -> None:
    for _ in range(3):
        data, counters = zeroed_bytes(count), zeroed_counters(count)
        assert (data, counters.tobytes()) == (bytes(count), bytes(4 * count))
        data[:] = b"\xff" * count
        memoryview(counters).cast("B")[:] = data * 4
        del data, counters
