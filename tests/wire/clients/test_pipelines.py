"""Fragmented pipelines get the same replies as unfragmented ones."""

import time
from random import Random

from tests.support.processes import Node
from tests.support.wire import Word, request

_MIXED: tuple[tuple[Word, ...], ...] = (
    ("PING",),
    ("SET", "key", "x" * 300),
    ("GET", "key"),
    ("RPUSH", "list", *range(40)),
    ("LRANGE", "list", 0, 200),
    ("CONFIG", "GET", "maxmemory"),
    ("NOSUCHCOMMAND", "a"),
    ("MULTI",),
    ("INCR", "n"),
    ("EXEC",),
    ("SETRANGE", "long", 20_000, "y"),
    ("GETRANGE", "long", 0, 30_000),
    ("SET", "large", "z" * 40_000),
    ("STRLEN", "large"),
)


def test_pipelines_may_be_cut_anywhere() -> None:
    seed = time.time_ns()
    random = Random(seed)
    requests = [random.choice(_MIXED) for _ in range(600)]
    with Node(save="") as node, node.client() as whole, node.client() as pieces:
        whole.must("FLUSHALL")
        wanted = whole.pipeline(requests)
        whole("DISCARD")  # what is open, if anything
        whole.must("FLUSHALL")
        data = b"".join(request(*words) for words in requests)
        got = []
        at = 0
        for words in requests:  # so that neither side waits for the other to read
            end = at + len(request(*words))
            while at < end:
                size = random.choice([1, 2, 7, 100, 5_000, 33_000])
                pieces.send_bytes(data[at : at + size])
                at += size
            got.append(pieces.reply())
        assert got == wanted, f"seed {seed}"


def test_replies_larger_than_a_round_leave_in_order() -> None:
    with Node(save="") as node, node.client() as client:
        client.must("RPUSH", "list", *(f"element {number}" for number in range(3000)))
        replies = client.pipeline([("LRANGE", "list", 0, -1), ("INCR", "n")] * 60)
        assert [reply for reply in replies if isinstance(reply, int)] == list(range(1, 61))
        assert {len(reply) for reply in replies if isinstance(reply, list)} == {3000}


def test_large_values_arrive_intact_however_they_are_cut() -> None:
    random = Random(1)
    with Node(save="") as node, node.client() as client, node.client() as other:
        for size in (32_700, 65_537, 100_000, 1_048_300, 2_500_000):
            values = [random.randbytes(size) for _ in range(3)]
            data = b"".join(request("SET", key, value, *["EX", "99"][: 2 * key]) for key, value in enumerate(values))
            for cut in (0, 24, 40, 20_000, size, size + 30, size + 100, len(data) - 1):
                client.send_bytes(data[:cut])
                other("PING")  # lets the node read the first part by itself
                client.send_bytes(data[cut:])
                assert [client.reply() for _ in values] == ["OK"] * 3
                assert client.pipeline([("GETDEL", key) for key in range(3)]) == values
        client.must("SET", "key", values[0][:70_000])
        assert client.pipeline([("GET", "key")] * 200) == [values[0][:70_000]] * 200


def test_an_incomplete_request_between_two_clients_of_one_key_loses_no_write() -> None:
    ping = request("PING")
    with Node(save="") as node, node.client() as first, node.client() as second:
        for key in range(10):
            second.pipeline(("GET", f"other{number}") for number in range(4))
            node.pause()  # so that one round has both clients
            first.send_bytes(request("INCR", key) + ping[:5])
            second.send("INCR", key)
            node.resume()
            assert {first.reply(), second.reply()} == {1, 2}
            first.send_bytes(ping[5:])
            assert first.read_raw() == b"+PONG\r\n"
        assert first("DBSIZE") == 10
