"""Requests to whichever node of a cluster serves their keys."""

import time
from collections.abc import Iterable, Sequence
from typing import Any

from tests.support.processes import Server
from tests.support.wire import Word
from tests.support.wire_replies import Refusal

#: For so many seconds a cluster may be down, as clients see it: a machine is busy, or a node was just killed.
PATIENCE = 30.0


def answered_by(nodes: Iterable[Server], words: Sequence[Word]) -> Any:
    """The reply of the node that does not send the request elsewhere. An error is a failure."""
    until = time.monotonic() + PATIENCE
    while True:
        refusals = []
        for node in nodes:
            with node.client() as client:
                reply = client(*words)
            if not isinstance(reply, Refusal):
                return reply
            refusals.append(reply)
        passing = all(reply.code in ("MOVED", "CLUSTERDOWN", "TRYAGAIN") for reply in refusals)
        assert passing and time.monotonic() < until, (words, refusals)  # noqa: PT018  # one thing: it is no use to go on
        time.sleep(0.05)
