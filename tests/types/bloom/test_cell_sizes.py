"""Count-min's cell sizes and negative increments, as the documentation of Redis 8.12 describes them."""

import pytest

from shardkv.persist.rdb.module_codec import module_id
from shardkv.persist.rdb.payload import sealed
from shardkv.persist.rdb.primitives import plain_blob
from shardkv.types.bloom.cms import loops_pure, value
from tests.support.engine_client import EngineClient, FastPathClient, refused
from tests.support.lines import ask, assert_copies_equal


@pytest.mark.parametrize("loops", [value.loops, loops_pure], ids=["default", "pure"])
@pytest.mark.parametrize(("size", "most"), [(1, 255), (2, 65535), (8, 2**63 - 1)])
def test_a_count_stays_within_its_cells(size, most, loops, monkeypatch):
    monkeypatch.setattr(value, "loops", loops)
    kv = FastPathClient()
    sent = kv.propagated()
    ask(kv, f"CMS.INITBYDIM s 20 3 CELL_SIZE {size}; CMS.INITBYPROB t 0.1 0.125 cell_size {size}; CMS.INITBYDIM u 20 3")
    full, over, less, under = kv("CMS.INCRBY", "s", "a", most, "a", 1, "a", -1, "b", -1)
    assert (full, over.text, less, under.text) == (most, "CMS: INCRBY overflow", most - 1, "CMS: INCRBY underflow")
    assert ask(kv, "CMS.MERGE t 1 s; COPY t c; CMS.QUERY c a b") == ["OK", 1, [most - 1, 0]]
    assert kv("CMS.INFO", "c")[4:] == ["count", most - 1, "cell_size", size]
    for line, text in {
        "CMS.MERGE t 2 s s": "MERGE overflow",
        "CMS.MERGE u 1 s": "cell size is not equal",
        "CMS.INITBYDIM v 1 1 CELL_SIZE 3": "CELL_SIZE must be 1, 2, 4 or 8",
    }.items():
        with refused(f"CMS: {text}"):
            ask(kv, line)
    assert_copies_equal(kv, sent)


def payload(cells, version=1):
    fields = b"\2\1\2\1\2\7\2%c\5%b\0" % (len(cells), plain_blob(cells))
    return sealed(b"\7" + module_id("CMSk-TYPE", version) + fields, 17)


def test_the_new_encoding_is_read_and_only_written_for_other_sizes():
    kv = EngineClient()
    kv("RESTORE", "small", 0, payload(b"\7"))
    kv("RESTORE", "usual", 0, payload(b"\7\0\0\0"))
    assert ask(kv, "CMS.INITBYDIM own 1 1; CMS.INCRBY own a 9 a -2") == ["OK", [9, 7]]
    assert ask(kv, "DUMP small; DUMP usual") == [payload(b"\7"), kv("DUMP", "own")]
    for wrong in (payload(b"\7", 2), payload(bytes(3)), payload(b"\xff" * 8)):
        with refused("ERR Bad data format"):
            kv("RESTORE", "wrong", 0, wrong)
