"""Gathers the messages of a burst of PUBLISH or SPUBLISH, because waking a peer costs it far more than a message."""

from collections.abc import Callable
from typing import Final

from shardkv.cluster.orders import SendPublish, SendPublishBatch

from ..process.periodic import Alarm

#: Messages that keep following each other sooner than this are sent together, this much later. In a long burst
#: they wait up to twice as long.
BURST_SECONDS: Final = 0.005
#: Where sending to all nodes is slow, that time grows to a multiple of what the last sending took, up to a limit.
DELAY_PER_SENDING: Final = 3
LONGEST_DELAY: Final = 0.05
#: So many messages are sent singly before that.
SINGLE_MESSAGES: Final = 4
_BATCH_BYTES: Final = 60 * 1024
_MESSAGE_OVERHEAD: Final = 64


class PublishBatches:
    """``send`` gives an order to the cluster machine. The messages keep their order."""

    def __init__(self, send: Callable[[SendPublish | SendPublishBatch], object], clock: Callable[[], float]) -> None:
        self._send = send
        self._clock = clock
        self._alarm = Alarm(self.flush)
        self._recent = 0.0  #: each message adds one, and each ``_delay`` that passes takes one away
        self._counted_at = 0.0
        self._messages: list[tuple[bytes, bytes]] = []
        self._size = 0
        self._are_sharded = False
        self._delay = BURST_SECONDS

    async def run(self) -> None:
        """Send the batches when they are due, until cancelled."""
        await self._alarm.run()

    def add(self, order: SendPublish) -> None:
        """Send a message now, or with the next batch."""
        now, size = self._clock(), len(order.channel) + len(order.payload) + _MESSAGE_OVERHEAD
        recent = max(self._recent - (now - self._counted_at) / self._delay, 0.0)
        self._recent, self._counted_at = min(recent + 1, 2 * SINGLE_MESSAGES), now
        if size > _BATCH_BYTES or recent <= SINGLE_MESSAGES - 1:
            self.flush()
            self._send_timed(order)
            return
        if order.sharded != self._are_sharded:
            self.flush()
            self._are_sharded = order.sharded
        if not self._messages:
            self._alarm.set(min(self._delay * self._recent / SINGLE_MESSAGES, LONGEST_DELAY))
        self._messages.append((order.channel, order.payload))
        self._size += size
        if self._size > _BATCH_BYTES:
            self.flush()

    def flush(self) -> None:
        """Send the messages that wait."""
        if self._messages:
            messages, self._messages, self._size = self._messages, [], 0
            self._send_timed(SendPublishBatch(tuple(messages), self._are_sharded))

    def _send_timed(self, order: SendPublish | SendPublishBatch) -> None:
        began = self._clock()
        self._send(order)
        seconds = self._clock() - began
        self._counted_at += seconds  # The client could not have sent its next message meanwhile.
        self._delay = min(max(DELAY_PER_SENDING * seconds, BURST_SECONDS), LONGEST_DELAY)
