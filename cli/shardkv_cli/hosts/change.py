"""Plans the arrival or departure of a host, and takes its steps, each when the cluster is stable."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial, reduce
from typing import Any, Final

import trio

from ..access import Access
from ..address import Address
from ..advice.remedies import for_lost_node
from ..client import Closed, NoAnswer, Refused, Unreachable, all_or_first_failure, connect, each, is_loading
from ..cluster.change_options import find, look, names_of
from ..cluster.forecast import Forecast
from ..cluster.migration.atomic import ENDED, jobs_of
from ..cluster.preflight import require_compatible
from ..cluster.voters import knows_voters
from ..commands import create
from ..commands.failover import require_electable
from ..commands.members import give_up_everywhere, join_or_reset, with_new_id
from ..exits import Failure, Resumable, Unchanged
from ..keeping.assessment import model_of, reasons_to_wait
from ..keeping.execution import carry_out
from ..keeping.model import ClusterModel, Forget, HandOver, Join, Member, MoveSlots, Step
from ..keeping.planner import LONGEST_PLAN, Goal, Idle, Rule, next_step, plan
from ..planning.placement import most_shards
from ..planning.plan import Member as NewNode
from ..planning.plan import PlanError
from ..render import show
from ..shell_commands import admin_command
from ..survey.asking import read_view, survey
from ..survey.configuration import options_for_new_nodes
from ..survey.copies import heirs_of, running_replicas, why_irreplaceable
from ..survey.intentions import HOST_CHANGE, WANTED_REPLICAS, Change, store
from ..survey.reports import NodeReport, Survey
from ..survey.verdicts import has_failed, was_reset, why_not_lost
from ..waiting import TimedOut, until
from .checks import require_access, require_as_safe, require_fit, require_others_up
from .note import Note, read_note, remove_note, write_note
from .rules import data_nodes, goal_for, rules_for, usual_replicas

#: After so many seconds of waiting, the user is told what for.
_QUIET_SECONDS: Final = 10.0
#: How long the nodes may take to see that a node has joined, and an emptied primary to delete its keys.
_GOSSIP_SECONDS: Final = 10.0
#: How long nodes that leave stay members after the last other step. A change of hosts that this one has displaced
#: can end its step meanwhile.
_REDIRECT_SECONDS: Final = 2.0
#: How often in a row a step may fail. Nodes also change roles by themselves, and refuse commands while they load.
_ATTEMPTS: Final = 3


@dataclass(frozen=True, slots=True)
class HostPlan:
    """The steps that the rules will take towards the goal if nothing else happens, and the cluster after them."""

    goal: Goal
    rules: Sequence[Rule]
    steps: Sequence[Step]
    after: ClusterModel
    memory: Sequence[Forecast]
    note: Note
    before: ClusterModel | None = None


class HostChange:
    """The nodes ``new`` join the cluster of ``address``, and those on ``old_host`` leave it.

    ``wait`` is the seconds that the cluster may take to become stable before each step. All methods raise Failure.
    """

    def __init__(
        self, address: Address, new: Sequence[Address], old_host: str | None, access: Access, wait: float
    ) -> None:
        self._contact, self._new, self._old_host, self._access, self._wait = address, new, old_host, access, wait
        self._command = f"{address} adds {' '.join(map(str, sorted(new))) or '-'} removes {old_host or '-'}"
        self._leaving: set[str] = set()
        #: The ids of the nodes that had failed when the plan was made. A node that fails later is waited for.
        self._failed: set[str] | None = None
        #: The ids of the nodes that the plan counts on, and of those that have joined by it.
        self._members: set[str] = set()
        self._change = " ".join(str(Change(new, old_host)).split())
        self._is_stored = False  #: the cluster has recorded that this change is running

    # Planning

    async def prepare(self, replicas: int | None) -> HostPlan:
        """Make the plan and verify it, without changing anything."""
        seen, note = await self._first_look()
        joined, strangers = await self._sort_new_nodes(self._new, seen)
        has_begun = note is not None or any(node.host_change == self._change for node in seen.answering)
        self._find_leaving(seen, joined, may_be_done=has_begun or bool(joined and not strangers))
        staying = [node for node in seen.answering if node.is_live and node.line.id not in self._leaving]
        # A node that joins never hears of failed ones, so the node that knows most is asked from now on.
        contact = max(staying or seen.nodes, key=lambda node: len(node.view or ()))
        self._contact = contact.address
        try:
            seen = await self._stable()
        except Failure as failure:
            raise Unchanged(failure.after_changes) from None
        self._failed = self._lost(seen)
        self._members = {node.line.id for node in seen.nodes}
        before = self._model(seen)
        settings = await options_for_new_nodes(self._contact, self._access)
        nodes = {node.line.id: node for node in seen.nodes} | await self._examine(strangers, contact, settings)
        spares = (Member(node.id, node.address, zone=node.zone) for node in strangers)
        model = replace(before, members=(*before.members, *spares))
        if replicas is None:
            replicas = seen.wanted_replicas or (note.replicas if note else await self._usual_replicas(seen, model))
        grows, shrinks = self._old_host is None, not self._new
        if shrinks:
            require_others_up(model)
        try:
            goal = goal_for(model, replicas, grows=grows, shrinks=shrinks)
        except PlanError as error:
            raise Unchanged(f"{error}") from None
        reports = list(nodes.values())
        rules = rules_for(moves_slots=grows or shrinks, can_vote=await self._can_vote(reports))
        steps, _ = plan(model, goal, rules)
        if len(steps) == LONGEST_PLAN:
            raise Unchanged(f"the plan has more than {LONGEST_PLAN} steps")
        after = reduce(lambda state, step: step.after(state), steps, model)
        require_as_safe(before, after, goal, reports)
        memory = await require_fit(model, steps, nodes, self._access, {node.address: settings for node in strangers})
        steps = (*(Join(node.address, "it is new") for node in strangers), *steps)
        await require_access(reports, steps, self._access)
        note = Note(replicas, contact.address, contact.line.id)
        return HostPlan(goal, rules, steps, after, memory, note, before)

    async def _first_look(self) -> tuple[Survey, Note | None]:
        """The cluster, and the note of an interrupted run in it."""
        note, seen = read_note(self._command), await look(self._contact, self._access, sound=False)
        if note is not None and len(seen.nodes) == 1:  # the named node may have left already
            with suppress(Failure):
                other = await survey(note.contact, self._access)
                seen = other if _lists(other, note.contact_id) else seen
        if not any(node.line.slots for node in seen.nodes):
            raise Unchanged(f"{self._contact} belongs to no cluster with slots: name one of its nodes")
        return seen, note if note is not None and _lists(seen, note.contact_id) else None

    async def _sort_new_nodes(self, places: Sequence[Address], seen: Survey) -> tuple[set[str], list[NewNode]]:
        """The ids of the new nodes that have joined already, and the other new nodes."""
        joined, others = set(), []
        for place in places:
            async with connect(place, self._access) as client:
                view = await read_view(client)
            own = next(line.id for line in view if line.myself)
            if len(view) > 1 and any(not line.joined or _lists(seen, line.id) for line in view):
                with suppress(TimedOut):  # an interrupted run may just have introduced it
                    await until(f"{place} has joined", partial(self._is_member, seen.asked, own), _GOSSIP_SECONDS)
                    joined.add(own)
            if own not in joined:
                others.append(place)
        return joined, await create.examine(others, self._access)

    async def _is_member(self, asked: Address, node: str) -> bool:
        return _lists(await survey(asked, self._access), node)

    def _find_leaving(self, seen: Survey, joined: set[str], *, may_be_done: bool) -> None:
        if self._old_host is None:
            return
        hosts, names = {node.host for node in seen.nodes}, {self._old_host.strip("[]")}
        if not names & hosts:
            names = names_of(self._old_host)
        if not any(node.host in names for node in seen.nodes if node.line.id not in joined):
            # The old nodes of a reinstalled host have lost their addresses, and nobody may remember those.
            names.add("")
        self._leaving = {node.line.id for node in seen.nodes if node.host in names} - joined
        if not self._leaving and not may_be_done:
            listed = ", ".join(sorted(hosts - {""}))
            raise Unchanged(f"{self._old_host!r} is none of the cluster's hosts, which are {listed}")

    async def _examine(
        self, strangers: Sequence[NewNode], contact: NodeReport, settings: Mapping[str, str]
    ) -> dict[str, NodeReport]:
        """The reports of the nodes that have yet to join, by their ids, if they can work with the cluster. They
        will take over its ``settings``."""
        if strangers:
            members = [NewNode(contact.line.id, contact.address, contact.line.bus_port), *strangers]
            show(*await require_compatible(members, self._access, replicas=True), err=True)
            await create.refuse_without_login(strangers, self._access)
        reports = []
        for node in (contact, *[(await survey(new.address, self._access)).nodes[0] for new in strangers]):
            if node.failure is not None:
                raise Unchanged(node.failure)
            reports.append(node)
        contact, *reports = reports
        if "min-replicas-to-write" in settings:
            reports = [replace(node, min_replicas=contact.min_replicas) for node in reports]
        if "maxmemory" in settings:
            reports = [replace(node, is_full=False) for node in reports]
        return {node.line.id: replace(node, quorum=contact.quorum) for node in reports}

    async def _usual_replicas(self, seen: Survey, model: ClusterModel) -> int:
        async with connect(self._contact, self._access) as client:
            reply: Any = await client.ask("CLUSTER", "SHARDS")  # only this tells the shard of a failed primary
        shards = [dict(zip(shard[::2], shard[1::2], strict=True)) for shard in reply]
        usual = usual_replicas([len(shard[b"nodes"]) for shard in shards if shard[b"slots"]])
        # With fewer replicas than this, the loss of a host stops writes. Lost nodes may have been removed already.
        safe, nodes = max((node.min_replicas for node in seen.answering), default=0) + 1, data_nodes(model)
        fits = len({node.host for node in nodes}) > safe and most_shards(nodes, safe + 1) >= len(model.owners)
        return max(usual, safe) if self._old_host is None and safe > 1 and fits else usual

    async def _can_vote(self, nodes: Sequence[NodeReport]) -> bool:
        async def ask(node: NodeReport) -> bool:
            async with connect(node.address, self._access) as client:
                return await knows_voters(client)

        running = [node for node in nodes if node.failure is None]
        return any(node.votes for node in nodes) or all(all_or_first_failure(await each(running, ask)))

    # The cluster's state

    def _lost(self, seen: Survey) -> set[str]:
        """The ids of the nodes that no step waits for: failed ones, and leaving ones that have been reset."""
        failed = {node.line.id for node in seen.nodes if has_failed(seen, node)}
        failed -= {node.line.id for node in seen.nodes if was_reset(seen, node)} - self._leaving
        return failed if self._failed is None else failed & (self._failed | self._leaving)

    def _model(self, seen: Survey) -> ClusterModel:
        members = model_of(seen, self._lost(seen)).members
        return ClusterModel(tuple(replace(member, leaving=member.id in self._leaving) for member in members))

    async def _stable(self) -> Survey:
        """Wait until all nodes agree, all replicas that stay could take over, and no slot is moving."""
        seen, obstacle = Survey(self._contact, ()), ""

        async def is_stable() -> bool:
            nonlocal seen, obstacle
            try:
                seen = await survey(self._contact, self._access)
                obstacle = self._obstacle(seen) or await self._migration(seen)
            except (Closed, NoAnswer, Refused, Unreachable) as failure:
                if isinstance(failure, Refused) and not is_loading(failure.reply):
                    raise
                obstacle = failure.message
            return not obstacle

        with suppress(TimedOut):
            await until("the cluster is stable", is_stable, min(self._wait, _QUIET_SECONDS))
        if obstacle and self._wait > _QUIET_SECONDS:
            show(f"Waiting: {obstacle}", err=True)
            with suppress(TimedOut):
                await until("the cluster is stable", is_stable, self._wait - _QUIET_SECONDS)
        if obstacle:
            raise Failure(f"the cluster is not stable after {self._wait:g} s: {obstacle}; check says what to do")
        return seen

    def _obstacle(self, seen: Survey) -> str:
        """What the next step has to wait for, if anything. Raises Failure if waiting cannot help."""
        lost = self._lost(seen)
        for node in seen.nodes:
            is_silent = node.line.id in self._leaving & lost and not was_reset(seen, node)
            if is_silent and (reason := why_not_lost(seen, node)):
                return reason
            if node.line.slots and node.line.id in lost:
                if not heirs_of(seen, node):
                    raise Failure(f"no copy of the shard of {node.address} answers. {for_lost_node(seen, node)}")
                return f"no replica has taken the place of {node.address}"
        leaving = {str(node.address) for node in seen.nodes if node.line.id in self._leaving - lost}
        for finding in reasons_to_wait(seen, lost):
            if finding.kind == "open-slot":
                raise Failure(f"{finding.text}; run {admin_command('fix', seen.asked)} first")
            if finding.serious and not (finding.kind in ("copying", "unlinked") and leaving.issuperset(finding.nodes)):
                return finding.text
        for node in seen.nodes:  # A primary counts a new replica only when that has acknowledged its stream.
            if node.lacks_replicas and sum(each.is_live for each in running_replicas(seen, node)) >= node.min_replicas:
                return f"{node.address} refuses writes: {node.write_refusal}"
        return ""

    async def _migration(self, seen: Survey) -> str:
        """The nodes finish the migration of an interrupted run by themselves, possibly just after the survey."""
        for node in (node for node in seen.nodes if node.line.slots):
            async with connect(node.address, self._access) as client:
                jobs, view = await jobs_of(client), await read_view(client)
            has_changed = any(line.myself and line.slots != node.line.slots for line in view)
            if has_changed or any(job.state not in ENDED for job in jobs):
                return f"{node.address} is moving slots"
        return ""

    # Execution

    async def carry_out(self, planned: HostPlan, report: Callable[[Step], None]) -> Survey:
        """Take steps until the goal is reached, and ``report`` each that is done. Returns the cluster afterwards."""
        write_note(self._command, planned.note)
        seen = await self._stable()
        self._require_plan_holds(planned, seen)
        values = {WANTED_REPLICAS: str(planned.goal.replicas), HOST_CHANGE: self._change}
        self._is_stored = await self._store(seen, values)
        for join in (step for step in planned.steps if isinstance(step, Join)):
            await self._admit(join.node, planned)
            report(join)
        if planned.note.contact_id in self._leaving:  # the cluster's only host is replaced
            await self._stable()
            self._contact = planned.after.members[0].address
        failures, quiet_since = 0, trio.current_time()
        while True:
            seen = await self._stable()
            self._require_plan_holds(planned, seen)
            step = next_step(self._model(seen), planned.goal, planned.rules)
            if isinstance(step, Idle):
                if self._is_stored and not await self._store(seen, {HOST_CHANGE: ""}):
                    raise Failure("the cluster has not recorded that the change has finished")
                remove_note(self._command)
                return seen
            if (
                isinstance(step, Forget)
                and not step.node.gone
                and trio.current_time() < quiet_since + _REDIRECT_SECONDS
            ):
                await trio.sleep_until(quiet_since + _REDIRECT_SECONDS)
                continue
            try:
                await self._take(step, seen)
            except Failure:
                if (failures := failures + 1) == _ATTEMPTS:
                    raise
                await trio.sleep(failures)
                continue
            failures, quiet_since = 0, quiet_since if isinstance(step, Forget) else trio.current_time()
            report(step)

    async def _store(self, seen: Survey, values: Mapping[str, str]) -> bool:
        places = [node.address for node in seen.nodes if node.view is not None and node.line.id not in self._lost(seen)]
        return await store(places, values, self._access)

    def _require_plan_holds(self, planned: HostPlan, seen: Survey) -> None:
        """A plan rests on the cluster's members and settings. Roles may change, since each step is chosen anew."""
        told = [node for node in seen.answering if node.last_write is not None]
        needed = self._members - self._leaving - (self._failed or set())
        if self._is_stored and told and 2 * sum(node.host_change == self._change for node in told) <= len(told):
            reason = "another change of hosts has begun, or this one was cancelled"
        elif self._is_stored and told and all(node.wanted_replicas != planned.goal.replicas for node in told):
            reason = f"{WANTED_REPLICAS} has changed"
        elif missing := needed.difference(node.line.id for node in seen.nodes):
            reason = f"{len(missing)} other node(s) have left the cluster"
        elif extra := [str(node.address) for node in seen.nodes if node.view and node.line.id not in self._members]:
            reason = f"other nodes have joined the cluster: {', '.join(extra)}"
        else:
            primaries = [node for node in seen.nodes if node.line.slots]
            require_as_safe(planned.before or planned.after, planned.after, planned.goal, primaries)
            return
        raise Resumable(f"the plan no longer holds, because {reason} (for a new plan, run the same command again)")

    async def _admit(self, place: Address, planned: HostPlan) -> None:
        for _ in range(_ATTEMPTS - 1):
            with suppress(Closed, NoAnswer, Unreachable):
                return await self._join(place, planned)
        return await self._join(place, planned)

    async def _join(self, place: Address, planned: HostPlan) -> None:
        seen = await survey(self._contact, self._access)
        self._require_plan_holds(planned, seen)
        joined, _ = await self._sort_new_nodes([place], seen)  # also verifies that the node is still empty
        if not joined:
            member = await with_new_id(place, self._access)
            self._members.add(member.id)
            await join_or_reset(seen, member, None, self._access, may_vote=False)

    async def _take(self, step: Step, seen: Survey) -> None:
        if isinstance(step, HandOver):
            await require_electable(seen, find(seen, step.replica.id), self._access, force=False)
        if (
            isinstance(step, Forget)
            and (lost := find(seen, step.node.id)).failure
            and not why_irreplaceable(seen, lost)
        ):
            await give_up_everywhere(seen, [lost], self._access)
        await carry_out(step, seen, self._access)
        if isinstance(step, MoveSlots) and len(step.slots) == len(step.source.slots):
            with suppress(Failure):
                await until("the emptied primary is free", partial(self._is_free, step.source), _GOSSIP_SECONDS)

    async def _is_free(self, emptied: Member) -> bool:
        """Whether a primary has deleted the keys that it has given away, so that it can replicate another."""
        node = find(await survey(emptied.address, self._access), emptied.id)
        return node.line.primary is not None or node.failure is not None or not node.keys


def _lists(seen: Survey, node: str) -> bool:
    return any(each.line.id == node for each in seen.nodes)
