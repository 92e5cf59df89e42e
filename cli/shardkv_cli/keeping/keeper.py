"""The keeper's loop: survey, plan, execute one step, pause."""

from collections import Counter, deque
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from typing import Final

import trio

from ..access import Access
from ..address import Address
from ..client import connect, each
from ..cluster.forecast import forecast_memory
from ..cluster.migration.atomic import GROUP
from ..exits import Failure
from ..slots import SLOTS
from ..survey.asking import survey
from ..survey.reports import Survey
from ..survey.verdicts import has_failed
from .assessment import Silence, is_inside, model_of, with_returning
from .costs import Meter, costs_now
from .election import KeeperElection
from .execution import admit, carry_out, moves_of
from .keeper_log import KeeperLog
from .model import ClusterModel, Join, MoveSlots, Rejoin, Release, Step
from .planner import Goal, Idle, next_step, plan, tightened

MINUTE: Final = 60.0
#: The minimum seconds between the two readings of a load.
READING_SECONDS: Final = 1.0
#: Seconds before a node that failed to join is retried. Other work continues meanwhile.
RETRY_SECONDS: Final = 300.0


@dataclass(frozen=True, slots=True)
class Limits:
    """The operator's limits: at most ``rate`` slots move per minute, steps are ``pause`` seconds apart, and a node
    counts as lost after ``patience`` seconds of silence."""

    rate: int = 512
    pause: float = 5.0
    patience: float = 60.0


def default_goal(model: ClusterModel, shards: int | None, replicas: int | None, tolerance: float) -> Goal:
    """The default goal: the current shape, with the cluster's number of replicas, or else that of most shards."""
    if replicas is None and model.wanted_replicas:
        replicas = model.wanted_replicas
    usual = Counter(len(model.replicas_of(owner)) for owner in model.owners)
    return Goal(
        len(model.owners) if shards is None else shards,
        max(usual, key=lambda count: (usual[count], count), default=0) if replicas is None else replicas,
        tolerance,
    )


async def outside(seen: Survey, own: Collection[Address], access: Access) -> list[Address]:
    """Those of our nodes that answer and are not in the cluster."""
    known = {node.line.id for node in seen.nodes}

    async def is_stranger(place: Address) -> bool:
        async with connect(place, access) as client:
            return (await client.text("CLUSTER", "MYID")) not in known

    missing = sorted(set(own) - {node.address for node in seen.nodes})  # a member may be known under another address
    answers = await each(missing, is_stranger)
    return [place for place, stranger in zip(missing, answers, strict=True) if stranger is True]


