"""Predicts whether an import would be refused. It only reads, and asks the source for no snapshot and no stream."""

from contextlib import aclosing

from ..access import Access
from ..exits import Unverified
from .comparison import Comparison
from .conflict_check import ConflictCheck
from .conflict_scan import ConflictScan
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
    """Raises the Failure with which the conflict check of a real run would end."""
    check = ConflictCheck(permit, saved)
    async with aclosing(await reach(plan.target.address, access)) as servers:
        try:
            for shard in plan.source.shards:
                await _scan_shard(check, shard, outside, Target(servers, permit))
        except SourceChanged:
            raise Unverified("the source has changed while its keys were checked: run the command again") from None
    check.conclude()


async def _scan_shard(check: ConflictCheck, shard: Shard, outside: Access, target: Target) -> None:
    feed = Feed(shard.find, outside, None)
    feed.address = shard.address
    async with aclosing(Primary(feed, outside, shard.scope)) as primary:
        feed.history, _ = place_in((await primary.identity()).encode(), shard.address)
        replay = Replay(feed, primary, target, None)
        conflict_scan = ConflictScan(check, replay, Comparison(replay))
        while conflict_scan.is_awaited:
            await conflict_scan.step()
