"""Large replies, bulk operations and long requests are the same in compiled code and in Python."""

import tracemalloc
from itertools import count
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardkv.resp.encoder import encode, respond
from shardkv.resp.replies import Named, Pairs, SetReply
from shardkv.values.buckets import Elements
from shardkv.values.order_pure import PlainOrder
from shardkv.values.zsets import Order
from tests.properties import fast_path_comparison as common
from tests.properties.handler_calls import calls_the_python_function
from tests.support.engine_client import EngineClient, FastPathClient, Stopwatch

LARGE = """SMEMBERS s; HGETALL h; HVALS h; LRANGE l 3 -2; ZRANGE z 0 -1 WITHSCORES; ZREVRANGE z 5 -1; XRANGE x - +;
XREVRANGE x + -; XREAD STREAMS x 0; XREADGROUP GROUP g c COUNT 4096 STREAMS x >; XREADGROUP GROUP g c STREAMS x >;
XREAD STREAMS x x 0 7; SUNION s none; ZUNION 1 z WITHSCORES; ZPOPMIN z 4100; ZPOPMAX z 200; ZREMRANGEBYRANK z 70 4300"""


def filling(size, rng):
    names = [b"m%d" % number for number in range(size)]
    pairs = [
        word for name in names for word in (b"%r" % (rng.randrange(-999, 999) / 7 * 10 ** rng.randint(-6, 14)), name)
    ]
    requests = [
        [b"SADD", b"s", *names],
        [b"RPUSH", b"l", *names],
        [b"ZADD", b"z", *pairs],
        [b"HSET", b"h", *pairs[::-1]],
    ]
    requests += [[b"XADD", b"x", b"%d-1" % number, b"f", name] for number, name in enumerate(names)]
    return [*requests, b"XGROUP CREATE x g 0".split(), b"XGROUP CREATECONSUMER x g c".split()]


@pytest.mark.parametrize(("resp3", "in_multi"), [(False, False), (True, False), (True, True)])
def test_requests_on_thousands_of_elements_reply_and_change_the_same(resp3, in_multi):
    ids = [b"%d-1" % number for number in range(0, 9000, 2)]
    requests = [*map(bytes.split, LARGE.encode().split(b";")), [b"XACK", b"x", b"g", *ids, b"bad"]]
    requests += [
        [b"XACK", b"x", b"g", *ids],
        [b"XDEL", b"x", *ids],
        [b"ZADD", b"z", *[b"1", b"new"] * 300, b"bad", b"m"],
    ]
    clients, filled = (FastPathClient(resp3=resp3), EngineClient(resp3=resp3)), filling(8600, Random(1))
    sent = [client.propagated() for client in clients]
    for step in [filled, *([[b"MULTI"], words, [b"EXEC"]] if in_multi else [words] for words in requests)]:
        assert clients[0].pipeline(*step) == clients[1].pipeline(*step), step[in_multi][:4]
    assert sent[0] == sent[1]
    assert common.state(clients[0]) == common.state(clients[1])
    for key in (b"z", b"x"):
        clients[0].db.get(key).check()


PLACES = [word for number in range(300) for word in (f"10.{number}", f"40.{number}", number % 290)]


@pytest.mark.parametrize(
    ("before", "words"),
    [
        ("PING", ["PFADD", "k", *range(5000)]),
        ("PFADD k a; EXPIRE k 100", ["PFADD", "k", *range(5000)]),
        ("CONFIG SET hll-sparse-max-bytes 0", ["PFADD", "k", "a"]),
        ("PING", ["GEOADD", "k", *PLACES]),
        ("GEOADD k 10.1 40.1 1", ["GEOADD", "k", *PLACES[:9]]),
        ("XADD k 1-1 f v; XGROUP CREATE k g 0", ["XREADGROUP", "GROUP", "g", "new", "STREAMS", "k", ">"]),
        ("XADD k 1-1 f v; XGROUP CREATE k g 0", ["XREADGROUP", "GROUP", "g", "new", "NOACK", "STREAMS", "k", ">"]),
    ],
)
def test_a_handler_takes_a_bulk_request_and_does_what_python_does(before, words):
    clients = compiled, plain = FastPathClient(), EngineClient()
    sent = [client.propagated() for client in clients]
    for client in clients:
        client.pipeline(*map(str.split, before.split(";")))
    assert not calls_the_python_function(compiled, words)
    plain(*words)
    assert sent[0] == sent[1]
    assert common.state(compiled) == common.state(plain)
    assert compiled("TTL", "k") == plain("TTL", "k")