class Keeper:
    """Maintains the cluster that ``places`` belong to. ``own`` returns the nodes that should be members."""

    def __init__(
        self,
        places: Sequence[Address],
        access: Access,
        limits: Limits,
        wants: Callable[[ClusterModel], Goal],
        own: Callable[[], Collection[Address]],
    ) -> None:
        self._places = list(places)
        self._access = access
        self._limits = limits
        self._wants_of = wants
        self._wants: Goal | None = None
        self._own = own
        self._silence = Silence(limits.patience)
        self._meter = Meter()
        self._moved: deque[tuple[float, int]] = deque()
        self._begun = False
        self._removed: set[Address] = set()  #: removed by this keeper and not yet re-added
        self._refused: dict[Address, float] = {}  #: when each node failed to join

    async def run(self, log: KeeperLog) -> None:
        """Maintains the cluster until cancelled. Failures are logged and retried."""
        async with KeeperElection(self._access) as election:
            while True:
                try:
                    await self._round(log, election)
                except Failure as failure:
                    log.idle(failure.message)
                await trio.sleep(self._limits.pause)

    async def bring_in(self) -> None:
        """Add all nodes that should be members. Raises Failure."""
        for place in await outside(await self.look(), self._own(), self._access):
            await admit(place, await self.look(), self._access)

    async def _round(self, log: KeeperLog, election: KeeperElection) -> None:
        seen = await self.look()
        self._removed.difference_update(node.address for node in seen.nodes)
        is_ours = await election.is_ours(seen)
        lost = self._silence.failed(seen, trio.current_time())
        strangers = await outside(seen, self._expected(), self._access)
        model = with_returning(model_of(seen, lost, strangers), seen, self._postponed())
        if self._wants is None and not model.doubts:
            self._wants = self._wants_of(model)  # also on standby, so that the shape is known after a takeover
        if self._wants is not None and model.wanted_replicas:  # An operator may have changed it.
            self._wants = replace(self._wants, replicas=self._wants_of(model).replicas)
        step = await self._next(seen, model) if is_ours else self._stand_by(model)
        self._begun = isinstance(step, MoveSlots)
        if isinstance(step, Idle):
            log.idle(step.why)
        else:
            await self._do(step, seen, log)

    @staticmethod
    def _stand_by(model: ClusterModel) -> Step | Idle:
        """A standby keeper's only work: joining its own nodes, which other keepers do not know."""
        if model.strangers and model.is_sound:
            return next_step(replace(model, returning=frozenset()), Goal(0, 0))
        return Idle("another keeper is active for this cluster")

    async def _next(self, seen: Survey, model: ClusterModel) -> Step | Idle:
        """The next step. Slot statistics cost the nodes time, so they are read only if there is no other work."""
        wants = replace(self._wants or self._wants_of(model), slots=self._slot_budget())
        step = next_step(model, wants)
        if isinstance(step, Idle) and model.is_sound:
            model = replace(model, costs=await self._costs(seen))
            if not self._meter.is_settled:
                return Idle("load is being measured")
            step = next_step(model, tightened(wants) if self._begun else wants)
        return step

    async def _do(self, step: Step, seen: Survey, log: KeeperLog) -> None:
        if isinstance(step, MoveSlots):
            forecasts = await forecast_memory(moves_of(step, seen), self._access)
            if not all(forecast.fits for forecast in forecasts):
                log.idle(f"the slots that should move do not fit into the maxmemory of {step.target.address}")
                return
            step = replace(step, why="; ".join([step.why, *map(str, forecasts)]))
            self._moved.append((trio.current_time(), len(step.slots)))
        log.step("planned", step, seen.asked)
        try:
            await carry_out(step, seen, self._access)
        except Failure as failure:
            if isinstance(step, Release):
                self._removed.add(step.replica.address)
            if isinstance(step, Join):
                self._refused[step.node] = trio.current_time()
            if isinstance(step, Rejoin):  # It is replaced like a node that has failed.
                self._refused[step.node.address] = trio.current_time()
            log.step("failed", step, seen.asked, error=failure.message)
        else:
            log.step("done", step, seen.asked)

    async def plan(self, coming: Collection[Address]) -> tuple[Survey, tuple[Step, ...], Idle]:
        """The full plan, assuming that the ``coming`` nodes exist, failed nodes stay down and nothing else changes.
        Raises Failure."""
        seen = await self.look()
        lost = {node.line.id for node in seen.nodes if has_failed(seen, node)}
        model = with_returning(model_of(seen, lost, set(coming) - {node.address for node in seen.nodes}), seen)
        if model.is_sound:
            model = replace(model, costs=await self._costs(seen))
        steps, rest = plan(model, replace(self._wants_of(model), slots=SLOTS))
        return seen, steps, rest

    async def look(self) -> Survey:
        """Survey the cluster through the first node that answers. Raises Failure if none does."""
        why: Failure | None = None
        outsider: Survey | None = None
        places = list(self._places)
        for place in places:  # the list grows by the peers of non-members
            try:
                seen = await survey(place, self._access)
            except Failure as failure:
                why = why or failure
                continue
            if all(node.failure is not None for node in seen.nodes):
                why = why or Failure(f"{place} has stopped answering")
                continue
            others = [node.address for node in seen.nodes if node.address != place]
            if is_inside(place, seen):
                self._places = [place, *others]
                return seen
            outsider = outsider or seen
            places += [other for other in others if other not in places]
        if outsider is not None:
            return outsider
        raise why or Failure("no node is known")

    async def _costs(self, seen: Survey) -> dict[int, tuple[float, float]]:
        owners = [node for node in seen.nodes if node.line.slots]
        if not self._meter.has_read:
            await costs_now(owners, self._access, self._meter, trio.current_time())
            await trio.sleep(READING_SECONDS)
        return await costs_now(owners, self._access, self._meter, trio.current_time())

    def _expected(self) -> set[Address]:
        """The nodes that should belong to the cluster, except those that have just been refused."""
        return {*self._own(), *self._removed} - self._postponed()

    def _postponed(self) -> set[Address]:
        now = trio.current_time()
        return {place for place, since in self._refused.items() if now - since < RETRY_SECONDS}

    def _slot_budget(self) -> int:
        """How many slots may move now."""
        now = trio.current_time()
        while self._moved and now - self._moved[0][0] >= MINUTE:
            self._moved.popleft()
        return min(GROUP, self._limits.rate - sum(count for _, count in self._moved))
