"""The batch commands of Redis 8.10, as its documentation describes them: no server of that version can be asked."""

import pytest

from tests.support.engine_client import EngineClient, refused


@pytest.mark.parametrize(
    ("words", "moved", "source", "destination"),
    [
        ("b LEFT LEFT", "1", "23", "1x"),
        ("b LEFT LEFT COUNT 2 OBO", "21", "3", "21x"),
        ("b LEFT LEFT COUNT 2 BULK", "12", "3", "12x"),
        ("b LEFT RIGHT COUNT 9 OBO", "123", "", "x123"),
        ("b RIGHT LEFT EXACTLY 2 BULK", "23", "1", "23x"),
        ("b RIGHT RIGHT COUNT 2 OBO", "32", "1", "x32"),
        ("b RIGHT RIGHT COUNT 2 BULK", "23", "1", "x23"),
        ("a LEFT LEFT COUNT 3 BULK", "123", "123", "x"),
        ("a LEFT LEFT COUNT 3 OBO", "321", "321", "x"),
        ("a LEFT RIGHT COUNT 2 BULK", "12", "312", "x"),
    ],
)
def test_lmovem_moves_in_the_order_asked_for(
    kv: EngineClient, words: str, moved: str, source: str, destination: str
) -> None:
    sent, replica = kv.propagated(), EngineClient()
    kv("RPUSH", "a", *"123")
    kv("EXPIRE", "a", 100)
    kv("RPUSH", "b", "x")
    assert kv("LMOVEM", "a", *words.split()) == list(moved)
    replica.pipeline(*sent)
    for side in (kv, replica):
        assert [side("LRANGE", name, 0, -1) for name in "ab"] == [list(source), list(destination)]
        assert side("TTL", "a") == (100 if source else -2)


def test_blmovem_exactly_blocks_until_there_are_enough_elements(kv: EngineClient) -> None:
    worker, ends = kv.other(), ("a", "b", "LEFT", "RIGHT")
    assert kv("LMOVEM", *ends, "COUNT", 2, "BULK") is None
    worker.send("BLMOVEM", *ends, 0, "EXACTLY", 2, "BULK")
    kv("RPUSH", "a", 1)
    assert (worker.taken(), kv("LMOVEM", *ends, "EXACTLY", 2, "BULK"), kv("EXISTS", "b")) == (b"", None, 0)
    kv("RPUSH", "a", 2, 3)
    assert worker.taken() == b"*2\r\n$1\r\n1\r\n$1\r\n2\r\n"
    with refused("ERR syntax error"):
        kv("LMOVEM", *ends, "COUNT", 2)
    with refused("ERR count should be greater than 0"):
        kv("LMOVEM", *ends, "COUNT", 0, "OBO")


def test_sunioncard_and_sdiffcard_count_the_members_of_the_result(kv: EngineClient) -> None:
    kv("SADD", "a", *range(6000))
    kv("SADD", "b", *range(4000, 10_000))
    assert [kv("SUNIONCARD", 3, "a", "b", "no", "LIMIT", n) for n in (0, 5, 7000, 10**6)] == [10_000, 5, 7000, 10_000]
    assert kv("SUNIONCARD", 2, "a", "b", "APPROX") == pytest.approx(10_000, rel=0.025)
    assert [kv("SDIFFCARD", 3, "a", "b", "no", "LIMIT", n) for n in (0, 5, 10**6)] == [4000, 5, 4000]
    assert kv("SDIFFCARD", 2, "no", "a") == kv("SUNIONCARD", 1, "no") == 0
    with refused("ERR syntax error"):
        kv("SDIFFCARD", 1, "a", "APPROX")


def test_himport_replaces_keys_with_the_fields_of_its_connection(kv: EngineClient) -> None:
    kv("HSET", "h", "former", 1)
    kv("EXPIRE", "h", 100)
    for name in "uvw":
        kv("HIMPORT", "PREPARE", name, "name", "age")
    kv("HIMPORT", "SET", "h", "u", "ann", 30)
    assert (kv("HGETALL", "h"), kv("TTL", "h")) == (["name", "ann", "age", "30"], -1)
    kv("RPUSH", "jobs", "first")
    with refused("WRONGTYPE Operation against a key holding the wrong kind of value"):
        kv("HIMPORT", "SET", "jobs", "u", "ann", 30)
    assert kv("LRANGE", "jobs", 0, -1) == ["first"]
    with refused("ERR no such fieldset"):
        kv.other()("HIMPORT", "SET", "h", "u", "bob", 40)
    with refused("ERR value count does not match fieldset field count"):
        kv("HIMPORT", "SET", "h", "u", "bob")
    with refused("ERR duplicate field name in fieldset"):
        kv("HIMPORT", "PREPARE", "u", "a", "a")
    assert [kv("HIMPORT", "DISCARD", "u"), kv("HIMPORT", "DISCARD", "u"), kv("HIMPORT", "DISCARDALL")] == [1, 0, 2]
    kv("HIMPORT", "PREPARE", "u", "a")
    kv("RESET")
    assert kv("HIMPORT", "DISCARDALL") == kv.session.fieldsets_bytes == 0


@pytest.mark.parametrize(
    ("limits", "counts"),
    [
        ("MAXCOUNT 4", [3, 1]),
        ("COUNT 2 MAXCOUNT 3", [2, 1]),
        ("MAXSIZE 1", [1]),
        ("MAXSIZE 123", [3]),
        ("MAXSIZE 124", [3, 1]),
    ],
)
def test_xread_maxcount_and_maxsize_limit_the_whole_reply(kv: EngineClient, limits: str, counts: list[int]) -> None:
    for name in "ab":
        kv("XGROUP", "CREATE", name, "g", 0, "MKSTREAM")
        for number in (1, 2, 3):
            kv("XADD", name, number, "f", "v")  # 31 bytes of a reply

    def read(verb: str, id: str) -> list[int]:
        return [len(entries) for _, entries in kv(*f"{verb} {limits} STREAMS a b {id} {id}".split())]

    assert read("XREAD", "0") == read("XREADGROUP GROUP g c", ">") == counts
    assert sum(kv("XPENDING", name, "g")[0] for name in "ab") == sum(counts)
    kv("XREADGROUP", "GROUP", "g", "c", "STREAMS", "a", "b", ">", ">")
    assert read("XREADGROUP GROUP g c", "0") == read("XREADGROUP GROUP g d CLAIM 0", ">") == counts
    with refused("ERR MAXCOUNT must be greater than or equal to COUNT"):
        kv("XREAD", "COUNT", 2, "MAXCOUNT", 1, "STREAMS", "a", 0)
