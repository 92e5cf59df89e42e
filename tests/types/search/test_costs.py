"""Work and memory grow with the job only, and what could grow without end is refused."""

from shlex import split

import pytest

from shardkv.errors import ReplyError
from shardkv.module import Keyspace
from shardkv.types.search.backlog import Backlog
from shardkv.types.search.index import Index
from shardkv.types.search.service import Indexes
from tests.support.engine_client import EngineClient

DOUBLING = "GROUPBY 0 REDUCE COLLECT 4 FIELDS 2 @n @m AS n REDUCE COLLECT 4 FIELDS 2 @n @m AS m "
#: TOLIST makes new lists of the same elements.
COPYING = "GROUPBY 0 REDUCE COLLECT 4 FIELDS 2 @n @m AS l GROUPBY 0 REDUCE TOLIST 1 @l AS n REDUCE TOLIST 1 @l AS m "


@pytest.fixture
def client():
    client = EngineClient()
    client(*split("FT.CREATE i PREFIX 1 doc SCHEMA t TEXT SORTABLE n NUMERIC SORTABLE m NUMERIC SORTABLE"))
    client("HSET", "doc", "t", "word " * 20_000, "n", 1, "m", 2)
    return client


def statistic(client, name):
    client.engine.keys.services.step(lambda: False)
    return int(client("INFO", "search").partition(f"search_{name}:")[2].split()[0])


def test_a_write_and_info_touch_only_the_indexes_concerned(client, monkeypatch):
    for number in range(40):
        client("FT.CREATE", number, "PREFIX", 2, f"t{number}:", f"t{number}:a", "SCHEMA", "n", "NUMERIC")
    client("FT.CREATE", "all", "PREFIX", 1, "t", "SCHEMA", "n", "NUMERIC")
    assert statistic(client, "number_of_indexes") == 42
    client.wait(2000)
    indexes, touched = client.engine.keys.services.get(Indexes).indexes, set()
    for kind, name in ((Backlog, "resume"), (Index, "memory")):
        method = getattr(kind, name)
        monkeypatch.setattr(kind, name, lambda self, method=method: (touched.add(self), method(self))[1])
    client("HSET", "t7:a", "n", "bad")
    client("HSET", "other", "n", "bad")
    assert statistic(client, "errors_indexing_failures") == 2
    client.wait(2000)
    assert touched == {each for name in (b"7", b"all") for each in (indexes[name], indexes[name].backlog)}
    assert statistic(client, "used_memory_indexes") == sum(index.memory() for index in indexes.values())
    client("FT.DROPINDEX", "all")
    client("HSET", "t7:b", "n", 1)
    assert client("FT.SEARCH", 7, "@n:[-inf inf]", "NOCONTENT") == [1, "t7:b"]
    assert statistic(client, "errors_indexing_failures") == 1


def test_old_versions_of_a_large_document_are_freed_by_their_size(client):
    size = statistic(client, "used_memory_indexes")
    for _ in range(12):
        client("HINCRBY", "doc", "n", 1)
        assert statistic(client, "used_memory_indexes") < 6 * size


def test_a_single_old_version_is_freed_after_a_while(client):
    statistic(client, "used_memory_indexes")
    client("HINCRBY", "doc", "n", 1)
    assert statistic(client, "gc_total_docs_not_collected") == 1
    client.wait(11_000)
    assert statistic(client, "gc_total_docs_not_collected") == 0


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (["FT.SEARCH", "i", "\\-" * 40_000], "a word is limited"),
        (["FT.SEARCH", "i", '"' + "\\-a" * 40_000 + '"', "DIALECT", 2], "32768 escapes"),
        (["FT.SEARCH", "i", "$p " * 20, "PARAMS", 2, "p", "a" * 1_000_000, "DIALECT", 2], "parameters filled in"),
        (["FT.SEARCH", "i", "word", "HIGHLIGHT", "TAGS", "<" * 2000, ">"], "may add at most"),
        (["FT.AGGREGATE", "i", "*", *(DOUBLING * 30).split()], "lists within lists"),
        (["FT.AGGREGATE", "i", "*", *(COPYING * 30).split()], "lists within lists"),
        (split(f"FT.AGGREGATE i * GROUPBY 0 REDUCE COLLECT 1028 FIELDS 1026 {'@n ' * 1026}"), "FIELDS count"),
        (["FT.AGGREGATE", "i", "*", "FILTER", "&&".join(["upper(@t)"] * 50)], "bytes of text for one row"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_requests_beyond_the_search_limits_are_refused(client, words, error):
    with pytest.raises(ReplyError, match=error):
        client(*words)


def test_a_cursor_keeps_the_old_versions_that_it_has_found(client):
    client("HSET", "doc2", "t", "other " * 20_000, "n", 5)
    _, cursor = client(*split("FT.AGGREGATE i * APPLY @n AS n WITHCURSOR COUNT 1"))
    for _ in range(12):
        client("HINCRBY", "doc2", "n", 1)
        assert statistic(client, "gc_total_docs_not_collected") < 6
    assert client("FT.CURSOR", "READ", "i", cursor, "COUNT", 9) == [[1, ["n", "5"]], 0]
    client.wait(11_000)
    assert statistic(client, "gc_total_docs_not_collected") == 0


def test_indexes_that_are_rebuilt_together_share_one_scan(client, monkeypatch):
    for number in range(300):
        client("HSET", f"t{number % 20}:{number}", "n", number)
    for number in range(20):
        client("FT.CREATE", number, "PREFIX", 1, f"t{number}", "SCHEMA", "n", "NUMERIC")
    assert statistic(client, "number_of_active_indexes_indexing") == 0
    scans, scan = [], Keyspace.scan
    monkeypatch.setattr(Keyspace, "scan", lambda self, db: (scans.append(db), scan(self, db))[1])
    client.engine.keys.services.loaded()
    assert [client("FT.SEARCH", number, "*", "LIMIT", 0, 0)[0] for number in range(20)] == [15, 165, *[15] * 18]
    assert scans == [0]
