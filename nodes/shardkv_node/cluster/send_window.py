"""Limits how much a connection has in flight, so that it does not fill the queues of the routers on its way.

TCP sends more and more until a queue overflows, and the leases on another connection would wait in that same queue. So
a connection may have only as many bytes unacknowledged as the peer's host has acknowledged within the longest delay.
That amount grows until the path is full, and from then on no byte waits for longer than that delay.
"""

from collections import deque
from typing import Final

#: This many bytes may always be in flight. A link with small socket buffers has about as many.
SMALLEST: Final = 256 * 1024
_MARKS: Final = 16


class SendWindow:
    """The window of one connection. No I/O."""

    __slots__ = ("_marks", "sent")

    def __init__(self) -> None:
        self.sent = 0  #: the bytes that the socket has taken
        self._marks: deque[tuple[float, int]] = deque()  # some recent times, each with the bytes acknowledged by then

    def has_room(self, unacknowledged: int, now: float, longest_delay: float) -> bool:
        """Whether more may be sent while the socket holds so many bytes."""
        marks, acknowledged = self._marks, self.sent - unacknowledged
        while marks and marks[0][0] < now - longest_delay:
            marks.popleft()
        if not marks or now >= marks[-1][0] + longest_delay / _MARKS:
            marks.append((now, acknowledged))
        return unacknowledged < max(SMALLEST, acknowledged - marks[0][1])
