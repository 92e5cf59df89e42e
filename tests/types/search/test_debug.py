"""FT.DEBUG shows what an index holds, and controls its sweeps and its expiry."""

from itertools import product
from typing import Any

import pytest

from shardkv.errors import ReplyError
from tests.support.engine_client import EngineClient

from .shop import pairs

SCHEMA = "t TEXT g TAG n NUMERIC SORTABLE s GEOSHAPE FLAT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"


@pytest.fixture
def client() -> EngineClient:
    client = EngineClient()
    client(*f"FT.CREATE i TEMPORARY 10 SCHEMA {SCHEMA}".split())
    for key, text in (("a", "cats"), ("b", "dog dog")):
        client("HSET", key, "t", text, "g", "pet", "n", 5, "s", "POINT(1 1)", "v", "AAAA")
    return client


def debug(client: EngineClient, line: str) -> Any:
    return client("FT.DEBUG", *line.split())


def test_ids_lead_to_keys_and_documents(client: EngineClient) -> None:
    assert [debug(client, line) for line in ("DOCIDTOID i b", "IDTODOCID i 2", "DUMP_INVIDX i +cat")] == [2, "b", [1]]
    assert pairs(debug(client, "DOCINFO i b"))["max_freq"] == 2
    assert pairs(debug(client, "VECSIM_INFO i v"))["INDEX_SIZE"] == 2
    assert pairs(debug(client, "DUMP_GEOMIDX i s"))["num_docs"] == 2


def test_a_deleted_document_is_listed_until_a_sweep(client: EngineClient) -> None:
    dumps = ("DUMP_TERMS i", "DUMP_TAGIDX i g", "DUMP_NUMIDX i n")
    debug(client, "GC_STOP_SCHEDULE i")
    client("DEL", "a")
    assert [debug(client, line) for line in dumps] == [["+cat", "cats", "dog"], [["pet", [1, 2]]], [[1, 2]]]
    debug(client, "GC_FORCEINVOKE i")
    client("DEL", "b")
    assert [debug(client, line) for line in dumps] == [["dog"], [["pet", [2]]], [[2]]]
    debug(client, "GC_CONTINUE_SCHEDULE i")
    debug(client, "GC_WAIT_FOR_JOBS")
    assert debug(client, "DUMP_TERMS i") == []


def test_the_expiry_of_a_temporary_index_can_be_paused_and_forced(client: EngineClient) -> None:
    assert debug(client, "TTL i") == 10
    client.wait(3000)
    assert debug(client, "TTL i") == 7
    for line, milliseconds, keys in (("TTL_PAUSE i", 60_000, 2), ("TTL_EXPIRE i", 1000, 0)):
        debug(client, line)
        client.wait(milliseconds)
        client.engine.keys.services.tick()
        assert client("DBSIZE") == keys


def test_wrong_arguments_get_an_error_that_names_the_cause(client: EngineClient) -> None:
    arguments = ("", "x", "i", "i x", "i t", "i g", "i n", "i -1", f"i {2**62}", "i g LIMIT", "i g x y")
    for name, rest in product([*debug(client, "HELP"), "OTHER"], arguments):
        try:
            reply = debug(client, f"{name} {rest}")
        except ReplyError as error:
            reply = error
        assert "failed with" not in str(reply)
