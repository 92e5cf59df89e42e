"""What the recordings of Redis Stack do not cover: options, rights, the index, limits, and Redis's faults."""

import sys

import pytest

from shardkv.errors import ReplyError
from shardkv.types.timeseries.index import LabelIndex
from tests.support.engine_client import EngineClient, refused
from tests.types.timeseries.asking import ask, info, samples

RULE = "TS.CREATE s; TS.CREATE d; TS.CREATERULE s d AGGREGATION sum 10"


@pytest.fixture
def client() -> EngineClient:
    return EngineClient()


def test_options_are_the_defaults_of_new_series(client: EngineClient) -> None:
    ask(client, "CONFIG SET ts-retention-policy 500 ts-chunk-size-bytes 64 ts-encoding uncompressed")
    ask(client, "CONFIG SET ts-ignore-max-time-diff 5 ts-ignore-max-val-diff 0.5 ts-duplicate-policy last")
    ask(client, "TS.CREATE a; TS.ADD b 1 1 RETENTION 0")
    fields = ("retentionTime", "chunkSize", "chunkType")
    assert [info(client, "a")[field] for field in fields] == [500, 64, "compressed"]
    assert [info(client, "b")[field] for field in fields] == [0, 64, "compressed"]
    assert samples(client, "TS.ADD b 3 1.2; TS.ADD b 1 7; TS.RANGE b - +") == {1: 7}


@pytest.mark.parametrize(
    "setting",
    [
        "ts-chunk-size-bytes 100",
        "ts-ignore-max-val-diff -1",
        "ts-ignore-max-val-diff nan",
        *(f"ts-compaction-policy {rule}" for rule in ("avg:1s", "avg:0:1d", "mean:1s:0", "avg:1w:0", "avg:5:0")),
    ],
)
def test_an_invalid_option_value_is_refused(client: EngineClient, setting: str) -> None:
    with pytest.raises(ReplyError, match=setting.split(maxsplit=1)[0]):
        ask(client, f"CONFIG SET {setting}")


def test_the_compaction_policy_creates_labelled_destinations(client: EngineClient) -> None:
    ask(client, "CONFIG SET ts-compaction-policy max:1s:1h;avg:1M:0:5m ts-encoding uncompressed")
    ask(client, "TS.CREATE plain; TS.ADD t 1 4 LABELS a b")
    assert sorted(client("KEYS", "*")) == ["plain", "t", "t_AVG_60000_5", "t_MAX_1000"]
    assert ask(client, "TS.QUERYINDEX a=b aggregation=MAX time_bucket=1000") == ["t_MAX_1000"]
    assert samples(client, "TS.ADD t 1000 1; TS.RANGE t_MAX_1000 - +") == {0: 4}
    assert info(client, "t_MAX_1000")["retentionTime"] == 3_600_000
    assert info(client, "t_MAX_1000")["chunkType"] == "uncompressed"


def test_the_stream_is_independent_of_options_and_clock(client: EngineClient) -> None:
    stream, replica = client.propagated(), EngineClient()
    ask(client, "CONFIG SET ts-compaction-policy max:1s:0 ts-duplicate-policy sum ts-retention-policy 9000")
    ask(client, "TS.ADD t 1 4 LABELS a b; TS.ADD t 1 4; TS.MADD t 2 1 t 2 5 t 3000 1; TS.CREATE u; TS.ADD u * 1")
    ask(client, "TS.INCRBY n 2 LABELS c d; TS.DECRBY n 1 TIMESTAMP *")
    replica.wait(12345)
    for words in stream:
        replica(*words)
    ask(client, "CONFIG SET ts-duplicate-policy block")  # TS.INFO names it for a series that has none
    assert sorted(replica("KEYS", "*")) == sorted(client("KEYS", "*"))
    for key in client("KEYS", "*"):
        assert replica("DUMP", key) == client("DUMP", key)
        assert replica("TS.INFO", key) == client("TS.INFO", key)


