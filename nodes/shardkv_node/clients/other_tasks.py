"""Tells the compiled rounds when trio has work, so that they can wait for requests in its place.

Waking up in trio's scheduler costs several times as much as a request, and a short timeout costs a timer interrupt's
set-up. So while clients are active the rounds wait until another task is runnable, due, or has I/O.
"""

import select
from collections.abc import Callable

import trio
from trio.lowlevel import Task

from .poller import READ, Poller


class OtherTasks(trio.abc.Instrument):
    """Watches the scheduler between ``begin`` and ``end``."""

    def __init__(self, poller: Poller, fd: int, next_deadline: Callable[[], float], now: Callable[[], float]) -> None:
        self._poller = poller
        self._next_deadline = next_deadline
        self._now = now
        self.fd = fd  #: of trio's epoll: readable when a task has I/O
        self.runnable: set[Task] = set()
        self.watched = False
        self.on_step: Callable[[], object] = tuple  #: is called before each step of a task
        self._ready = select.poll()
        self._ready.register(fd, select.POLLIN)

    @classmethod
    def find(cls, poller: Poller) -> OtherTasks | None:
        """None if this version of trio keeps its descriptor and deadlines elsewhere: neither is public."""
        try:
            runner = trio._core._run.GLOBAL_RUN_CONTEXT.runner
            return cls(
                poller, runner.io_manager._epoll.fileno(), runner.deadlines.next_deadline, runner.clock.current_time
            )
        except AttributeError:
            return None

    async def begin(self) -> None:
        """Put trio's descriptor into the poller. Two epolls cannot contain each other, so the poller leaves trio's."""
        trio.lowlevel.notify_closing(self._poller.fileno())
        self._poller.register(self.fd, READ)
        trio.lowlevel.add_instrument(self)
        self.watched = True
        await trio.lowlevel.checkpoint()  # with the caller's next one, tasks that were scheduled unseen have run

    def end(self) -> None:
        """Let trio wait for the poller again."""
        self._poller.unregister(self.fd)
        trio.lowlevel.remove_instrument(self)
        self.runnable.clear()
        self.watched = False

    def have_io(self) -> bool:
        """Whether a descriptor that a task waits for is ready."""
        return bool(self._ready.poll(0))

    def seconds_to_deadline(self) -> float:
        """Until the next task is due."""
        return self._next_deadline() - self._now()

    def task_scheduled(self, task: Task) -> None:
        """See Instrument."""
        self.runnable.add(task)

    def before_task_step(self, task: Task) -> None:
        """See Instrument."""
        self.runnable.discard(task)
        self.on_step()
