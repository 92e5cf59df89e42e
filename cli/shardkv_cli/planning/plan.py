"""Plans a new cluster: primaries, slots, replicas, and the commands that set them up. No I/O.

Every cluster begins as such a plan. ``forming.py`` applies it to running nodes, and ``newborn.py`` writes it into the
files of nodes that have yet to start.

Rules, in this order:

1. Every slot belongs to exactly one primary, in one range, and the ranges' sizes differ by at most one.
2. A replica is not placed on the host of its primary, whenever the hosts allow that at all.
3. Primaries are spread over the hosts and zones, and so are the nodes of one shard (``placement.py``).
4. Otherwise the order in which the nodes were named is kept.
5. On three or more hosts, with fewer than three primaries, or with witnesses, one node of each host votes.

Rule 2 for M primaries with R replicas each: a host with ``c`` nodes, ``p`` of them primaries, needs its ``c - p``
replicas to find places with the ``M - p`` primaries elsewhere, so ``(M - p) * R >= c - p``. That gives the most
primaries that a host may have (``most_primaries``). Once it holds for every host, ``attach`` keeps it: a host is tight
when its replicas to place and its places to fill are as many as the places left in all; each step must then take one
of them, and since at most two hosts can be tight at once, every replica, in whatever order they come, has such a step.
"""

from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from ipaddress import ip_address
from itertools import chain, cycle, zip_longest

from shardkv.cluster.voters.records import VOTERS_MAX

from ..address import Address
from ..slots import SLOTS
from ..survey.view import BUS_OFFSET
from .placement import Placed, choose_apart, overlap

#: So many primaries fail over by their own votes. Fewer need chosen voters.
FEWEST_PRIMARIES = 3
FEWEST_VOTERS = 3
MOST_VOTERS = 5
#: Up to this many nodes meet before they have voters.
FEW_NODES = 12


class PlanError(ValueError):
    """The nodes cannot form the requested cluster; ``str()`` is the reason."""


@dataclass(frozen=True, slots=True)
class Member:
    """A node that will be part of the cluster. ``address.host`` is an IP address, because CLUSTER MEET takes
    no host names."""

    id: str
    address: Address
    bus_port: int
    zone: str = ""
    can_vote: bool = True  #: it can have a voter list, which Redis cannot
    has_epoch: bool = False  #: it has kept its config epoch through a soft reset
    has_records: bool = False  #: it has kept the records of a voter through a soft reset
    was_member: bool = False  #: it has kept its ID through a soft reset, so its former cluster may ban it

    @property
    def host(self) -> str:
        """What counts as "the same machine"."""
        return self.address.host

    @property
    def is_loopback(self) -> bool:
        """Whether only its own host can reach it at this address."""
        return ip_address(self.host.partition("%")[0]).is_loopback

    @property
    def meeting(self) -> tuple[str, ...]:
        """The command that introduces another node to this one."""
        is_usual = self.bus_port == self.address.port + BUS_OFFSET
        return "CLUSTER", "MEET", self.host, str(self.address.port), *(() if is_usual else (str(self.bus_port),))


@dataclass(frozen=True, slots=True)
class Primary:
    """A member with the slots ``first``..``last`` (inclusive), its epoch, and its replicas."""

    member: Member
    first: int
    last: int
    epoch: int
    replicas: tuple[Member, ...]


@dataclass(frozen=True, slots=True)
class Step:
    """One command for one node."""

    member: Member
    words: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.member.address}> {' '.join(self.words)}"


