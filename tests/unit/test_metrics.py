"""An engine's metrics and their access control."""

import socket

import trio
from prometheus_client.parser import text_string_to_metric_families
from shardkv_node.metrics.metrics import PIECE, steps
from shardkv_node.metrics.server import MetricsServer

from shardkv.commands import TABLE
from tests.support.engine_client import EngineClient

#: A scrape step blocks clients while it runs. Measure CPU time, since the machine may be busy.


def test_a_scrape_of_a_busy_node_goes_in_short_steps() -> None:
    """Clients are served between steps, and each has only a few samples however many there are."""
    kv = EngineClient()
    for name in TABLE:
        stats = kv.engine.statistics.stats.by_command[name]
        stats.calls += 1
        for microseconds in (1, 100, 5000, 70_000):
            stats.durations.add(microseconds)
    pieces = list(steps(kv.engine))
    samples = [sum(not line.startswith(b"#") for line in piece.splitlines()) for piece in pieces]
    assert max(samples) <= 2 * PIECE
    text = b"".join(pieces)
    families = {family.name: family for family in text_string_to_metric_families(text.decode())}
    assert {sample.labels["cmd"] for sample in families["redis_commands"].samples} >= {"get", "client|list"}
    assert len(families["redis_commands_latencies_usec"].samples) > 5 * len(TABLE)


def test_protected_mode_rejects_remote_peers() -> None:
    kv = EngineClient()
    answers: list[bytes] = []

    async def ask(denied: bool) -> None:
        server = MetricsServer(kv.engine, lambda peer: denied)
        door = socket.create_server(("127.0.0.1", 0))
        door.setblocking(False)
        server.listen([door])
        port = door.getsockname()[1]
        async with trio.open_nursery() as nursery:
            server.start(nursery)
            stream = await trio.open_tcp_stream("127.0.0.1", port)
            async with stream:
                await stream.send_all(b"GET /metrics HTTP/1.0\r\n\r\n")
                answers.append(b"".join([piece async for piece in stream]))
            server.close()
            nursery.cancel_scope.cancel()

    for denied in (True, False):
        trio.run(ask, denied)
    assert answers[0].startswith(b"HTTP/1.1 403 ")
    assert b"redis_up" not in answers[0]
    assert answers[1].startswith(b"HTTP/1.1 200 ")
    assert b"\nredis_up 1.0\n" in answers[1]
