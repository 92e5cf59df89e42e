"""An aggregation in a cluster: every shard runs the first part of the plan, and the asked node the rest.

A shard sends all its rows in one reply, so that a slot that moves while a cursor is open cannot make the result
incomplete.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any, Final

import msgpack

from shardkv.module import AskShards

from ..arguments import Steps
from ..expressions.values import NULL
from ..slicing import drained
from .batches import BATCH, DOCUMENT, Batch
from .pipeline import Pipeline
from .plan import Plan
from .stages import Prepared

_PACKED_NULL: Final = msgpack.ExtType(0, b"")


def _unpacked(data: bytes) -> Any:
    return msgpack.unpackb(data, use_list=False, strict_map_key=False, ext_hook=lambda code, data: NULL)


def _packed(batch: Batch) -> Iterator[bytes]:
    batch.columns.pop(DOCUMENT, None)
    yield msgpack.packb((batch.size, batch.columns), default=lambda null: _PACKED_NULL)


def answer_shard(plan: Plan, paged: bool) -> Steps[list[bytes]]:
    """This shard's reply: the total and the warnings, then batches. No timeout ends the rows of a cursor."""
    plan.split(on_shard=True)
    yield from plan.origin.start()
    pipeline = Pipeline(plan)
    batches = yield from pipeline.read(BATCH if paged else math.inf, _packed)
    warnings = plan.origin.warnings if paged and pipeline.last.streams else pipeline.warnings
    while paged and not pipeline.finished:
        batches += yield from pipeline.read(BATCH, _packed)
    return [msgpack.packb((pipeline.last.total, warnings)), *batches]


class FromShards(Prepared):
    """The rows that the shards send for a request."""

    title = "Network"

    def __init__(self, request: list[bytes]) -> None:
        super().__init__()
        self._request = request
        self._unread: list[bytes] = []

    def start(self) -> Steps[None]:
        """See Origin."""
        replies = yield AskShards(self._request)
        for total, warnings in (_unpacked(reply[0]) for reply in replies):
            self.found += total
            self.warnings += warnings
        self._unread = [data for reply in replies for data in reply[1:]]
        self.batches = (Batch(*_unpacked(data)) for data in drained(self._unread))
