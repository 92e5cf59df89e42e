"""The compiled kernels of time series give the same results as the plain code, to the last bit."""

import math
import sys
from collections.abc import Callable
from importlib.util import find_spec, module_from_spec
from random import Random
from types import ModuleType, SimpleNamespace
from typing import Any
from unittest.mock import patch

import pytest

from shardkv.types.timeseries import aggregation, chunks, samples, shortcuts
from shardkv.types.timeseries.range_query import RangeQuery
from shardkv.types.timeseries.samples import MAX_TIME, SAMPLE, pack, unpack
from shardkv.types.timeseries.timeline import Timeline

SEEDS = pytest.mark.parametrize("seed", range(4))


def plain(module: ModuleType, kernels: str) -> Any:
    """A second copy of a module, as it is without a compiler."""
    spec = find_spec(module.__name__)
    assert spec is not None
    assert spec.loader is not None
    with patch.dict(sys.modules, {f"{module.__package__}.{kernels}": None}):
        made = module_from_spec(spec)
        spec.loader.exec_module(made)
    return made


SAMPLES = plain(samples, "sample_kernels")
CHUNKS = plain(chunks, "chunk_kernels")
SHORTCUTS = plain(shortcuts, "shortcut_kernels")
AGGREGATION = plain(aggregation, "aggregation_kernels")


def some_value(random: Random) -> float:
    power = 10.0 ** random.randint(-7, 18)
    choices: list[float] = [
        float(random.randint(0, 3)),
        round(random.uniform(0, 100), random.randint(1, 9)),
        random.random() * power,
        math.nextafter(power, random.choice((0, power, math.inf))),
        random.choice((1, 3, random.getrandbits(20))) * 2.0 ** random.randint(-30, 60),
    ]
    if random.random() < 0.1:
        choices = [SAMPLE.unpack(random.randbytes(16))[1], math.inf, math.nan, 1.7e308, 5e-324]
    return random.choice(choices) * random.choice((1, 1, -1))


def some_run(random: Random) -> bytes:
    bits = random.choice((6, 10, 16, 34, 63))
    times = {random.getrandbits(random.randint(bits // 2, bits)) for _ in range(random.randint(0, 40))}
    return pack((time, some_value(random)) for time in sorted(times | {MAX_TIME} if bits == 63 else times))


def outcome(function: Callable[..., bytes], *arguments: object) -> bytes | None:
    try:
        return function(*arguments)
    except ValueError:
        return None


def test_the_kernels_are_compiled_if_the_fast_path_is() -> None:
    compiled = find_spec("shardkv.engine.fast_path.core") is not None
    for thing in (samples.render, chunks.Chunk, aggregation.Aggregator, shortcuts.short_range):
        assert thing.__module__.endswith("_kernels") == compiled


@SEEDS
def test_runs_are_rendered_and_transformed_alike(seed: int) -> None:
    random = Random(seed)
    for _ in range(150):
        run, other = some_run(random), some_run(random)
        for name, *arguments in (
            ("render", run, False, 0),
            ("render", run, True, random.getrandbits(63)),
            ("reverse", run),
            ("merge", run, other),
            ("with_values", run, -2.0, 50.0),
            ("is_ascending", run + other[-16:]),
            ("offset_of", run, random.choice((0, 5, 40, MAX_TIME, MAX_TIME + 1))),
        ):
            assert getattr(samples, name)(*arguments) == getattr(SAMPLES, name)(*arguments), name


@SEEDS
def test_chunks_hold_the_same_bits_and_return_their_samples(seed: int) -> None:
    random = Random(seed)
    for _ in range(150):
        run, compressed = some_run(random), random.random() < 0.8
        ours, theirs = chunks.Chunk(48, compressed), CHUNKS.Chunk(48, compressed)
        for chunk in (ours, theirs):
            chunk.extend(run)
            assert chunk.between(0, MAX_TIME) == run
            assert chunk.between(9, 700) == pack(sample for sample in unpack(run) if 9 <= sample[0] <= 700)
        assert ours.data() == theirs.data()
        for name in set(CHUNKS.Chunk.__slots__) - {"_data"}:
            assert repr(getattr(ours, name)) == repr(getattr(theirs, name)), name


@SEEDS
def test_arbitrary_data_are_decoded_or_refused_alike(seed: int) -> None:
    random = Random(seed)
    for _ in range(2000):
        data = bytes(random.choice((0, 255, random.getrandbits(8))) for _ in range(random.randrange(60)))
        arguments = data, random.getrandbits(random.choice((2, 5, 63))), random.getrandbits(63), random.getrandbits(64)
        assert outcome(chunks.decompress, *arguments) == outcome(CHUNKS.decompress, *arguments)


@SEEDS
def test_aggregators_close_the_same_buckets_in_both_directions(seed: int) -> None:
    random = Random(seed)
    for kind in list(aggregation.NAMES) * 20:
        run = some_run(random) if random.random() < 0.5 else samples.reverse(some_run(random))
        arguments = kind, random.choice((1, 7, 1000, 2**40, MAX_TIME)), random.choice((0, 3, MAX_TIME))
        ours, theirs = aggregation.Aggregator(*arguments), AGGREGATION.Aggregator(*arguments)
        assert repr([*unpack(ours.feed(run)), ours.result()]) == repr([*unpack(theirs.feed(run)), theirs.result()])


@SEEDS
def test_shortcuts_agree_with_the_general_evaluation(seed: int) -> None:
    random, resp3 = Random(seed), seed % 2 == 1
    for _ in range(150):
        run, timeline = some_run(random), Timeline([chunks.Chunk(48, True)], 48, random.choice((0, 300)))
        for sample in unpack(run):
            timeline.append(*sample)
        options = random.choice(("", "COUNT 3", "AGGREGATION last 9", "ALIGN 2 COUNT 2 AGGREGATION count 5", "LATEST"))
        words = f"{random.randrange(50)} {random.choice((40, '+'))} {options}".encode().split()
        labels = tuple((random.randbytes(3), random.choice((None, run))) for _ in range(random.randrange(4)))
        series = SimpleNamespace(timeline=timeline)
        for name, *arguments in (
            ("short_range", RangeQuery(words, 0, random.random() < 0.5), timeline, 30),
            ("render_array", run, resp3, 5),
            ("render_entry", (b"1", b"2", b"3"), run, b"labels", b"data"),
            ("last_entries", (b"1", b"2", b"3"), [(key, series) for key in (b"", run)], [run, b"labels"], resp3),
            ("stored_of_type", [{b"a": 1, b"b": run}] * 16384, [b"c", b"b", b"a"], bytes),
            ("render_last", timeline, resp3),
            ("render_labels", labels, resp3),
        ):
            assert getattr(shortcuts, name)(*arguments) == getattr(SHORTCUTS, name)(*arguments), name