@dataclass(frozen=True, slots=True)
class ClusterPlan:
    """A whole new cluster."""

    primaries: tuple[Primary, ...]
    witnesses: tuple[Member, ...] = ()
    spares: tuple[Member, ...] = ()  #: they vote only for a host that has no other node, or to make up three
    met: bool = False  #: the nodes know each other already

    @property
    def replicas(self) -> tuple[Member, ...]:
        """Those of all primaries."""
        return tuple(replica for primary in self.primaries for replica in primary.replicas)

    @property
    def members(self) -> tuple[Member, ...]:
        """Every node: the primaries, the replicas, the witnesses, the spares."""
        return tuple(primary.member for primary in self.primaries) + self.replicas + self.witnesses + self.spares

    @property
    def voters(self) -> tuple[Member, ...]:
        """None if the primaries vote."""
        members = self.members
        needed = len(self.primaries) < FEWEST_PRIMARIES or bool(self.witnesses)
        # Failovers can gather the primaries on one host, which would then have most of the votes.
        useful = len({member.host for member in members}) >= FEWEST_VOTERS and all(m.can_vote for m in members)
        if len(members) < FEWEST_VOTERS or not (needed or useful):
            return ()
        return tuple(choose_voters(list(dict.fromkeys(self.witnesses + members))))

    @property
    def forces_voters(self) -> bool:
        """Whether the primaries are too many to elect the voters. A new cluster has no earlier decision to protect."""
        return len(self.primaries) > VOTERS_MAX or self.begins_with_voters

    @property
    def begins_with_voters(self) -> bool:
        """Whether the voters meet first, and the slots come last. Until a cluster has its voters, all its nodes ping
        each other, which can overload the hosts of a large one."""
        return len(self.members) > FEW_NODES and not self.met and bool(self.voters)

    @property
    def conflicts(self) -> tuple[tuple[Member, Member], ...]:
        """(replica, primary) pairs on one host: both are lost with that machine."""
        return tuple(
            (replica, primary.member)
            for primary in self.primaries
            for replica in primary.replicas
            if replica.host == primary.member.host
        )

    def claims(self) -> tuple[Step, ...]:
        """Gives slots to the primaries, and every node an epoch."""
        return self.slots() + self.epochs()

    def slots(self) -> tuple[Step, ...]:
        """Gives slots to the primaries."""
        return tuple(
            Step(primary.member, ("CLUSTER", "ADDSLOTSRANGE", str(primary.first), str(primary.last)))
            for primary in self.primaries
        )

    def epochs(self) -> tuple[Step, ...]:
        """Gives every node a unique epoch to avoid collisions. Only a lone node without an epoch accepts one.
        The others resolve their collisions by themselves."""
        lone = () if self.met else (member for member in self.members if not member.has_epoch)
        return tuple(Step(each, ("CLUSTER", "SET-CONFIG-EPOCH", str(number))) for number, each in enumerate(lone, 1))

    def meetings(self, members: Sequence[Member] = ()) -> tuple[Step, ...]:
        """Introduces these nodes, or else all, to the first of them; gossip does the rest."""
        first, *others = members or self.members
        return () if self.met else tuple(Step(member, first.meeting) for member in others)

    def meetings_with_voters(self) -> tuple[Step, ...]:
        """Introduces each node that is no voter to one of the voters."""
        voters = self.voters
        others = (member for member in self.members if member not in voters)
        return tuple(Step(member, voter.meeting) for member, voter in zip(others, cycle(voters)))

    def attachments(self) -> tuple[Step, ...]:
        """Attaches the replicas to their primaries, once all nodes know each other."""
        return tuple(
            Step(replica, ("CLUSTER", "REPLICATE", primary.member.id))
            for primary in self.primaries
            for replica in primary.replicas
        )

    @property
    def steps(self) -> tuple[Step, ...]:
        """All commands, in the order in which they are sent."""
        force = ("FORCE",) if self.forces_voters else ()
        voting = Step(self.members[0], ("CLUSTER", "SETVOTERS", *force, *(voter.id for voter in self.voters)))
        if self.begins_with_voters:
            first = self.epochs() + self.meetings(self.voters) + (Step(self.voters[0], voting.words),)
            return first + self.meetings_with_voters() + self.attachments() + self.slots()
        return self.claims() + self.meetings() + self.attachments() + ((voting,) if self.voters else ())


