"""What holds for any sequence of requests to time series."""

from collections.abc import Iterator
from random import Random

import pytest

from shardkv.testing import check_module
from tests.support.engine_client import EngineClient
from tests.support.recordings import Player
from tests.types.timeseries.asking import ask, samples

SEEDS = pytest.mark.parametrize("seed", range(4))
OPTIONS = ("LABELS k 1", "on_duplicate MAX", "ON_DUPLICATE no", "ON_DUPLICATE")
VALUES = ("1", "-2.5", "20.125", "0.30000000000000004", "-0") * 6 + (
    "nan",
    "1e3",
    "01",
    "1.",
    ".5",
    "-",
    "1.2.3",
    "9" * 400,
)


def requests(random: Random, count: int) -> Iterator[list[bytes]]:
    """Mostly appends, with everything in between that keeps a sample from being one."""

    def sample(now: int) -> str:
        time = random.choice((now, now, now + 1, now + 2, now - 9))
        return f"{{t}}{random.choice('aabbcdx')} {time} {random.choice(VALUES)}"

    lines = [
        "TS.CREATE {t}a CHUNK_SIZE 48 RETENTION 90 LABELS k 1",
        "TS.CREATE {t}b DUPLICATE_POLICY last IGNORE 4 1 LABELS k 1",
        "TS.CREATE {t}c UNCOMPRESSED CHUNK_SIZE 48 LABELS k 1",
        "TS.CREATERULE {t}a {t}c AGGREGATION twa 50",
    ]
    for now in range(0, 3 * count, 3):
        choices = (
            f"TS.ADD {sample(now)}",
            f"ts.add {sample(now)} {random.choice(OPTIONS)}",
            f"TS.MADD {sample(now)} {sample(now)}",
            f"TS.MADD {sample(now)}",
            f"TS.GET {{t}}{random.choice('abcd')}",
            random.choice((f"TS.DEL {{t}}a {now - 20} {now}", "DEL {t}d", "TS.INCRBY {t}n 1", "SET {t}x 1")),
        )
        lines.append(random.choice(choices))
    lines += ["TS.ADD {t}b * 1", "TS.MADD {t}c * 1", "TS.MRANGE - + LATEST FILTER k=1"]
    return (line.encode().split() for line in lines)


@SEEDS
def test_the_fast_path_replies_and_propagates_like_the_commands(seed: int) -> None:
    fast_path, plain = Player(resp3=seed % 2 == 1, fast_path=True), Player(resp3=seed % 2 == 1)
    for words in requests(Random(seed), 1000):
        assert (fast_path.ask(words), fast_path.stream) == (plain.ask(words), plain.stream), words


@SEEDS
def test_a_series_and_its_compaction_agree_with_a_dict(seed: int) -> None:
    random, client, model = Random(seed), EngineClient(), dict[int, float]()
    ask(client, f"TS.CREATE s CHUNK_SIZE 48 DUPLICATE_POLICY last {'UNCOMPRESSED' * (seed % 2)}")
    ask(client, "TS.CREATE d CHUNK_SIZE 48; TS.CREATERULE s d AGGREGATION sum 10 3")
    for now in range(200):
        time = random.choice((now, random.randint(0, now)))
        if random.random() < 0.9:
            model[time] = random.random()
            client("TS.ADD", "s", time, model[time])
        else:
            gone = [model.pop(other) for other in range(time, time + 16) if other in model]
            assert client("TS.DEL", "s", time, time + 15) == len(gone)
        wanted = sorted((item for item in model.items() if now // 3 <= item[0] <= time), reverse=True)
        assert list(samples(client, f"TS.REVRANGE s {now // 3} {time}").items()) == wanted
        assert ask(client, "TS.RANGE d - + LATEST") == ask(client, "TS.RANGE s - + ALIGN 3 AGGREGATION sum 10")


@SEEDS
def test_a_reversed_range_has_the_same_buckets(seed: int) -> None:
    random, client = Random(seed), EngineClient()
    for time in random.sample(range(300), 30):
        client("TS.ADD", "s", time, random.uniform(1, 9), "CHUNK_SIZE", 48)
    for kind in ("twa", "sum", "min") * 20:
        start, narrowed = random.randrange(300), "" if kind == "twa" else "FILTER_BY_VALUE 2 7"
        query = f"s {start} {start + random.randrange(90)} {narrowed} ALIGN - AGGREGATION {kind} 7 EMPTY"
        forwards = samples(client, f"TS.RANGE {query}")
        assert samples(client, f"TS.REVRANGE {query}") == pytest.approx(forwards, nan_ok=True), query


def test_the_module_checks_pass() -> None:
    others = (
        # The last request of each form is repeated with other keys. No variant of this one links different slots.
        "TS.CREATERULE {t}y {t}z AGGREGATION sum 5",
        "TS.ALTER {t}b RETENTION 5 IGNORE 1 1 LABELS k 2",
        "TS.DECRBY {t}m 1 TIMESTAMP 7",
        "TS.REVRANGE {t}a 1 99 ALIGN 1 AGGREGATION twa 5 BUCKETTIMESTAMP + EMPTY",
        "TS.RANGE {t}a - + COUNT 2 FILTER_BY_VALUE 0 9 FILTER_BY_TS 3 6",
        "TS.MREVRANGE - + SELECTED_LABELS k FILTER k=1 GROUPBY k REDUCE sum",
        "TS.MGET LATEST FILTER k=(1,2)",
        "TS.NRANGE 2 {t}a {t}b - + AGGREGATION min,countnan twa 9 EMPTY",
        "TS.READ {t}a + MAX_COUNT 3",
        "TS.QUERYLABELS VALUES k FILTER k=1",
        "TS.INFO {t}a DEBUG",
    )
    check_module("timeseries", [*requests(Random(0), 40), *others])