@pytest.mark.parametrize("rest", ["x", "1 TIMESTAMP", "1 TIMESTAMP -5", "1 RETENTION x"])
def test_a_refused_increment_creates_no_key(client: EngineClient, rest: str) -> None:
    with pytest.raises(ReplyError, match="TSDB"):
        ask(client, f"TS.INCRBY t {rest}")
    assert client("DBSIZE") == 0


def test_a_key_may_be_named_like_a_keyword(client: EngineClient) -> None:
    for key in ("labels", "count", "retention", "aggregation"):
        assert samples(client, f"TS.ADD {key} 5 1; TS.RANGE {key} - +") == {5: 1}
        assert (info(client, key)["labels"], info(client, key)["retentionTime"]) == ([], 0)


@pytest.mark.parametrize("query", ["TS.QUERYINDEX", "TS.MGET FILTER", "TS.MRANGE - + FILTER"])
def test_a_label_query_needs_the_right_to_every_match(client: EngineClient, query: str) -> None:
    ask(client, "TS.ADD mine 1 1 LABELS a 1 b 1; TS.ADD other 1 1 LABELS a 1")
    ask(client, "ACL SETUSER u on nopass +@timeseries %R~mine; AUTH u x")
    assert len(ask(client, f"{query} a=1 b!=")) == 1
    with pytest.raises(ReplyError, match="NOPERM TSDB"):
        ask(client, f"{query} a=1")


def test_rules_need_the_right_to_their_destination(client: EngineClient) -> None:
    ask(client, "TS.CREATE s; TS.CREATE d; CONFIG SET ts-compaction-policy max:1s:0")
    ask(client, "ACL SETUSER u on nopass +@all ~s ~t; AUTH u x")
    for request in ("TS.CREATERULE s d AGGREGATION sum 10", "TS.ADD t 1 1"):
        with pytest.raises(ReplyError, match="NOPERM"):
            ask(client, request)
    assert client("DBSIZE") == 2


def test_the_index_follows_keys_between_databases(client: EngineClient) -> None:
    ask(client, "TS.CREATE a LABELS k v=1; TS.CREATE b LABELS k v=1; TS.CREATE c LABELS k v=1; PEXPIRE c 5; MOVE a 1")
    client("RESTORE", "r", 0, client("DUMP", "b"))
    client.wait(10)
    assert ask(client, "TS.QUERYINDEX k=v=1") == ["b", "r"]
    assert ask(client, "SWAPDB 0 1; TS.QUERYINDEX k=v=1") == ["a"]
    assert ask(client, "FLUSHDB; TS.QUERYINDEX k=v=1") == []
    assert ask(client, "SELECT 1; TS.QUERYINDEX k=v=1") == ["b", "r"]


def test_the_index_forgets_deleted_series_by_itself(client: EngineClient) -> None:
    for number in range(1500):
        client("TS.CREATE", number, "CHUNK_SIZE", 48, "LABELS", "id", number, "id", number)
    index = client.engine.keys.services.get(LabelIndex)
    assert index.memory() > 100_000
    client("DEL", *range(1500))
    index.tick()
    assert client.engine.keys.services.get(LabelIndex).memory() == 0


def test_retention_keeps_the_memory_of_a_series_level(client: EngineClient) -> None:
    ask(client, "TS.CREATE t RETENTION 100 CHUNK_SIZE 128")
    sizes = []
    for first in range(0, 3000, 100):
        client("TS.MADD", *(word for time in range(first, first + 100) for word in ("t", time, time % 17 / 7)))
        sizes.append(client("MEMORY", "USAGE", "t"))
    assert max(sizes) < 1.3 * sizes[2]
    assert info(client, "t")["totalSamples"] == 101


def test_a_reply_of_countless_empty_buckets_is_refused(client: EngineClient) -> None:
    ask(client, f"TS.ADD t 0 1; TS.ADD t {2**63 - 1} 1")
    with refused("ERR TSDB: EMPTY would add more than 5000000 buckets: use COUNT or a longer bucketDuration"):
        ask(client, "TS.RANGE t - + AGGREGATION sum 1 EMPTY")
    assert samples(client, "TS.RANGE t - + COUNT 3 AGGREGATION sum 1 EMPTY") == {0: 1, 1: 0, 2: 0}


