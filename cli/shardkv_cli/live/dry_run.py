"""Predicts whether an import would be refused. It only reads, and asks the source for no snapshot and no stream."""

from __future__ import annotations

from contextlib import aclosing

from ..access import Access
from ..exits import Unverified
from .comparison import Comparison
from .examination import Examination
from .examiner import Examiner
from .feed import Feed
from .permit import Permit
from .plan import ImportPlan
from .primary import Primary, SourceChanged
from .reading import place_in
from .replay import Replay
from .saved_values import SavedValues
from .servers import reach
from .source import Shard
from .target import Target


async def predict_refusal(
    plan: ImportPlan, outside: Access, access: Access, permit: Permit, saved: SavedValues
) -> None:
    """Raises the Failure with which the examination of a real run would end."""
    if plan.resumed and not permit.imported.has_values:
        return  # With a record before 0.11.0, only the stream tells which side has changed a key.
    examination = Examination(permit, saved)
    async with aclosing(await reach(plan.target.address, access)) as servers:
        try:
            for shard in plan.source.shards:
                await _examine(examination, shard, outside, Target(servers, permit))
        except SourceChanged:
            raise Unverified("the source has changed while its keys were checked: run the command again") from None
    examination.conclude()


async def _examine(examination: Examination, shard: Shard, outside: Access, target: Target) -> None:
    feed = Feed(shard.find, outside, None)
    feed.address = shard.address
    async with aclosing(Primary(feed, outside, shard.scope)) as primary:
        feed.history, _ = place_in((await primary.identity()).encode(), shard.address)
        replay = Replay(feed, primary, target, None)
        examiner = Examiner(examination, replay, Comparison(replay))
        while examiner.is_awaited:
            await examiner.step()
