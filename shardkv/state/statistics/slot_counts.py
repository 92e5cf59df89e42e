"""Per-slot statistics (``cluster-slot-stats-enabled``). The fast path counts the requests that its handlers answer.

A request adds its CPU time and its bytes in and out to the slot of its keys. A transaction includes MULTI and EXEC, and
SPUBLISH includes the messages to local subscribers. A write includes what it sends to each replica.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from ...keyspace.slots import key_slot
from ...observation.slot_stats import SlotStats
from ...pubsub.channels import ChannelKind
from ...resp.sizes import request_size
from ..batch_time import BatchTime
from ..command_lookup import Names
from ..observers.push_messages import Messages

if TYPE_CHECKING:
    from collections.abc import Sequence

    from ...declaration.spec import Command
    from ...replication.history import History
    from ...replication.primary import Primary
    from ..session import Blocked, Session

_SLOTS: Final = 16384
_MULTI_BYTES: Final = request_size([b"MULTI"])

Queue = list[tuple["Command", list[bytes]]]


class SlotCounts:
    """Adds the requests that run in Python to the statistics of their slots."""

    __slots__ = ("_history", "_messages", "_names", "_primary", "_time", "stats")

    def __init__(self, time: BatchTime, names: Names, messages: Messages, history: History, primary: Primary) -> None:
        self._history = history
        self._primary = primary
        self._time = time
        self._names = names
        self._messages = messages
        self.stats = SlotStats(_SLOTS)

    def measure(self, perform: Callable[[Session, list[bytes]], None], session: Session, words: list[bytes]) -> None:
        """Call ``perform``, and count the request if it ran or was queued."""
        queue, commands_before, replies_before = session.queue, session.commands, len(session.out)
        queued = len(queue) if queue is not None else 0
        offset, started = self._history.offset, self._time.stopwatch()
        perform(session, words)
        seconds = self._time.stopwatch() - started
        if session.commands != commands_before:
            replicated = (self._history.offset - offset) * len(self._primary.replicas)
            self._count(session, words, queue, seconds, sum(map(len, session.out[replies_before:])) + replicated)
        elif queue is not None and len(queue) > queued:
            command, request = queue[-1]
            self._add(command, request, 0.0, request_size(request), 0)

    def count_blocked_reply(self, blocked: Blocked, sent: int) -> None:
        """Count the reply of a blocked request."""
        self._add(blocked.command, blocked.words, 0.0, 0, sent)

    def _count(self, session: Session, words: list[bytes], queue: Queue | None, seconds: float, sent: int) -> None:
        command = self._names.look_up(words)
        if command is None:
            return
        received = request_size(words)
        if command.name == "exec":
            for queued, request in queue or ():
                if queued.key_positions(request):
                    self._add(queued, request, seconds, received + _MULTI_BYTES, sent)
                    return
        elif command.name == "spublish" and len(words) == 3:
            sent += self._delivered_bytes(words)
        self._add(command, words, seconds, received, sent)

    def _delivered_bytes(self, words: Sequence[bytes]) -> int:
        """The bytes of a shard message to all local subscribers."""
        _, channel, text = words
        return self._messages.channels.count(channel, ChannelKind.SHARD) * request_size([b"smessage", channel, text])

    def _add(self, command: Command, words: list[bytes], seconds: float, received: int, sent: int) -> None:
        positions = command.key_positions(words)
        if positions:
            self.stats.add(key_slot(words[positions[0]]), seconds, received, sent)