def test_the_deviation_of_equal_values_is_a_number(client: EngineClient) -> None:
    ask(client, "TS.CREATE t; TS.MADD t 1 0.1 t 2 0.1 t 3 0.1")
    assert samples(client, "TS.RANGE t - + AGGREGATION std.p 10") == {0: 0}


def test_the_average_of_the_largest_values_is_exact(client: EngineClient) -> None:
    for time in range(3):
        client("TS.ADD", "t", time, sys.float_info.max)
    assert samples(client, "TS.RANGE t - + AGGREGATION avg 10") == {0: sys.float_info.max}


def test_deleting_the_open_bucket_reopens_the_last_closed_one(client: EngineClient) -> None:
    ask(client, f"{RULE}; TS.MADD s 1 1 s 11 2 s 21 4; TS.DEL s 20 +")
    assert samples(client, "TS.RANGE d - +") == {0: 1}
    assert samples(client, "TS.MADD s 12 8 s 30 0; TS.RANGE d - +") == {0: 1, 10: 10}


def test_a_compaction_aborts_transactions_that_watch_its_destination(client: EngineClient) -> None:
    ask(client, f"{RULE}; TS.ADD s 1 1")
    for request in ("TS.ADD s 11 1", "TS.ADD s 2 1", "TS.DEL s 1 1"):
        client("WATCH", "d")
        ask(client.other(), request)
        assert ask(client, "MULTI; PING; EXEC") is None


def test_a_copy_has_the_samples_but_no_rules(client: EngineClient) -> None:
    ask(client, f"{RULE}; TS.ADD s 1 1; COPY s c; COPY d e")
    assert samples(client, "TS.ADD c 20 2; TS.RANGE c - +") == {1: 1, 20: 2}
    assert (info(client, "c")["rules"], info(client, "e")["sourceKey"], ask(client, "TS.GET d")) == ([], None, [])


@pytest.mark.parametrize("resp3", [False, True])
def test_a_script_gets_samples_in_its_own_protocol(resp3: bool) -> None:
    client = EngineClient(resp3=resp3)
    before = ask(client, "TS.ADD t 1 0.5 LABELS a b; TS.GET t")
    call = "redis.call('TS.MGET', 'SELECTED_LABELS', 'x', 'FILTER', 'a=b')"
    assert client("EVAL", f"return {call}[1][3][2].ok", 0) == "5E-1"
    assert client("EVAL", f"redis.setresp(3) return {call}.map.t[2][2].double * 4", 0) == 2
    assert client("TS.GET", "t") == before


@pytest.mark.parametrize(
    "requests",
    [
        "TS.CREATE x; TS.CREATE y; TS.CREATERULE x y AGGREGATION max 10; DEL x d; RENAME s x; RENAME y d; RENAME x s",
        "TS.CREATE x; TS.CREATE y; TS.CREATERULE x y AGGREGATION max 10; DEL x d; RENAME y d; RENAME s x; COPY x s",
        "RENAME d away; DEL s; TS.CREATE s; TS.CREATE d; TS.CREATERULE s d AGGREGATION max 10; RENAME away d",
        "MOVE d 1; SELECT 1; MOVE d 0; SELECT 0",
        f"DEL d; SELECT 1; {RULE}; DEL s; MOVE d 0; SELECT 0",
    ],
)
def test_an_ended_rule_stays_ended(client, requests):
    sent, replica = client.propagated(), EngineClient()
    ask(client, f"{RULE}; {requests}")
    assert info(client, "d")["sourceKey"] is None
    assert samples(client, "TS.MADD s 1 1 s 11 1; TS.RANGE d - +") == {}
    if "SELECT" not in requests:
        replica.pipeline(*sent)
        assert info(replica, "d") == info(client, "d")


def test_rename_reports_the_other_end_of_a_rule_as_changed(client):
    ask(client, f"{RULE}; WATCH d")
    ask(client.other(), "RENAME s renamed")
    assert ask(client, "MULTI; EXEC") is None
