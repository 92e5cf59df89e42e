"""Requests with thousands of arguments and replies of megabytes, however their bytes arrive."""

import socket

import pytest

from shardkv.resp.request_bytes import pack_request
from tests.support.processes import Node, wait_for
from tests.support.production import Production

pytestmark = pytest.mark.wire


def members(count):
    return [b"member:%d" % number for number in range(count)]


@pytest.mark.parametrize("threads", [1, 2])
def test_a_request_with_many_arguments_is_answered_however_it_is_split(threads):
    with Node(save="", io_threads=threads) as node, node.client() as watcher:
        with socket.create_connection((node.host, node.port), 20) as sock, sock.makefile("rb") as replies:

            def send(piece):
                """Send a part of a request. The other client's round trips let the node read it by itself."""
                sock.sendall(piece)
                for _ in range(8):
                    watcher.must("PING")

            for count, cuts in ((5000, [20_000, 70_000]), (6000, [50_000, 50_001, 50_002]), (40_000, []), (70_000, [])):
                data = b"PING\r\n" + pack_request((b"RPUSH", b"%d" % count, *members(count))) + b"PING\r\n"
                for start, end in zip([0, *cuts], [*cuts, None], strict=True):
                    send(data[start:end])
                assert [replies.readline() for _ in range(3)] == [b"+PONG\r\n", b":%d\r\n" % count, b"+PONG\r\n"]
                assert watcher.must("LRANGE", count, 0, -1) == members(count)
            send(b"*9000\r\n$3\r\nDEL\r\n" + b"$4\r\n5000\r\n" * 8000)
            send(b":1\r\n")
            assert replies.readline().startswith(b"-ERR Protocol error")
        assert watcher.must("EXISTS", 5000) == 1


@pytest.mark.extended
def test_long_requests_and_replies_leave_equal_copies_in_production():
    names = members(10_000)
    with Production() as cluster, cluster.at_front() as client:
        assert client.pipeline([("RPUSH", "l", *[b"x" * 1000] * 500)] * 10)[-1] == 5000
        assert client.must("ZADD", "z", *(word for pair in enumerate(names) for word in pair)) == len(names)
        requests = [("ZREMRANGEBYRANK", "z", 0, 4999), ("LRANGE", "l", 0, -1), ("ZRANGE", "z", 0, -1)]
        assert client.pipeline(requests) == [5000, [b"x" * 1000] * 5000, names[5000:]]
        assert client.must("EVAL", "return #redis.call('zpopmax', KEYS[1], 4500)", 1, "z") == 9000
        report = wait_for(lambda: cluster.admin("check", "--data", cluster.primary().place), 90, "check passes")
        assert "2 of 2 replica(s) have" in report