def by_turns[T](nodes: Sequence[T], host_of: Callable[[T], str]) -> list[T]:
    """The nodes, taken from each host in turn."""
    by_host: dict[str, list[T]] = {}
    for node in nodes:
        by_host.setdefault(host_of(node), []).append(node)
    return [node for node in chain.from_iterable(zip_longest(*by_host.values())) if node is not None]


def choose_voters[N: Placed](nodes: Sequence[N]) -> list[N]:
    """An odd number of the nodes, the earlier ones first: one of each host, or with fewer than three hosts, three."""
    count = min(max(len({node.host for node in nodes}), FEWEST_VOTERS), MOST_VOTERS, len(nodes))
    voters = choose_apart(nodes, count if count % 2 else count - 1)
    if len({node.zone for node in nodes}) >= FEWEST_VOTERS and any(
        overlap(voter, voters).zone >= len(voters) // 2 for voter in voters
    ):
        return voters[:FEWEST_VOTERS]  # one zone would have most of five votes
    return voters


def default_replicas(members: Sequence[Member]) -> int:
    """How many replicas each primary gets unless the user says: up to two, on other hosts."""
    hosts = len({member.host for member in members})
    if hosts > 2 and not ClusterPlan(arrange(members, len(members) // 3, 2)).conflicts:
        return 2
    return int(hosts > 1)


def plan(members: Sequence[Member], replicas: int, witnesses: Sequence[Member] = ()) -> ClusterPlan:
    """The cluster of ``members`` with at least ``replicas`` copies of each primary; or PlanError."""
    count = len(members) // (replicas + 1)
    if not count:
        raise PlanError(
            f"a primary with {replicas} replica(s) takes {replicas + 1} nodes, and {len(members)} were given"
        )
    if (total := len(members) + len(witnesses)) < FEWEST_VOTERS:
        raise PlanError(
            f"a cluster needs at least {FEWEST_VOTERS} nodes, so that most of them survive a failure, and {total} were "
            "given; one of them may be a --witness"
        )
    if len(witnesses) > MOST_VOTERS // 2:
        raise PlanError(f"a cluster has a use for {MOST_VOTERS // 2} witnesses at most")
    if count > SLOTS:
        raise PlanError(f"{count} primaries exceed the number of slots ({SLOTS})")
    return ClusterPlan(arrange(members, count, replicas), tuple(witnesses))


def arrange(members: Sequence[Member], count: int, replicas: int, *, round_down: bool = False) -> tuple[Primary, ...]:
    """``count`` primaries, with all other members as their replicas, at least ``replicas`` each."""
    chosen, rest = choose_primaries(members, count, replicas)
    copies = attach(chosen, rest, replicas)
    return tuple(
        Primary(member, first, last, epoch, tuple(copies[epoch - 1]))
        for epoch, (member, (first, last)) in enumerate(
            zip(chosen, slot_ranges(count, round_down=round_down), strict=True), 1
        )
    )


def slot_ranges(count: int, *, round_down: bool = False) -> Iterator[tuple[int, int]]:
    """The slots in ``count`` inclusive ranges, cut at the nearest whole slot as by redis-cli, unless ``round_down``."""
    first = 0
    for number in range(1, count + 1):
        end = (2 * number * SLOTS + (0 if round_down else count)) // (2 * count)
        yield first, end - 1
        first = end


def most_primaries(nodes: int, count: int, replicas: int) -> int:
    """How many of a host's ``nodes`` may be primaries if the others are to find primaries elsewhere (rule 2)."""
    if replicas < 2:
        return nodes
    return max(0, min(nodes, (count * replicas - nodes) // (replicas - 1)))


def choose_primaries(members: Sequence[Member], count: int, replicas: int) -> tuple[list[Member], list[Member]]:
    """``count`` members in turn from each host, and the members that are left in the order given."""
    waiting: dict[str, deque[Member]] = {}
    for member in members:
        waiting.setdefault(member.host, deque()).append(member)
    waiting = dict(by_turns(list(waiting.items()), lambda entry: entry[1][0].zone))
    allowed = {host: most_primaries(len(queue), count, replicas) for host, queue in waiting.items()}
    chosen: list[Member] = []
    taken: Counter[str] = Counter()
    while len(chosen) < count:
        open_hosts = [host for host, queue in waiting.items() if queue and taken[host] < allowed[host]]
        # Where no host may give another one, rule 2 cannot be kept anyway, and any node is as good.
        for host in (open_hosts or [host for host, queue in waiting.items() if queue])[: count - len(chosen)]:
            chosen.append(waiting[host].popleft())
            taken[host] += 1
    picked = {member.id for member in chosen}
    return chosen, [member for member in members if member.id not in picked]


def attach(primaries: Sequence[Member], rest: Sequence[Member], replicas: int) -> list[list[Member]]:
    """For each primary its replicas out of ``rest``, which are ``replicas`` for each and perhaps a few more."""
    pending = Counter(member.host for member in rest)
    free: Counter[str] = Counter()
    for primary in primaries:
        free[primary.host] += replicas
    room = [replicas] * len(primaries)
    for _ in range(len(rest) - sum(room)):  # extra nodes go to the least constrained places
        index = min(range(len(room)), key=lambda at: (room[at], load(primaries[at].host, pending, free)))
        room[index] += 1
        free[primaries[index].host] += 1

    copies: list[list[Member]] = [[] for _ in primaries]
    hosts = list(dict.fromkeys([*free, *pending]))
    for left, replica in zip(range(len(rest), 0, -1), rest, strict=True):
        tight = {host for host in hosts if load(host, pending, free) >= left}
        index = min(
            (at for at in range(len(room)) if len(copies[at]) < room[at]),
            key=lambda at: (
                primaries[at].host == replica.host,
                bool(tight - {replica.host, primaries[at].host}),
                sum(sibling.host == replica.host for sibling in copies[at]),
                len(copies[at]),
            ),
        )
        copies[index].append(replica)
        pending[replica.host] -= 1
        free[primaries[index].host] -= 1
    spread_siblings(primaries, copies)
    return copies


def load(host: str, pending: Counter[str], free: Counter[str]) -> int:
    """Replicas to place plus places to fill on ``host``: each of them needs a partner on another one."""
    return pending[host] + free[host]


def spread_siblings(primaries: Sequence[Member], copies: list[list[Member]]) -> None:
    """Exchanges replicas between primaries while that makes the nodes of their shards overlap less (rules 2 and 3)."""

    def cost(index: int) -> int:
        shard = [primaries[index], *copies[index]]
        shared = [overlap(member, shard) for member in shard]
        return shared[0].host * 10**8 + sum(each.host * 10**4 + each.zone for each in shared)

    # If all nodes share a zone, no exchange lowers that part of the cost.
    zones = {member.zone for member in chain(primaries, *copies)}
    least = [len(each) * (len(each) + 1) if len(zones) == 1 and all(zones) else 0 for each in copies]
    improved = len({member.host for replicas in copies for member in replicas}) > 1
    while improved:
        improved = False
        crowded = [index for index in range(len(copies)) if cost(index) > least[index]]
        for here in crowded:
            if improve(here, copies, cost):
                improved = True


def improve(here: int, copies: list[list[Member]], cost: Callable[[int], int]) -> bool:
    """Makes the first exchange that lowers the cost of ``here`` and another primary together; False if none does."""
    for there in range(len(copies)):
        if there == here:
            continue
        before = cost(here) + cost(there)
        for mine in range(len(copies[here])):
            for theirs in range(len(copies[there])):
                ours, foreign = copies[here], copies[there]
                ours[mine], foreign[theirs] = foreign[theirs], ours[mine]
                if cost(here) + cost(there) < before:
                    return True
                ours[mine], foreign[theirs] = foreign[theirs], ours[mine]
    return False
