"""SIGTERM before and after the time in which the node serves and handles the signal itself.

The default action will not do. The kernel does not apply it to process 1 of a container, so an early signal would be
lost. And a second signal would kill a node that is just closing its files.

The program imports this module first, so it must stay quick to import.
"""

import os
import signal

_has_served = False


def exit_while_starting() -> None:
    """From now on SIGTERM ends the process with code 0, because a node that does not serve yet has nothing to save."""
    signal.signal(signal.SIGTERM, _handle)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])  # the image's entry point blocks it


def note_serving() -> None:
    """The node has installed its own handler. When it removes that again it is stopping, and SIGTERM has no effect."""
    global _has_served
    _has_served = True


def ignore() -> None:
    """Ignore SIGTERM until the process ends. A handler will not do: trio closes the socket to which Python reports
    handled signals, and the interpreter removes all handlers when it shuts down."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)


def _handle(number: int, frame: object) -> None:
    if not _has_served:
        os._exit(0)
