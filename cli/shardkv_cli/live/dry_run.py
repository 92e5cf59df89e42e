"""Predicts whether an import would be refused. It only reads, and asks the source for no snapshot and no stream."""

from __future__ import annotations

from contextlib import aclosing
from typing import Final

from ..access import Access
from ..exits import Unverified
from .continuity import continuity_of
from .examination import Examination
from .feed import Feed
from .key_scan import KeyScan
from .older_records import presume_keys
from .permit import Permit
from .plan import ImportPlan
from .primary import Primary, SourceChanged
from .reading import place_in
from .rounds import Rounds
from .servers import reach
from .source import Shard
from .target import Target

#: How many keys are read at once.
BATCH: Final = 200


async def predict_refusal(plan: ImportPlan, outside: Access, access: Access, permit: Permit) -> None:
    """Raises the Failure with which the examination of a real run would end."""
    if permit.replace or (plan.resumed and not permit.imported.has_values):
        return  # With a record before 0.11.0, only the stream tells which side has changed a key.
    examination = Examination(permit)
    async with aclosing(await reach(plan.target.address, access)) as servers:
        target = Target(servers, permit)
        await target.trust()
        permit.note_runs(target.runs)
        try:
            for shard in plan.source.shards:
                await _examine(examination, plan, shard, outside, target)
        except SourceChanged:
            raise Unverified("the source has changed while its keys were checked: run the command again") from None
        if not await target.confirm():
            raise Unverified("the target has changed while its keys were checked: run the command again")
    examination.conclude()


async def _examine(examination: Examination, plan: ImportPlan, shard: Shard, outside: Access, target: Target) -> None:
    feed, permit = Feed(shard.find, outside, None), target.permit
    feed.address = shard.address
    async with aclosing(Primary(feed, outside, clustered=shard.scope is not None, scope=shard.scope)) as primary:
        info = await primary.identity()
        feed.history, _ = place_in(info.encode(), shard.address)
        continuity = continuity_of(info, plan.position.reached, permit.sources)
        await examination.begin(primary, target, (), continuity)
        if not await target.has_any(lambda _: True):
            return
        scan, rounds = KeyScan(primary, target, shard.scope, permit.imported, feed.history), Rounds()
        while rounds.left or not scan.is_done:
            if not (names := rounds.first(BATCH, skipped=())):
                await scan.step(rounds)
                continue
            found = await target.read(names)
            wanted = [name for name, there in found.items() if permit.may_conflict(name, there)]
            values = {name: value for name, (value, _) in (await primary.read(wanted) if wanted else {}).items()}
            presume_keys(permit, values, ())
            examination.judge(values, found, continuity)
            for name in found:
                rounds.settle(name)
