"""Runs the work of an engine in one piece, as a server in another process would.

A lock keeps other threads out. But Python also runs foreign code in the middle of a thread's own work: finalizers at
any allocation, and signal handlers between any two instructions. Such code may send a request or raise an exception.
So the garbage collector rests meanwhile, and signal handlers are called afterwards.

A signal waits only for a limited time, because the work may be an endless script. Then its handler is called anyway.
If that raises, the script is stopped at a safe point, and the caller gets the exception after it. Any other work that
takes so long gets the exception where it is.

A thread other than the main one gets no signals, but time limits are raised in it. It passes its work to one of the
``work_threads``. The main thread does its own work, because that would slow down every request of every test.
"""

import _thread
import errno
import gc
import signal
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from importlib import import_module
from types import FrameType
from typing import Any, Final

from .platforms import SignalAction, at_fork, essence_of_action, signal_action
from .unpatched import new_lock, new_reentrant_lock, start_thread, thread_id
from .work_threads import run_undisturbed

#: How long Ctrl-C waits for a request, in seconds.
INTERRUPT_SECONDS: Final = 1.0
#: How long any other signal waits. After this time a server would answer the requests of its handler with BUSY.
SIGNAL_SECONDS: Final = 5.0
#: A thread that waits for its turn looks for overdue signals this often.
_TURN_SECONDS: Final = 0.05

#: The module ``signal`` wraps these functions to convert enums, which would double the cost of a request.
_get_handler, _set_handler = (getattr(import_module("_signal"), name) for name in ("getsignal", "signal"))
_SIGNALS: Final = tuple(range(1, signal.NSIG))


class Turns:
    """Gives one piece of work after the other its turn."""

    def __init__(self, stop_script: Callable[[], bool]) -> None:
        """``stop_script`` makes the running script end soon. It returns False if it cannot."""
        self._stop_script = stop_script
        self._lock = new_reentrant_lock()  # It knows its owner, so no other thread can release it.
        self._thread: int | None = None

    @property
    def inside(self) -> bool:
        """Whether the calling thread does the work of a turn."""
        return self._thread == thread_id()

    def run[Result](self, work: Callable[..., Result], *arguments: object) -> Result:
        """Wait for the turn and call ``work``. Raises OSError if the calling thread has the turn already."""
        thread = thread_id()
        if self._thread == thread:
            raise OSError(errno.EBUSY, "the engine is busy with another request of this thread")
        signals, is_main = _HeldSignals(self), in_main_thread()
        try:
            if is_main:  # no handler interrupts another thread
                signals.hold()
            try:
                _collector.pause(signals)
                while not self._lock.acquire(False):
                    self._wait(signals)
                if not is_main:
                    return run_undisturbed(partial(self._run_here, work, arguments))
                self._thread = thread
                return work(*arguments)
            finally:
                # Another thread can raise an exception in this one after any call, as rq's time limit does. So no call
                # comes before the release.
                signals.ending = True
                if self._thread == thread:
                    self._thread = None
                try:
                    self._lock.release()
                except RuntimeError:
                    pass  # The exception came before the turn.
        finally:
            signals.ending = True
            try:
                _collector.resume(signals)
                signals.restore()
            except BaseException:  # another thread has raised it, or a handler that was back already
                _collector.resume(signals)
                signals.restore()
                raise
            finally:
                signals.released = True
                if signals.waiting or signals.raised is not None:
                    signals.deliver()

    def _run_here[Result](self, work: Callable[..., Result], arguments: tuple[object, ...]) -> Result:
        """Do the work of a thread that has the turn and waits."""
        self._thread = thread_id()
        try:
            return work(*arguments)
        finally:
            self._thread = None

    def _wait(self, signals: _HeldSignals) -> None:
        """Wait until the turn is free. The collector may run meanwhile, or waiting threads would stop it for good."""
        if sys.is_finalizing():  # Python has stopped the other threads for good.
            raise OSError(errno.EBUSY, "the engine was busy in another thread when the program ended")
        _collector.resume(signals)
        if self._lock.acquire(True, _TURN_SECONDS):
            self._lock.release()
        _collector.pause(signals)

    def stop_script(self) -> bool:
        """Make the script of the calling thread end soon. Returns False if it runs none."""
        return self.inside and self._stop_script()


class _Collector:
    """Keeps the garbage collector from starting while any engine works.

    It sets the threshold to 0, because ``gc.disable`` would conflict with other threads that switch the collector.
    """

    def __init__(self) -> None:
        self._lock = new_reentrant_lock()  # a finalizer may still run in ``pause``, and again in ``resume``
        self._reasons: set[object] = set()
        self._threshold = 0

    def pause(self, reason: object) -> None:
        with self._lock:
            self._reasons.add(reason)
            if threshold := gc.get_threshold()[0]:
                self._threshold = threshold
                gc.set_threshold(0)

    def resume(self, reason: object) -> None:
        with self._lock:
            self._reasons.discard(reason)
            if not self._reasons:
                threshold, self._threshold = self._threshold, 0
                if threshold and not gc.get_threshold()[0]:
                    gc.set_threshold(threshold)

    def forget_other_threads(self) -> None:
        """A forked process has none of the threads that were at work."""
        self._lock, self._reasons = new_reentrant_lock(), set()
        self.resume(None)


