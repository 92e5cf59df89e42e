"""Reads a node's answers and its INFO."""

from contextlib import suppress

from tests.support.processes import wait_for
from tests.support.wire_replies import Refusal


def info(host, *sections):
    lines = host.ask("INFO", *sections).decode().splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


def first(connect, *words, wanted=lambda reply: not isinstance(reply, Refusal)):
    """The first wanted reply, on a new connection for each attempt."""
    replies = []

    def ask():
        with suppress(OSError), connect() as client:
            replies.extend(filter(wanted, [client(*words)]))
        return replies

    wait_for(ask, 60)
    return replies[0]


def answer(cluster, *words):
    """The reply of whichever node serves."""
    return first(cluster.client, *words)
