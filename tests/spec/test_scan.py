"""SCAN and KEYS."""

import pytest

from shardkv.commands.keys.scan import pattern_slot
from shardkv.keyspace.slots import key_slot
from tests.support.engine_client import EngineClient, refused


def whole_scan(kv: EngineClient, *options: str | int) -> list[str]:
    """All keys of a full scan."""
    met: list[str] = []
    cursor = "0"
    while True:
        cursor, page = kv("SCAN", cursor, *options)
        met.extend(page)
        if cursor == "0":
            return met


def test_keys_returns_the_keys_that_match_a_pattern(kv: EngineClient) -> None:
    kv("MSET", "one", 1, "two", 2, "three", 3)
    assert sorted(kv("KEYS", "t*")) == ["three", "two"]
    assert sorted(kv("KEYS", "*")) == ["one", "three", "two"]


def test_a_full_scan_returns_every_key_once(kv: EngineClient) -> None:
    names = {f"key:{number}" for number in range(500)}
    for name in names:
        kv("SET", name, "v")
    met = whole_scan(kv, "COUNT", 7)
    assert len(met) == 500
    assert set(met) == names


def test_scan_returns_about_count_keys(kv: EngineClient) -> None:
    for number in range(500):
        kv("SET", number, "v")
    _, page = kv("SCAN", 0, "COUNT", 50)
    assert 50 <= len(page) < 60


def test_scan_filters_by_match_and_type(kv: EngineClient) -> None:
    for number in range(300):
        kv("SET", number, "v")
    assert set(whole_scan(kv, "MATCH", "1?")) == {str(number) for number in range(10, 20)}
    assert whole_scan(kv, "TYPE", "list") == []
    assert len(whole_scan(kv, "TYPE", "STRING")) == 300


def test_scan_and_keys_skip_expired_keys(kv: EngineClient) -> None:
    kv("SET", "gone", "v", "PX", 10)
    kv("SET", "here", "v")
    kv.wait(11)
    assert kv("KEYS", "*") == ["here"]
    assert whole_scan(kv) == ["here"]
    assert kv.db.size == 1


@pytest.mark.parametrize("count", [50, 5000])
def test_scan_returns_every_key_that_exists_throughout(kv: EngineClient, count: int) -> None:
    """All keys in one slot: past 1024 they are held in buckets, which split under the walk."""
    lasting = {f"{{tag}}{number}" for number in range(count)}
    for name in lasting:
        kv("SET", name, "v")
    met: set[str] = set()
    cursor, turn = "0", 0
    while True:
        cursor, page = kv("SCAN", cursor, "COUNT", 20)
        met.update(page)
        for number in range(50):
            kv("SET", f"{{tag}}:{turn}:{number}", "v")
            kv("DEL", f"{{tag}}:{turn - 2}:{number}")
        turn += 1
        if cursor == "0":
            break
    assert lasting <= met
    assert set(kv("KEYS", "{tag}[0-9]*")) == lasting
    kv.db.check()


@pytest.mark.parametrize("count", [3, 3000])
def test_scan_match_with_a_hash_tag_visits_one_slot(kv: EngineClient, count: int) -> None:
    for number in range(300):
        kv("SET", number, "v")
    for number in range(count):
        kv("SET", f"{{user1}}:{number}", "v")
    met: list[str] = []
    cursor, calls = "0", 0
    while True:
        cursor, page = kv("SCAN", cursor, "MATCH", "{user1}:*", "COUNT", 300)
        met.extend(page)
        calls += 1
        if cursor == "0":
            break
    assert sorted(met) == sorted(f"{{user1}}:{number}" for number in range(count))
    assert calls <= 1 + count // 300
    assert sorted(kv("KEYS", "{user1}:*")) == sorted(met)
    assert kv("SCAN", 0, "MATCH", "{nobody}*") == ["0", []]


@pytest.mark.parametrize(
    ("pattern", "tag"),
    [
        (b"{user}*", b"user"),
        (b"a{user}[xy]", b"user"),
        (b"{user}", b"user"),
        (b"*{user}", None),
        (b"{us?r}", None),
        (b"{us\\er}", None),
        (b"{}*", None),
        (b"{user*", None),
        (b"plain", None),
    ],
)
def test_a_pattern_has_a_slot_only_if_its_hash_tag_precedes_all_wildcards(pattern: bytes, tag: bytes | None) -> None:
    assert pattern_slot(pattern) == (None if tag is None else key_slot(tag))


@pytest.mark.parametrize("cursor", ["", "abc", "1x", "0 ", "-1", "18446744073709551616", "1" * 10_000])
def test_scan_refuses_a_cursor_that_is_no_64_bit_number(kv: EngineClient, cursor: str) -> None:
    with refused("ERR invalid cursor"):
        kv("SCAN", cursor)


def test_scan_accepts_any_number_as_a_cursor(kv: EngineClient) -> None:
    for number in range(100):
        kv("SET", number, "v")
    for cursor in (2**64 - 1, 2**63, 16383, 16384, 123456789, " 0", "-0", " +7"):
        after, page = kv("SCAN", cursor)
        assert after.isdigit()
        assert isinstance(page, list)


@pytest.mark.parametrize("option", [("TYPE", "list"), ("MATCH", "x")])
def test_scan_deletes_expired_keys_that_its_filters_exclude(kv: EngineClient, option: tuple[str, str]) -> None:
    kv("SET", "gone", "v", "PX", 1)
    kv.wait(2)
    assert kv("SCAN", 0, *option) == ["0", []]
    assert "expired_keys:1\r\n" in kv("INFO", "stats")


ADDING = {"SSCAN": "SADD", "HSCAN": "HSET", "ZSCAN": "ZADD"}


@pytest.mark.parametrize("name", ADDING)
def test_sscan_hscan_and_zscan_page_only_large_collections(kv: EngineClient, name: str) -> None:
    members = [f"m{number:03}" for number in range(600)]
    for size in (128, 600):
        for at, member in enumerate(members[:size]):
            words: dict[str, tuple[str | int, ...]] = {"SSCAN": (), "HSCAN": (member, at), "ZSCAN": (at, member)}
            kv(ADDING[name], size, *(words[name] or (member,)))
    assert kv(name, 128, 0)[0] == "0"
    cursor = "0"
    met: list[str] = []
    while True:
        cursor, page = kv(name, 600, cursor)
        assert len(page) < 200
        met += page if name == "SSCAN" else page[::2]
        if cursor == "0":
            break
    assert sorted(met) == members


@pytest.mark.parametrize("name", ["SSCAN", "HSCAN", "ZSCAN"])
def test_sscan_hscan_and_zscan_return_everything_if_count_allows(kv: EngineClient, name: str) -> None:
    for member in range(1000):
        kv(ADDING[name], "k", member, *(() if name == "SSCAN" else (member,)))
    cursor, page = kv(name, "k", 0, "COUNT", 1000)
    assert cursor == "0"
    assert len(page) == (1000 if name == "SSCAN" else 2000)
