"""Hash commands answer as redis-server does; those on the expiry of fields as valkey-server, but for its texts."""

from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from tests.support.any_order import comparable
from tests.support.differential import agree, server_time
from tests.support.engine_client import EngineClient
from tests.support.oracle import Redis, Valkey

# All fields that redis-server holds as a listpack come in the order in which they were set, as ours do.
COMMANDS = r"""
HSET h a 1 b 2
HSET h a
HSET h a 1 b
HMSET h c 3 a 4
HMSET h c
HSETNX h a 5
HSETNX h d 5
HGET h a
HGET h nope
HGET nokey a
HMGET h a nope b
HMGET nokey a b
HGETALL h
HGETALL nokey
HKEYS h
HKEYS nokey
HVALS h
HVALS nokey
HLEN h
HLEN nokey
HSTRLEN h a
HSTRLEN h nope
HEXISTS h a
HEXISTS h nope
HDEL h nope
HDEL h a a nope
HDEL nokey a
HGETALL h
HINCRBY h b 5
HINCRBY h new 9223372036854775807
HINCRBY h new 1
HINCRBY h new x
HINCRBY h new 9223372036854775808
HSET h text abc bad 01
HINCRBY h text 1
HINCRBY h bad 1
HINCRBYFLOAT h f 10.5
HINCRBYFLOAT h f 0.1
HINCRBYFLOAT h f -1e3
HINCRBYFLOAT h f inf
HINCRBYFLOAT h f nan
HINCRBYFLOAT h f abc
HINCRBYFLOAT h text 1
HINCRBYFLOAT h bad 1
HSET h inf inf
HINCRBYFLOAT h inf 1
HRANDFIELD nokey
HRANDFIELD nokey 5
HRANDFIELD nokey -5 WITHVALUES
HRANDFIELD h 0
HRANDFIELD h 1000
HRANDFIELD h 1000 WITHVALUES
HRANDFIELD h 1 WITHVALUES x
HRANDFIELD h 1 FOO
HRANDFIELD h x FOO
HRANDFIELD h -9223372036854775808
HRANDFIELD h -9223372036854775807 WITHVALUES
HRANDFIELD h 9223372036854775807 WITHVALUES
HSCAN h 0
HSCAN h 0 MATCH b*
HSCAN h 0 COUNT 3
HSCAN h 0 COUNT 0
HSCAN h 0 COUNT x
HSCAN h 0 COUNT
HSCAN h 0 TYPE hash
HSCAN h x
HSCAN nokey 0 FOO
HSCAN nokey x
SET s v
HSET s a 1
HSETNX s a 1
HGET s a
HMGET s a
HDEL s a
HGETALL s
HLEN s
HINCRBY s a 1
HINCRBY s a x
HINCRBYFLOAT s a 1
HRANDFIELD s
HRANDFIELD s 0
HSCAN s 0 FOO
HSTRLEN s a
OBJECT ENCODING h
HDEL h b c d new text bad f inf
EXISTS h
"""

FIELD_TIMES = r"""
HSET h a 1 b 2 c 3
HEXPIRE h 100 FIELDS 1 a
HTTL h FIELDS 3 a b nope
HPTTL h FIELDS 2 b nope
HEXPIRE h 200 NX FIELDS 2 a b
HEXPIRE h 50 XX FIELDS 2 a c
HEXPIRE h 500 GT FIELDS 3 a b c
HEXPIRE h 10 LT FIELDS 3 a b c
HTTL h FIELDS 3 a b c
HEXPIRE h abc FIELDS 1 a
HEXPIRE h 9223372036854775807 FIELDS 1 a
HEXPIREAT h 4000000000 FIELDS 1 a
HEXPIRETIME h FIELDS 2 a nope
HPEXPIRETIME h FIELDS 1 a
HPERSIST h FIELDS 3 a b nope
HTTL h FIELDS 1 a
HTTL nokey FIELDS 2 a b
HEXPIRE nokey 10 FIELDS 2 a b
HPERSIST nokey FIELDS 1 a
SET s v
HTTL s FIELDS 1 a
HEXPIRE s 10 FIELDS 1 a
HPERSIST s FIELDS 1 a
HEXPIREAT h 1 FIELDS 2 a nope
HGETALL h
HEXPIRE h 0 FIELDS 2 b c
EXISTS h
HSET h a 1 b 2 c 3
HEXPIRE h 100 FIELDS 2 a b
HSET h a 5
HTTL h FIELDS 2 a b
HINCRBY h b 5
HINCRBYFLOAT h b 1.5
HTTL h FIELDS 1 b
HGETDEL h FIELDS 2 a nope
HGETDEL nokey FIELDS 2 a b
HGETDEL s FIELDS 1 a
HGETDEL h FIELDS 2 b b
HGETALL h
HGETEX h FIELDS 2 c nope
HGETEX h EX 100 FIELDS 2 c nope
HTTL h FIELDS 1 c
HGETEX h EXAT 4000000000 FIELDS 1 c
HEXPIRETIME h FIELDS 1 c
HGETEX h PXAT 4000000000000 FIELDS 1 c
HPEXPIRETIME h FIELDS 1 c
HGETEX h PERSIST FIELDS 1 c
HTTL h FIELDS 1 c
HGETEX h EX x FIELDS 1 c
HGETEX nokey EX 10 FIELDS 1 c
HGETEX s EX 10 FIELDS 1 c
HGETEX h PXAT 1 FIELDS 1 c
EXISTS h
HSETEX h FIELDS 2 a 1 b 2
HSETEX h FNX FIELDS 2 a 1 z 2
HSETEX h FXX FIELDS 2 a 1 z 2
HSETEX h FXX FIELDS 2 a 3 b 4
HSETEX h EX 100 FIELDS 1 a 9
HTTL h FIELDS 2 a b
HSETEX h KEEPTTL FIELDS 1 a 10
HTTL h FIELDS 2 a b
HSETEX h FIELDS 1 a 10
HTTL h FIELDS 2 a b
HSETEX h EX x FIELDS 1 a 1
HSETEX h EX 0 FIELDS 1 a 1
HSETEX nokey FXX FIELDS 1 a 1
EXISTS nokey
HSETEX new NX FIELDS 1 a 1
HSETEX new NX FIELDS 1 a 1
HSETEX new XX FIELDS 1 a 2
HSETEX s FIELDS 1 a 1
HSETEX h PXAT 1 FIELDS 2 a 1 b 2
HGETALL h
HSCAN new 0 NOVALUES
HSCAN new 0 NOVALUES MATCH x
"""
# Where valkey-server 9.1 has texts of its own, redis-server 7.4 and 8.0 are followed (tests/spec/test_hashes.py has
# ours): a number of fields that does not fit, a missing FIELDS, contradicting options, negative times. redis-server
# also refuses times from 2^46 milliseconds on, checks the type before the numbers, and rounds HEXPIRETIME up.


