"""Injects a bug into each task of a node that is not vital. The node must call ``install`` before it starts."""

from collections import Counter
from math import inf

import trio
from shardkv_node.process import tasks

#: A task that starts again fails a second time, when it has run for this many seconds.
SECOND_BUG_SECONDS = 0.5


def install():
    """One task of each name fails at its first ``await``, or at its end. Each later run is logged."""
    real, bugs = tasks._run_contained, Counter()

    async def run_contained(what, work, afterwards):
        async def buggy():
            if count := bugs[what]:
                print(f"Running again: {what}.", flush=True)
            seconds = 0 if not count else SECOND_BUG_SECONDS if count == 1 and afterwards is None else inf
            with trio.move_on_after(seconds) as scope:
                await work()
            if scope.cancelled_caught or not seconds:
                bugs[what] += 1
                raise KeyError("an injected bug")

        await real(what, buggy, afterwards)

    tasks._run_contained = run_contained
