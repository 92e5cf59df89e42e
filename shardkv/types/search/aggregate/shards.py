"""An aggregation in a cluster: every shard runs the first part of the plan, and the asked node the rest.

A shard sends all its rows in one reply, so that a slot that moves while a cursor is open cannot make the result
incomplete.
"""

import math
from collections.abc import Iterator
from typing import Any, Final

import msgpack

from shardkv.module import AskShards

from ..arguments import Steps
from ..expressions.values import NULL
from ..results.profile import Profile
from ..slicing import drained
from .batches import BATCH, DOCUMENT, Batch
from .pipeline import Pipeline
from .plan import AggregatePlan
from .stages import Prepared

_PACKED_NULL: Final = msgpack.ExtType(0, b"")


def _unpacked(data: bytes) -> Any:
    return msgpack.unpackb(data, use_list=False, strict_map_key=False, ext_hook=lambda code, data: NULL)


def _packed(batch: Batch) -> Iterator[bytes]:
    batch.columns.pop(DOCUMENT, None)
    yield msgpack.packb((batch.size, batch.columns), default=lambda null: _PACKED_NULL)


def answer_shard(plan: AggregatePlan, paged: bool, profile: Profile | None) -> Steps[list[bytes]]:
    """This shard's reply: the total, the warnings and any profile, then batches. No timeout ends a cursor's rows."""
    plan.split(on_shard=True)
    pipeline = yield from Pipeline.start(plan, profile)
    batches = yield from pipeline.read(BATCH if paged else math.inf, _packed)
    warnings = plan.origin.warnings if paged and pipeline.last.streams else pipeline.warnings
    while paged and not pipeline.finished:
        batches += yield from pipeline.read(BATCH, _packed)
    pipeline.report(profile)
    reports = [] if profile is None else [(yield from profile.report())]
    return [msgpack.packb((pipeline.last.total, warnings, *reports)), *batches]


class FromShards(Prepared):
    """The rows that the shards send for a request."""

    title = "Network"

    def __init__(self, request: list[bytes], profile: Profile | None) -> None:
        super().__init__()
        if profile is not None:
            request = [b"_FT.PROFILE", b"LIMITED" if profile.limited else b"FULL", *request]
        self._request = request
        self._reports = [] if profile is None else profile.shards
        self._unread: list[bytes] = []

    def start(self) -> Steps[None]:
        """See Origin."""
        replies = yield AskShards(self._request, primary_first=True)
        for total, warnings, *reports in (msgpack.unpackb(reply[0]) for reply in replies):
            self._reports += reports
            self.found += total
            self.warnings += warnings
        self._unread = [data for reply in replies for data in reply[1:]]
        self.batches = (Batch(*_unpacked(data)) for data in drained(self._unread))