def test_every_command_answers_as_in_redis(oracle: Redis) -> None:
    agree(oracle, COMMANDS)


def test_times_of_fields_are_those_of_valkey(valkey: Valkey) -> None:
    agree(valkey, FIELD_TIMES)


def test_encodings_flip_at_the_same_sizes(oracle: Redis) -> None:
    script: list[list[str]] = []
    for key, count in (("a", 511), ("b", 512), ("c", 513)):
        script.append(["HSET", key, *[word for number in range(count) for word in (str(number), "v")]])
        script.append(["OBJECT", "ENCODING", key])
    for key, size in (("d", 64), ("e", 65)):
        script += [["HSET", key, "x" * size, "v"], ["OBJECT", "ENCODING", key]]
        script += [["HSET", key + key, "f", "x" * size], ["OBJECT", "ENCODING", key + key]]
        script += [["HSETNX", key * 3, "f", "x" * size], ["OBJECT", "ENCODING", key * 3]]
        script += [["HINCRBY", key * 4, "x" * size, "1"], ["OBJECT", "ENCODING", key * 4]]
    script += [["HSET", "a", "one", "more"], ["OBJECT", "ENCODING", "a"], ["HSET", "a", "two", "more"]]
    script += [["OBJECT", "ENCODING", "a"], ["HDEL", "a", "one", "two"], ["OBJECT", "ENCODING", "a"]]
    agree(oracle, script)


KEYS = st.sampled_from([b"h1", b"h2", b"string", b"none"])
WORDS = st.sampled_from(
    [
        b"a",
        b"b",
        b"",
        b"0",
        b"-1",
        b"12",
        b"1.5",
        b"01",
        b"inf",
        b"9223372036854775807",
        b"\x00\xff",
        b"x" * 64,
        b"y" * 65,
    ]
)
PAIR = st.tuples(WORDS, WORDS)
REQUESTS: st.SearchStrategy[list[bytes]] = st.one_of(
    st.tuples(st.sampled_from([b"HSET", b"HMSET"]), KEYS, st.lists(PAIR, min_size=1, max_size=3)).map(
        lambda drawn: [drawn[0], drawn[1], *[word for pair in drawn[2] for word in pair]]
    ),
    st.tuples(st.sampled_from([b"HDEL", b"HMGET"]), KEYS, st.lists(WORDS, min_size=1, max_size=5)).map(
        lambda drawn: [drawn[0], drawn[1], *drawn[2]]
    ),
    st.tuples(st.sampled_from([b"HGET", b"HEXISTS", b"HSTRLEN"]), KEYS, WORDS).map(list),
    st.tuples(st.sampled_from([b"HSETNX", b"HINCRBY", b"HINCRBYFLOAT"]), KEYS, WORDS, WORDS).map(list),
    st.tuples(st.sampled_from([b"HGETALL", b"HKEYS", b"HVALS", b"HLEN", b"DEL"]), KEYS).map(list),
    st.tuples(st.just(b"HRANDFIELD"), KEYS, WORDS).map(list),
)


@given(requests=st.lists(REQUESTS, min_size=10, max_size=40), resp3=st.booleans())
def test_any_sequence_of_commands(redis_process: Redis, requests: list[list[bytes]], resp3: bool) -> None:
    ours = EngineClient(resp3=resp3)
    ours.engine.config.enable_debug_command = "yes"
    with redis_process.client(resp3=resp3) as theirs:
        theirs.must("FLUSHALL")
        ours.now = server_time(theirs.must("TIME"))
        for words in [[b"SET", b"string", b"v"], *requests]:
            answers: list[Any] = [comparable(words, client.raw(*words)) for client in (ours, theirs)]
            assert answers[0] == answers[1], words
            assert ours.raw("OBJECT", "ENCODING", words[1]) == theirs.raw("OBJECT", "ENCODING", words[1]), words
        assert ours.raw("DEBUG", "DIGEST") == theirs.raw("DEBUG", "DIGEST")
