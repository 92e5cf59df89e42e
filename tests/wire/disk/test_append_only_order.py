"""No client learns of a write before the AOF has it, whichever way the request and the reply take through the node."""

from concurrent.futures import ThreadPoolExecutor
from random import Random

import pytest

from tests.support.certificates import Authority
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.wire import Client, request

pytestmark = pytest.mark.wire

CLIENTS = 4
WRITES = 100  #: of each
SCRIPT = "return redis.call('set', KEYS[1], ARGV[1])"


def some_write(rng, key, token):
    """Requests of which one writes the token."""
    value = token + b"x" * rng.choice((0, 0, 0, 20_000, 70_000))
    return rng.choice(
        (
            [("SET", key, value)],
            [("HSETEX", key + "h", "EX", 100, "FIELDS", 1, "f", value)],
            [("EVAL", SCRIPT, 1, key, value)],
            [("MULTI",), ("SET", key, value), ("EXEC",)],
            [("CLIENT", "REPLY", "SKIP"), ("SET", key, value), ("STRLEN", key)],
            [("RPUSH", "queue", value)],
            [("PING",)] * 70 + [("SET", key, value)],
        )
    )


@pytest.mark.parametrize("setting", ["plain", "io-threads", "tls"])
def test_a_reply_follows_its_write_to_the_aof(setting, seed, tmp_path):
    options, tls = {"io_threads": 2} if setting == "io-threads" else {}, None
    if setting == "tls":
        authority = Authority(tmp_path)
        options, tls = authority.options(tls_port=free_port()), authority.client()
    with Node(save="", appendonly="yes", appendfsync="always", auto_aof_rewrite_percentage=0, **options) as node:
        (log,) = node.folder.glob("appendonlydir/*.incr.aof")

        def connect():
            return Client(node.host, options.get("tls_port", node.port), tls=tls)

        def write(number):
            rng = Random(f"{seed}/{number}")
            with connect() as client, log.open("rb") as file:
                for count in range(WRITES):
                    token = b"<%d %d>" % (number, count)
                    requests = some_write(rng, f"key{number}", token)
                    data = b"".join(request(*words) for words in requests)
                    file.seek(0, 2)
                    cut = rng.randrange(len(data))
                    client.send_bytes(data[:cut])
                    client.pending(rng.choice((0, 0.002)))
                    client.send_bytes(data[cut:])
                    for _ in requests[2 if requests[0][0] == "CLIENT" else 0 :]:
                        client.reply()
                    assert token in file.read(), [words[0] for words in requests[-3:]]

        def consume():
            with connect() as client, log.open("rb") as file:
                pops = 0
                while True:
                    _, value = client.must("BLPOP", "queue", 0)
                    if value == b"end":
                        return
                    pops += 1
                    file.seek(0)
                    assert file.read().count(b"\r\nLPOP\r\n") >= pops

        with ThreadPoolExecutor(CLIENTS + 1) as pool, connect() as client:
            consumer = pool.submit(consume)
            try:
                list(pool.map(write, range(CLIENTS)))
            finally:
                client.must("RPUSH", "queue", "end")
            consumer.result()


def test_a_request_that_arrives_in_parts_is_in_the_aof_before_its_reply() -> None:
    """The parser collects it, and its client is back on the fast path when the reply is sent."""
    data = request("SET", "key", "x" * 100_000)
    with Node(save="", appendonly="yes", appendfsync="always") as node, node.client() as client, node.client() as other:
        (log,) = node.folder.glob("appendonlydir/*.incr.aof")
        for count in range(1, 21):
            client.socket.sendall(data[:50_000])
            wait_for(lambda: b" qbuf=0 " not in other.must("CLIENT", "LIST").splitlines()[0])
            client.socket.sendall(data[50_000:])
            assert client.reply() == "OK"
            assert log.stat().st_size >= count * len(data)