_collector: Final = _Collector()


def _runs_code(handler: object) -> bool:
    """asyncio's handler does nothing. Its loop learns of a signal from a descriptor, and would see a reminder too."""
    return callable(handler) and getattr(handler, "__name__", "") != "_sighandler_noop"


def in_main_thread() -> bool:
    """Python refuses a handler from any other thread before it looks at the handler. gevent cannot patch that."""
    try:
        _set_handler(signal.SIGINT, None)
    except (TypeError, ValueError) as refusal:
        return isinstance(refusal, TypeError)
    raise AssertionError("None has been accepted as a signal handler")


class _HeldSignals:
    """Stands in for all signal handlers during one turn.

    A signal mask would not do: the system then gives the signal to another thread, and Python still calls the handler
    in the main one.
    """

    #: The handlers of all signals at the last look, and those of them that are Python code.
    _known: tuple[list[object], dict[int, Any]] = ([], {})
    #: The system's action for a signal after Python has set its handler.
    _usual_action: object = None

    # Nearly all turns leave these as they are.
    ending = False  #: the work is done
    released = False
    raised: BaseException | None = None
    _handlers: Mapping[int, Any] = {}
    _special_actions: tuple[tuple[int, object], ...] = ()  #: what a C library or ``siginterrupt`` has set
    _reminders: tuple[_Reminder, ...] = ()

    def __init__(self, turns: Turns) -> None:
        self._turns = turns
        self.waiting: dict[int, FrameType | None] = {}

    def hold(self) -> None:
        """Take the place of the handlers. Until this returns, one of them may still run and raise."""
        everything = [*map(_get_handler, _SIGNALS)]
        known, handlers = self._known
        if everything != known:
            handlers = {number: each for number, each in zip(_SIGNALS, everything, strict=True) if _runs_code(each)}
            _HeldSignals._known = everything, handlers
        self._handlers = handlers
        for number, handler in handlers.items():
            action = SignalAction()
            signal_action(number, None, action)
            replaced = _set_handler(number, self)
            if replaced is not handler:  # a handler has changed it since the look
                self._handlers = {**self._handlers, number: replaced}
                if not callable(replaced):
                    _set_handler(number, replaced)
            elif essence_of_action(action) != self._usual_action:
                self._special_actions += ((number, action),)
                signal_action(number, None, usual := SignalAction())
                _HeldSignals._usual_action = essence_of_action(usual)
                signal_action(number, action, None)

    def __call__(self, number: int, frame: FrameType | None) -> None:
        if self.released:  # exceptions of other handlers have cut ``restore`` short
            self._handlers[number](number, frame)
        elif self.ending:
            self.waiting[number] = frame
        elif number not in self.waiting:
            self.waiting[number] = frame
            with suppress(RuntimeError):  # no thread can start while the interpreter exits
                reminder = _Reminder(number)
                self._reminders += (reminder,)
        elif any(reminder.take(number) for reminder in self._reminders):
            del self.waiting[number]
            try:
                self._handlers[number](number, frame)
            except BaseException as error:
                self.raised = error
                if not self._turns.stop_script():
                    raise

    def restore(self) -> None:
        """Put the handlers back. It may be called again if it was interrupted."""
        if self._reminders:
            reminders, self._reminders = self._reminders, ()
            for reminder in reminders:
                reminder.cancel()
        for number, handler in self._handlers.items():
            if _get_handler(number) is self:  # an overdue handler may have set another
                _set_handler(number, handler)
        for number, action in self._special_actions:
            if _get_handler(number) is self._handlers[number]:
                signal_action(number, action, None)

    @classmethod
    def forget_other_threads(cls) -> None:
        """A process that another thread has forked in the middle of a turn gets the true handlers."""
        for number in _SIGNALS:
            while isinstance(held := _get_handler(number), cls):
                _set_handler(number, held._handlers[number])

    def deliver(self) -> None:
        """Call the handlers whose signals have come."""
        if self.waiting:
            number = next(iter(self.waiting))
            try:
                self._handlers[number](number, self.waiting.pop(number))
            finally:
                self.deliver()
        elif self.raised is not None:
            raise self.raised  # again, in case the engine has turned it into an error reply


class _Reminder:
    """Repeats a signal for the main thread when it has waited long enough."""

    def __init__(self, number: int) -> None:
        self._overdue: int | None = None
        self._wanted = new_lock()
        self._wanted.acquire()
        self._join = start_thread(self._remind, number)

    def _remind(self, number: int) -> None:
        if not self._wanted.acquire(True, INTERRUPT_SECONDS if number == signal.SIGINT else SIGNAL_SECONDS):
            self._overdue = number
            _thread.interrupt_main(number)  # type: ignore[arg-type]  # real-time signals have no name

    def take(self, number: int) -> bool:
        """Whether this signal has become overdue since the last call."""
        if self._overdue != number:
            return False
        self._overdue = None
        return True

    def cancel(self) -> None:
        self._wanted.release()
        self._join()


at_fork(after_in_child=_collector.forget_other_threads)
at_fork(after_in_child=_HeldSignals.forget_other_threads)
