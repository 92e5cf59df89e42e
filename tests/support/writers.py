"""The client that writes through a fault, and remembers what was acknowledged when."""

import threading
import time
from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager, nullcontext
from itertools import pairwise
from typing import Any, Final, Self

from .processes import wait_for

#: Seconds before a new connection.
RETRY: Final = 0.01


class Writer:
    """Makes writes number 1, 2, 3 ... in a thread during a ``with`` block, and never repeats one.

    ``write`` gets a connection and the next ``batch`` numbers, and yields those that are acknowledged. If it or
    ``connect`` raises OSError or AssertionError, the writer connects again; with ``reconnects``, after every batch.
    ``pause`` is the seconds between two batches. A ``steady`` writer keeps that pace on average, by catching up.
    The thread runs within ``place``, such as a network namespace.
    """

    def __init__(
        self,
        connect: Callable[[], AbstractContextManager[Any]],
        write: Callable[[Any, range], Iterable[int]],
        *,
        batch: int = 1,
        pause: float = 0.0,
        steady: bool = False,
        reconnects: bool = False,
        place: AbstractContextManager[object] | None = None,
    ) -> None:
        self.connect = connect
        self.sent = 0  #: the last number that may have left
        self.acknowledged: list[tuple[int, float]] = []  #: each number with its time, in order
        self.failures = 0  #: of connections
        self._write, self._batch, self._pause, self._steady, self._reconnects = write, batch, pause, steady, reconnects
        self._place = place or nullcontext()
        self._due = 0.0
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Self:
        self._due = time.monotonic()
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ask_to_stop()
        self._thread.join(150)
        assert not self._thread.is_alive(), "the writer hangs"

    def ask_to_stop(self) -> None:
        """Begin no further batch."""
        self._stopping.set()

    def _run(self) -> None:
        with self._place:
            while self._rest():
                try:
                    with self.connect() as client:
                        self._write_batch(client)
                        while not self._reconnects and self._rest():
                            self._write_batch(client)
                except OSError, AssertionError:
                    self.failures += 1
                    self._stopping.wait(max(RETRY, self._pause))

    def _rest(self) -> bool:
        """Wait until the next batch is due. Returns whether to go on."""
        return not self._stopping.wait(max(0.0, self._due - time.monotonic()))

    def _write_batch(self, client: Any) -> None:
        numbers = range(self.sent + 1, self.sent + self._batch + 1)
        self.sent = numbers[-1]
        for number in self._write(client, numbers):
            self.acknowledged.append((number, time.monotonic()))
        self._due = (self._due if self._steady else time.monotonic()) + self._pause

    @property
    def numbers(self) -> list[int]:
        """Those that were acknowledged."""
        return [number for number, _ in self.acknowledged]

    @property
    def latest(self) -> int:
        """The last number that was acknowledged, or 0."""
        return self.acknowledged[-1][0] if self.acknowledged else 0

    def goes_on(self) -> None:
        """Wait for a further acknowledgement."""
        wait_for(lambda before=self.latest: self.latest > before, 60, "a further acknowledged write")

    def longest_pause(self, since: float, until: float) -> float:
        """Seconds of the longest time in which no write was acknowledged."""
        edges = [since, *(when for _, when in self.acknowledged if since <= when <= until), until]
        return max(later - sooner for sooner, later in pairwise(edges))
