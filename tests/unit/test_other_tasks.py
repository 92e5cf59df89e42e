"""The compiled rounds can tell when trio's other tasks have work."""

import socket
from contextlib import closing

import trio
from shardkv_node.clients.other_tasks import OtherTasks
from shardkv_node.clients.poller import make_poller


async def watching(body):
    with closing(make_poller()) as poller:
        async with trio.open_nursery() as nursery:
            with trio.move_on_after(0):  # as the reactor has done before
                await trio.lowlevel.wait_readable(poller.fileno())
            others = OtherTasks.find(poller)
            assert others is not None, "this version of trio needs another way to its epoll and its deadlines"
            await others.begin()
            await body(others, poller, nursery)
            others.end()
            nursery.cancel_scope.cancel()
            await trio.lowlevel.wait_readable(poller.fileno())


async def others_wait(others):
    await trio.lowlevel.checkpoint()
    while others.runnable:
        await trio.lowlevel.checkpoint()


def test_a_task_that_is_woken_or_due_is_seen():
    async def body(others, poller, nursery):
        event = trio.Event()
        nursery.start_soon(event.wait)
        nursery.start_soon(trio.sleep, 1000)
        await others_wait(others)
        assert 900 < others.seconds_to_deadline() <= 1000
        event.set()
        assert len(others.runnable) == 1

    trio.run(watching, body)


def test_input_for_another_task_wakes_the_poller():
    async def body(others, poller, nursery):
        nursery.start_soon(trio.lowlevel.wait_readable, reading)
        await others_wait(others)
        assert not poller.poll(0)
        writing.send(b"x")
        assert [fd for fd, _ in poller.poll(10)] == [others.fd]

    reading, writing = socket.socketpair()
    with reading, writing:
        trio.run(watching, body)