@pytest.mark.parametrize("request_", ["LRANGE l 0 -1", "SORT l BY nosort"])
def test_a_reply_of_megabytes_keeps_its_place_in_a_pipeline(request_):
    elements = [b"%01000d" % number for number in range(5000)]
    client = FastPathClient()
    client("RPUSH", "l", *elements)
    replies = client.pipeline(["ECHO", "before"], request_.split(), ["ECHO", "after"])
    assert replies == b"".join(encode(reply, False) for reply in (b"before", elements, b"after"))


@pytest.mark.parametrize(("command", "width"), [("SSCAN s", 1), ("HSCAN h", 2), ("ZSCAN z", 2)])
def test_a_scan_with_a_large_count_returns_each_element_once(command, width):
    client = EngineClient()
    client.pipeline(*filling(9000, Random(1))[:4])
    cursor, first = client(*command.split(), 0, "COUNT", 5000)
    end, rest = client(*command.split(), cursor, "COUNT", 99_999)
    assert (end, 4500 < len(first) / width < 6000) == ("0", True)
    assert sorted((first + rest)[::width]) == sorted(f"m{number}" for number in range(9000))


def test_a_handler_that_works_on_many_elements_reaches_the_slow_log(monkeypatch):
    client = FastPathClient()
    client.pipeline(*filling(4200, Random(1)), ["SLOWLOG", "RESET"])
    seconds = count(1000)
    monkeypatch.setattr(Stopwatch, "__call__", lambda _: next(seconds))
    long = [b"HGETALL h", b"XREADGROUP GROUP g c STREAMS x >", b"ZREMRANGEBYRANK z 0 -1"]
    for words in (*map(bytes.split, long), ["LRANGE", "l", 0, 9], ["SREM", "s", *range(5000)]):
        client.pipeline(words)
    last, *earlier = (" ".join(entry[3]).encode() for entry in client("SLOWLOG", "GET"))
    assert (earlier[::-1], last[:10]) == (long, b"SREM s 0 1")


@given(st.integers(0, 700), st.integers(1, 700), st.data())
def test_an_order_is_built_and_cut_as_its_python_version(size, distinct, data):
    members = {b"%d" % number: float(number * 7919 % distinct) for number in range(size)}
    plain_scores = Elements(members)
    scores = Elements(plain_scores)
    order, plain = Order.of(scores), PlainOrder.of(plain_scores)
    for turn in range(3):
        start, end = sorted(data.draw(st.integers(0, len(plain))) for _ in range(2))
        for each, its_scores in ((order, scores), (plain, plain_scores)):
            each.discard_ranks(its_scores, start, end)
            for number in range(130):
                its_scores.put(member := b"new%d:%03d" % (turn, number), 1000.0)
                each.add((1000.0, member))
        order._check()
        scores.check()
        assert (list(order), dict(scores.items())) == (list(plain), dict(plain_scores.items()))


@pytest.mark.parametrize("resp3", [False, True])
@pytest.mark.parametrize("kind", [list, dict, Pairs, Named, SetReply])
def test_the_python_encoder_takes_little_more_memory_than_its_output(kind, resp3):
    pairs = [(b"member:%030d" % number, number) for number in range(20_000)]
    reply, out = kind(pairs), []
    tracemalloc.start()
    try:
        respond(out, reply, resp3)
        highest = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert highest < 2 * sum(map(len, out))
    assert len(out) < 100
    bodies = [encode(kind(pairs[at : at + 100]), resp3).partition(b"\r\n")[2] for at in range(0, len(pairs), 100)]
    assert b"".join(out[1:]) == b"".join(bodies)
