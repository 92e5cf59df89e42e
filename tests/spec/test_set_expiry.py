"""Set members that expire, as the documentation of Redis 8.12 describes them."""

from random import Random
from struct import pack

import pytest

from shardkv.persist.rdb.payload import sealed
from shardkv.persist.rdb.primitives import plain_blob
from shardkv.values import listpack
from tests.support.engine_client import BEGIN, EngineClient, refused
from tests.support.lines import ask, assert_copies_equal, replayed, snapshot_of


@pytest.fixture(params=[128, 0], ids=["listpack", "hashtable"])
def kv(request: pytest.FixtureRequest) -> EngineClient:
    client = EngineClient()
    client("CONFIG", "SET", "set-max-listpack-entries", request.param)
    return client


def test_times_are_set_read_and_removed(kv: EngineClient) -> None:
    assert ask(kv, "SADD s a b c; SPEXPIRE s 1500 MEMBERS 2 a x; SEXPIRE none 1 MEMBERS 1 a") == [3, [1, -2], [-2]]
    assert ask(kv, "STTL s MEMBERS 3 a b x; SPTTL s MEMBERS 1 a; STTL none MEMBERS 1 a") == [[2, -1, -2], [1500], [-2]]
    assert ask(kv, "SEXPIRETIME s MEMBERS 1 a; SPEXPIRETIME s MEMBERS 1 a") == [[BEGIN // 1000 + 2], [BEGIN + 1500]]
    assert ask(kv, "SADD s a; TYPE s; SPERSIST s MEMBERS 3 a b x") == [0, "set", [1, -1, -2]]
    assert ask(kv, "SEXPIREAT s 1 MEMBERS 1 a; SPEXPIREAT s 1 MEMBERS 2 b c; EXISTS s") == [[2], [2, 2], 0]


@pytest.mark.parametrize(
    ("condition", "reply"), [("NX", [0, 0, 1]), ("XX", [1, 1, 0]), ("GT", [1, 0, 0]), ("LT", [0, 1, 1])]
)
def test_no_expiry_counts_as_infinite_in_a_condition(kv: EngineClient, condition: str, reply: list[int]) -> None:
    ask(kv, "SADDEX s EX 1 MEMBERS 1 soon; SADDEX s EX 9 MEMBERS 1 late; SADD s never")
    assert kv("SEXPIRE", "s", 5, "MEMBERS", 3, "soon", "late", "never", condition) == reply


def test_saddex_changes_all_members_or_none(kv: EngineClient) -> None:
    assert ask(kv, "SADDEX s MXX MEMBERS 1 a; SADDEX s EXAT 1 MEMBERS 1 a; EXISTS s") == [0, 0, 0]
    assert ask(kv, "SADDEX s MEMBERS 1 a MNX EX 9; SADDEX s MNX MEMBERS 2 a b; SADDEX s MXX MEMBERS 2 a b") == [1, 0, 0]
    assert ask(kv, "SADDEX s KEEPTTL MEMBERS 2 a b; STTL s MEMBERS 2 a b") == [1, [9, -1]]
    assert ask(kv, "SADDEX s MEMBERS 1 a; SADDEX s MEMBERS 1 a; STTL s MEMBERS 1 a") == [1, 0, [-1]]
    assert ask(kv, "SADDEX s PXAT 1 MEMBERS 2 a c; SMEMBERS s") == [1, ["b"]]


def test_bad_arguments_are_named(kv: EngineClient) -> None:
    for line, text in {
        "SEXPIRE s 1 NX NX NX": "missing MEMBERS argument",
        "SEXPIRE s 1 FIELDS 1 a": "unknown argument: FIELDS",
        "SEXPIRE s 1 MEMBERS 0 a": "Parameter `numMembers` should be greater than 0",
        "SEXPIRE s 1 NX GT MEMBERS 1 a": "Multiple condition flags specified",
        "SEXPIRE s 99999999999999 MEMBERS 1 a": "invalid expire time in 'sexpire' command",
        "SADDEX s MEMBERS 1 a MEMBERS 1 b": "MEMBERS keyword specified multiple times",
        "SADDEX s MEMBERS 2 a": "wrong number of arguments",
        "SADDEX s MEMBERS x a": "invalid number of members",
        "SADDEX s MEMBERS 1 a EX": "missing expire time",
        "SADDEX s MNX MXX MEMBERS 1 a": "Only one of MXX or MNX arguments can be specified",
        "SADDEX s KEEPTTL EX 1 MEMBERS 1 a": "Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified",
        "STTL s FIELDS 1 a": "Mandatory argument MEMBERS is missing or not at the right position",
        "STTL s MEMBERS 0 a": "Number of members must be a positive integer",
        "SPERSIST s MEMBERS 2 a": "The `nummembers` parameter must match the number of arguments",
    }.items():
        with refused(f"ERR {text}"):
            ask(kv, line)
    assert kv("DBSIZE") == 0


READS = {
    **{line: ["a"] for line in ("SMEMBERS s", "SUNION s s", "SINTER s s", "SDIFF s x", "SORT_RO s ALPHA")},
    "SRANDMEMBER s 2": ["a"],
    "SISMEMBER s 0": 0,
    "SMISMEMBER s 0 a": [0, 1],
    "STTL s MEMBERS 1 0": [-2],
    "SRANDMEMBER s": "a",
    "SRANDMEMBER s -2": ["a", "a"],
    "SSCAN s 0 COUNT 9999": ["0", ["a"]],
    "SUNIONCARD 1 s": 1,
}
WRITES = {"SPOP s": "a", "SPOP s 2": ["a"], "SADD s 0": 1, "SREM s 0": 0, "SMOVE s t 0": 0, "SUNIONSTORE t s": 1}


@pytest.mark.parametrize("expired", [1, 1100])
def test_no_command_sees_an_expired_member(kv: EngineClient, expired: int) -> None:
    for line, reply in (READS | WRITES).items():
        kv.pipeline(["DEL", "s"], ["SADD", "s", "a"], ["SADDEX", "s", "PX", 5, "MEMBERS", expired, *range(expired)])
        kv.engine.time.begin(kv.now + 6)
        assert ask(kv, line) == [reply], line


def test_a_paused_node_hides_expired_members_without_deleting_them(kv: EngineClient) -> None:
    ask(kv, "SADD s a; SADDEX s PX 5 MEMBERS 1 0; CLIENT PAUSE 1000 WRITE")
    kv.wait(6)
    assert {line: ask(kv, line)[0] for line in READS} == READS
    assert len(kv.db.view(b"s")) == 2


def test_members_expire_without_being_accessed(kv: EngineClient) -> None:
    events, sent = kv.events(), kv.propagated()
    ask(kv, "SADDEX s MNX PX 5 MEMBERS 1 a")
    kv.engine.keys.expiring.step(kv.now + 6, 1)
    assert [event for event, _ in events] == ["new", "sadd", "sexpire", "sexpired", "del"]
    assert list(map(b" ".join, sent)) == [b"SADDEX s PXAT %d MEMBERS 1 a" % (BEGIN + 5), b"SREM s a"]
    assert "expired_subkeys:1" in kv("INFO", "stats")


def test_times_move_with_members_into_other_sets(kv: EngineClient) -> None:
    ask(kv, "SADDEX s EX 1 MEMBERS 3 a b c; SADDEX t EX 2 MEMBERS 1 a; SADD t b")
    for name, times in {"SINTERSTORE": [1, 1, -2], "SUNIONSTORE": [2, 1, 1], "SDIFFSTORE": [-2, -2, 1]}.items():
        assert ask(kv, f"{name} u s t; STTL u MEMBERS 3 a b c")[1] == times
    assert ask(kv, "SMOVE t s a; SMOVE t s b; STTL s MEMBERS 2 a b") == [1, 1, [2, -1]]
    with refused("ERR 'zunion' does not take a set whose members have expiration times"):
        kv("ZUNION", 1, "s")


def test_a_replica_ignores_the_conditions_that_redis_sends() -> None:
    lines = [b"SADDEX s MXX MEMBERS 1 a", b"SPEXPIREAT s %d XX MEMBERS 1 a" % (BEGIN + 5)]
    assert replayed(list(map(bytes.split, lines)))("SPTTL", "s", "MEMBERS", 1, "a") == [5]


def test_both_formats_of_redis_are_read_and_only_written_while_there_are_times(kv: EngineClient) -> None:
    first = pack("<q", BEGIN + 5)
    small = b"\x22" + first + plain_blob(listpack.encode([b"a", b"%d" % (BEGIN + 5), b"b", b"0"]))
    large = b"\x23" + first + b"\2\1\1a\0\1b"
    for body in (small, large):
        kv("RESTORE", "s", 0, sealed(body, 17), "REPLACE")
        assert kv("SPTTL", "s", "MEMBERS", 2, "a", "b") == [5, -1]
        assert kv("DUMP", "s") in (sealed(small, 17), sealed(large, 17))
        with refused("ERR Bad data format"):
            kv("RESTORE", "twice", 0, sealed(body.replace(b"b", b"a"), 17))
    assert snapshot_of(kv).startswith(b"REDIS0017")
    kv("SPERSIST", "s", "MEMBERS", 1, "a")
    assert snapshot_of(kv).startswith(b"REDIS0010")


def test_all_copies_are_equal_after_random_writes(seed: int) -> None:
    kv, rng = EngineClient(), Random(seed)
    kv("CONFIG", "SET", "set-max-listpack-entries", 4)
    sent = kv.propagated()
    lines = (
        "SADD K M M; SADDEX K PX T MEMBERS 2 M M; SADDEX K MEMBERS 1 M; SPEXPIRE K T LT MEMBERS 2 M M; SREM K M; "
        "SPOP K; SPOP K 2; SPERSIST K MEMBERS 1 M; SMOVE K K M; SUNIONSTORE K K K; SINTERSTORE K K K; "
        "COPY K K REPLACE; RENAME K K; SMEMBERS K; BLESS SET K NO-EVICT; COPY K x REPLACE; SET x 1; "
        "ZUNIONSTORE x 1 K; SORT K ALPHA STORE x"
    )
    pools = {"K": "stu", "M": "123abcd", "T": [0, 3, 30, 300]}
    for _ in range(5):
        for line in rng.choices(lines.split(";"), k=150):
            kv.raw(*(rng.choice(pools.get(word, [word])) for word in line.split()))
            kv.wait(1)
            kv.db.check_in(rng.randrange(4))
        assert_copies_equal(kv, sent)
