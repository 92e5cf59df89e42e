"""The messages of a burst of PUBLISH commands go out together, in order, and soon."""

import pytest
import trio
from shardkv_node.cluster.publish_batches import LONGEST_DELAY, SINGLE_MESSAGES, PublishBatches
from trio.testing import MockClock

from shardkv.cluster.orders import SendPublish, SendPublishBatch

SMALL = [SendPublish(b"news", b"%d" % number, sharded=False) for number in range(100)]


def publish(orders, pause=0.0, seconds_to_send=0.0):
    clock, sent = MockClock(autojump_threshold=0), []

    def send(order):
        sent.append(order)
        clock.jump(seconds_to_send)

    async def run():
        batches = PublishBatches(send, trio.current_time)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(batches.run)
            await trio.sleep(1)
            for order in orders:
                batches.add(order)
                await trio.sleep(pause)
            await trio.sleep(LONGEST_DELAY + 0.001)
            nursery.cancel_scope.cancel()

    trio.run(run, clock=clock)
    return sent


def single(order):
    return (
        [SendPublish(*each, order.sharded) for each in order.messages] if type(order) is SendPublishBatch else [order]
    )


def test_rare_messages_are_not_delayed():
    assert publish(SMALL, pause=0.01) == SMALL


@pytest.mark.parametrize(
    ("pause", "seconds_to_send", "batches"), [(0, 0, 1), (0, 1, 1), (0.001, 0, 11), (0.006, 0.015, 12)]
)
def test_a_burst_is_gathered_however_long_sending_takes(pause, seconds_to_send, batches):
    sent = publish(SMALL, pause, seconds_to_send)
    assert len(sent) <= SINGLE_MESSAGES + batches
    assert [each for order in sent for each in single(order)] == SMALL


def test_large_and_sharded_messages_keep_their_places():
    orders = [*SMALL, SendPublish(b"c", bytes(1 << 20), False), *SMALL, SendPublish(b"c", b"", True), *50 * SMALL]
    sent = publish(orders)
    assert [each for order in sent for each in single(order)] == orders
    assert max(len(single(order)) for order in sent) < 1000
