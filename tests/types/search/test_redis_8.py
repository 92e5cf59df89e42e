"""What the release notes of Redis 8.0 to 8.10 change beside Redis Stack 7.4, which has no recordings for it."""

from shlex import split

import pytest

from shardkv.errors import ReplyError
from tests.support.engine_client import EngineClient


@pytest.fixture
def client():
    client = EngineClient()
    client(*split("FT.CREATE i SCHEMA c TAG SORTABLE n NUMERIC SORTABLE"))
    for number, tag in enumerate("abacba"):
        client("HSET", number, "c", tag, "n", number, "text", ["1", "2.5", "1_0", "4 ", "x", "8"][number])
    return client


@pytest.mark.parametrize(
    ("options", "tags"),
    [
        ("DISTINCT", "abc"),
        ("DISTINCT LIMIT 1 5", "bc"),
        ("LIMIT 0 1 DISTINCT SORTBY 2 @n DESC", "a"),
        ("SORTBY 2 @n DESC LIMIT 1 2 DISTINCT", "bc"),
        ("LIMIT 1 3 SORTBY 2 @n DESC", "bca"),
    ],
)
def test_collect_takes_distinct_and_its_options_in_any_order(client, options, tags):
    words = ["FIELDS", 1, "@c", *options.split()]
    _, [_, entries] = client("FT.AGGREGATE", "i", "*", "GROUPBY", 0, "REDUCE", "COLLECT", len(words), *words)
    assert entries == [["c", tag] for tag in tags]


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("FT.AGGREGATE i * GROUPBY 0 REDUCE COLLECT 2 FIELDS 0", "FIELDS count"),
        ("FT.AGGREGATE i * GROUPBY 0 REDUCE COLLECT 3 FIELDS 1 c", "Missing prefix"),
        ("FT.AGGREGATE i * GROUPBY 0 REDUCE COLLECT 5 FIELDS * LIMIT 0 0", "positive"),
        ("FT.CREATE j SCHEMA '' TAG", "name cannot be empty"),
        ("FT.CREATE j SCHEMA a\0 AS a TAG", "path cannot contain null"),
        ("FT.ALTER i SCHEMA ADD a AS '' TAG", "name cannot be empty"),
        ("FT.ALTER i SCHEMA ADD a\0 TAG", "name cannot contain null"),
    ],
)
def test_what_redis_8_refuses_changes_nothing(client, line, error):
    before = client("FT._LIST"), client("FT.INFO", "i")[:8]
    with pytest.raises(ReplyError, match=error):
        client(*split(line))
    assert (client("FT._LIST"), client("FT.INFO", "i")[:8]) == before


def test_a_stored_field_may_have_an_empty_name(client):
    client("FT._CREATEIFNX", "old", "SCHEMA", "", "TAG")
    assert client("FT.ALTER", "old", "SCHEMA", "ADD", "n", "NUMERIC") == "OK"


def test_the_number_of_groups_is_limited(client):
    client("CONFIG", "SET", "search-max-aggregate-groups", 3, "search-on-timeout", "return-strict")
    assert client(*split("FT.AGGREGATE i * GROUPBY 1 @c"))[0] == 3
    with pytest.raises(ReplyError, match="MAX_AGGREGATE_GROUPS limit of 3 groups"):
        client(*split("FT.AGGREGATE i * GROUPBY 1 @n"))


@pytest.mark.parametrize(("last", "total"), [(1, "3.5"), (2, "3.5"), (3, "3.5"), (5, "11.5")])
def test_a_reducer_reads_only_strings_that_spell_numbers(client, last, total):
    query = f"FT.AGGREGATE i '@n:[0 {last}]' LOAD 1 @text GROUPBY 0 REDUCE SUM 1 @text AS sum"
    assert client(*split(query)) == [1, ["sum", total]]


def test_the_modules_have_the_version_of_the_server(client):
    versions = {module[1]: module[3] for module in client("MODULE", "LIST")}
    assert [versions[name] for name in ("search", "ReJSON", "timeseries", "bf")] == [81200] * 4
