"""A fault in a side task or in an HTTP request is logged, and the node serves on."""

import socket
import sys

import pytest
import trio
from shardkv_node.metrics import metrics
from shardkv_node.metrics.server import MetricsServer
from shardkv_node.process.faults import Faults
from shardkv_node.process.periodic import repeat
from shardkv_node.process.tasks import report_to, start_task, vital_section
from trio.testing import MockClock

from tests.support.engine_client import EngineClient


def test_a_side_task_starts_again_and_a_repeated_fault_is_logged_once() -> None:
    lines, calls = [], []

    def job() -> None:
        calls.append(None)
        if len(calls) <= 3:
            raise KeyError("a mistake")
        if len(calls) == 4:
            sys.exit(1)

    async def run() -> None:
        report_to(Faults(lambda level, text: lines.append(text)))
        with trio.move_on_after(10):
            async with trio.open_nursery() as nursery:
                start_task(nursery, "The job", repeat, 1, job)

    trio.run(run, clock=MockClock(autojump_threshold=0))
    assert len(calls) > 5
    assert lines.count("The job failed:") == 2
    assert {"KeyError: 'a mistake'", "SystemExit: 1"} <= set(lines)


async def fail():
    raise KeyError("a mistake")


async def fail_in_a_vital_section():
    with vital_section():
        await fail()


async def fail_in_a_vital_child():
    async with trio.open_nursery() as nursery:
        start_task(nursery, "The child", fail, vital=True)


@pytest.mark.parametrize("task", [fail_in_a_vital_section, fail_in_a_vital_child])
def test_a_side_task_does_not_contain_a_fault_of_vital_code(task) -> None:
    async def run() -> None:
        report_to(Faults(print))
        async with trio.open_nursery() as nursery:
            start_task(nursery, "The job", task, afterwards=print)

    with pytest.raises(ExceptionGroup) as raised:
        trio.run(run)
    assert raised.group_contains(KeyError)


def test_a_failed_scrape_gets_an_error_and_the_next_one_works(monkeypatch: pytest.MonkeyPatch) -> None:
    kv = EngineClient()

    async def scrape(port: int) -> bytes:
        async with await trio.open_tcp_stream("127.0.0.1", port) as stream:
            await stream.send_all(b"GET /metrics HTTP/1.0\r\n\r\n")
            return b"".join([piece async for piece in stream])

    async def run() -> None:
        server, listener = MetricsServer(kv.engine, lambda peer: False), socket.create_server(("127.0.0.1", 0))
        port = listener.getsockname()[1]
        server.listen([listener])
        async with trio.open_nursery() as nursery:
            server.start(nursery)
            with monkeypatch.context() as patch:
                patch.setattr(metrics, "number", None)
                assert b"redis_exporter_last_scrape_error 1" in await scrape(port)
                patch.setattr(metrics, "steps", None)
                assert (await scrape(port)).startswith(b"HTTP/1.1 500 ")
            assert (await scrape(port)).startswith(b"HTTP/1.1 200 ")
            server.close()
            nursery.cancel_scope.cancel()

    trio.run(run)
    assert ("log", ("warning", "An HTTP request failed:")) in kv.world.asked
