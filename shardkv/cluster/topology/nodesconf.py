"""Writes and parses nodes.conf, in Redis's format.

The file has one line per node, as CLUSTER NODES prints it, and then ``vars currentEpoch N lastVoteEpoch N``. These vars
of shardkv's own follow if they are not empty:

- ``straySlots 0-99,200``, ``takenSlots ID:5,7-9;ID:20`` and ``uncertainSlots:5,7-9 1``
- ``offers number/ID/SHARD/5,7-9;number...`` (before 0.8.0 ``offeredSlots``, like ``takenSlots``)
- ``inSync SHARD:term,LEADER,term,LEADER,number/NODE=copy_id/NODE=copy_id;SHARD...``
- ``voters epoch,step/ID/ID``, ``acceptors N``, ``leaseHolders SHARD:epoch,ID;SHARD...`` and ``longestLeaseMs N``
- ``leader:SHARD:ID epoch`` and ``openVote:SHARD epoch``, once for each shard
- ``givenUp:ID 1`` and ``meeting:ID 1``, once for each such node
- ``votersBeforeReset:epoch,step/ID/ID acceptors``
- ``votersFollow:epoch 1``, for each of those two lists that follows the primaries
- ``mayForceVoters 1`` and ``newborn 1``

Redis skips the vars that it does not know. shardkv skips an unknown var only if its value is a number. So a release
that does not know a commitment such as ``inSync`` or ``voters`` refuses the file, and does not lose that commitment.

The vars line comes last and every line ends with a newline, so any truncation is detected. The formats of Redis 7.0 and
7.2+ are accepted: the address may have a bus port, a hostname and named extras
(``ip:port@bus,hostname,shard-id=...,tls-port=...``). A node with the flag ``noaddr`` has its last address there.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from ..bus.validation import valid_address, valid_id, valid_name, valid_voters
from ..migration.offers import Offer
from ..peers import Liveness
from ..quorum.in_sync import Copy, InSync
from ..voters.records import NO_LIST, Holder, VoterList
from .node_lines import NodeFields, parse_number
from .nodes import (
    FLAG_NAMES,
    HANDSHAKE,
    MASTER,
    MIGRATE_TO,
    MYSELF,
    NOADDR,
    PFAIL,
    SLAVE,
    SLOTS,
    Leader,
    Node,
    NodeId,
    bitmap_of_range,
    ranges_of,
    ranges_text,
)
from .view import ClusterView

_FLAGS = {name: flag for flag, name in FLAG_NAMES.items()} | {"noflags": 0}
_BUS_OFFSET = 10000
_SILENCE = Liveness(connected=False)
_STRAYS = "straySlots"
_TAKEN = "takenSlots"
_OFFERED = "offeredSlots"
_OFFERS = "offers"
_LONGEST_LEASE = "longestLeaseMs"
_NEWBORN = "newborn"
_IN_SYNC = "inSync"
_VOTERS = "voters"
_ACCEPTORS = "acceptors"
_HOLDERS = "leaseHolders"
_UNCERTAIN = "uncertainSlots:"
_LEADER = "leader"
_OPEN_VOTE = "openVote"
_GIVEN_UP = "givenUp"
_MEETING = "meeting"
_BEFORE_RESET = "votersBeforeReset:"
_FOLLOWS = "votersFollow:"
_MAY_FORCE = "mayForceVoters"


class NodesConfFault(Exception):
    """A nodes.conf that can't be used. ``line`` counts from 1; the text includes it and the reason."""

    def __init__(self, line: int, reason: str) -> None:
        super().__init__(f"line {line}: {reason}")
        self.line = line
        self.reason = reason


def dump(view: ClusterView, liveness: Mapping[NodeId, Liveness] | None = None) -> str:
    """The file's text, without nodes in handshake. ``liveness`` only fills two informational columns."""
    seen = liveness or {}
    lines = [
        node_line(view, node, seen.get(node.id, _SILENCE), _address(node), opened=True)
        for node in view.nodes.values()
        if not node.flags & HANDSHAKE
    ]
    strays = view.strays | view.disowned
    extra_vars = f" {_STRAYS} {_ranges_text(strays)}" if strays else ""
    if view.taken:
        extra_vars += f" {_TAKEN} {';'.join(f'{node}:{_ranges_text(slots)}' for node, slots in view.taken.items())}"
    if view.offers:
        offers = (f"{number}/{target}/{shard}/{_ranges_text(slots)}" for number, slots, target, shard in view.offers)
        extra_vars += f" {_OFFERS} {';'.join(offers)}"
    if view.in_sync:
        extra_vars += (
            f" {_IN_SYNC} {';'.join(f'{shard}:{_noted_text(noted)}' for shard, noted in view.in_sync.items())}"
        )
    if view.voter_list.ids:
        extra_vars += f" {_VOTERS} {_voters_text(view.voter_list)}"
    extra_vars += f" {_ACCEPTORS} {view.voter_list.acceptors}" if view.voter_list.acceptors else ""
    if view.holders:
        holders = (f"{shard}:{holder.epoch},{holder.node}" for shard, holder in view.holders.items())
        extra_vars += f" {_HOLDERS} {';'.join(holders)}"
    extra_vars += f" {_LONGEST_LEASE} {view.longest_lease_ms}" if view.longest_lease_ms else ""
    extra_vars += "".join(f" {_LEADER}:{shard}:{node} {epoch}" for shard, (epoch, node) in view.leaders.items())
    extra_vars += "".join(f" {_OPEN_VOTE}:{shard} {epoch}" for shard, epoch in view.open_votes.items())
    extra_vars += f" {_UNCERTAIN}{_ranges_text(view.uncertain)} 1" if view.uncertain else ""
    extra_vars += "".join(f" {_GIVEN_UP}:{node} 1" for node in sorted(view.given_up))
    extra_vars += "".join(f" {_MEETING}:{node} 1" for node in sorted(view.meeting))
    if view.voters_before_reset.ids:
        extra_vars += f" {_BEFORE_RESET}{_voters_text(view.voters_before_reset)} {view.voters_before_reset.acceptors}"
    lists = view.voter_list, view.voters_before_reset
    extra_vars += "".join(f" {_FOLLOWS}{voters.epoch} 1" for voters in lists if voters.follows)
    extra_vars += f" {_MAY_FORCE} 1" if view.may_force else ""
    extra_vars += f" {_NEWBORN} 1" if view.newborn else ""
    lines.append(f"vars currentEpoch {view.current_epoch} lastVoteEpoch {view.last_vote_epoch}{extra_vars}")
    return "\n".join(lines) + "\n"


def _ranges_text(slots: int) -> str:
    return ",".join(f"{first}-{last}" for first, last in ranges_of(slots))


def _voters_text(voters: VoterList) -> str:
    return f"{voters.epoch},{voters.step}/{'/'.join(voters.ids)}"


def _noted_text(noted: InSync) -> str:
    copies = "".join(f"/{copy.node}={copy.copy_id}" for copy in noted.copies)
    return f"{noted.term},{noted.leader},{','.join(map(str, noted.since))}{copies}"


def _address(node: Node) -> str:
    extras = [f"shard-id={node.shard_id}"] if node.shard_id else []
    ip, port, tls_port, bus_port = node.location
    if tls_port:
        extras.append(f"tls-port={tls_port}")
    if node.human_nodename:
        extras.append(f"nodename={node.human_nodename}")
    if node.zone:
        extras.append(f"availability-zone={node.zone}")
    if node.endpoint_port:
        extras.append(f"endpoint-port={node.endpoint_port}")
    names = ",".join([node.hostname, *extras])
    return f"{ip}:{port}@{bus_port}" + (f",{names}" if names else "")


def node_line(view: ClusterView, node: Node, seen: Liveness, address: str, *, opened: bool = False) -> str:
    """A node as nodes.conf and CLUSTER NODES write it, without the newline. ``opened``: with the open slots that a
    replica keeps for its primary."""
    words = [
        node.id,
        address,
        node.flag_text,
        node.primary or "-",
        str(int(seen.ping_sent * 1000)),
        str(int(seen.pong_received * 1000)),
        str(view.endpoint_epoch(node)),
        "connected" if seen.connected or node.flags & MYSELF else "disconnected",
    ]
    words[-1] += ranges_text(node.slots)
    if node.flags & MYSELF and (opened or node.is_primary):
        words += [f"[{slot}->-{there}]" for slot, there in sorted(view.migrating.items())]
        words += [f"[{slot}-<-{there}]" for slot, there in sorted(view.importing.items())]
    return " ".join(words)


def load(text: str) -> ClusterView | None:
    """The view in a nodes.conf; None for an empty file (a new node). Raises ``NodesConfFault``."""
    if not text:
        return None
    lines = text.split("\n")
    if lines.pop():
        raise NodesConfFault(
            len(lines) + 1, "the last line has no newline: the file is truncated, or an editor left it out"
        )
    reader = _Reader()
    for number, line in enumerate(lines, 1):
        try:
            reader.take(line)
        except ValueError as fault:
            raise NodesConfFault(number, str(fault)) from None
    try:
        return reader.view()
    except ValueError as fault:
        raise NodesConfFault(len(lines), str(fault)) from None


class _Reader:
    """Builds a view from lines. Raises ``ValueError`` with the reason for an invalid line."""

    def __init__(self) -> None:
        self.nodes: dict[NodeId, Node] = {}
        self.migrating: dict[int, NodeId] = {}
        self.importing: dict[int, NodeId] = {}
        self.epochs: dict[str, int] | None = None
        self.assigned = 0
        self.strays = 0
        self.taken: dict[NodeId, int] = {}
        self.offers: list[Offer] = []
        self.newborn = False
        self.in_sync: dict[str, InSync] = {}
        self.voter_list = NO_LIST
        self.voters_before_reset = NO_LIST
        self.holders: dict[str, Holder] = {}

    def take(self, line: str) -> None:
        words = line.split()
        if not words:
            return  # a blank line left by an editor
        if self.epochs is not None:
            raise ValueError("a line after the vars")
        if words[0] == "vars":
            self._take_vars(words[1:])
            return
        fields = NodeFields.parse(line)
        if not valid_id(fields.id) or fields.id in self.nodes:
            raise ValueError(f"invalid or duplicate node id: {fields.id}")
        node = _with_address(Node(fields.id, flags=_flags(fields.flags), config_epoch=fields.epoch), fields, words[1])
        if node.flags & NOADDR:
            node = node.without_address()
        if fields.primary is not None and not (valid_id(fields.primary) and node.is_replica):
            raise ValueError(f"not the id of a replica's primary: {fields.primary}")
        if fields.slots and not node.is_primary:
            raise ValueError("a replica owns slots")
        self.nodes[fields.id] = replace(node, primary=fields.primary, slots=self._take_slots(fields))

    def _take_slots(self, fields: NodeFields) -> int:
        for slot, there in fields.migrating + fields.importing:
            if not valid_id(there):
                raise ValueError(f"invalid migrating or importing slot: {slot} has the node id {there}")
        self.migrating.update(fields.migrating)
        self.importing.update(fields.importing)
        before = self.assigned
        for first, last in fields.slots:
            run = bitmap_of_range(first, last) if first <= last else 0
            if not run or run & self.assigned:
                raise ValueError(f"slot range is invalid or already assigned: {first}-{last}")
            self.assigned |= run
        return self.assigned ^ before

    def _take_vars(self, words: list[str]) -> None:
        if len(words) % 2:
            raise ValueError("vars come in pairs")
        given = dict(zip(words[::2], words[1::2], strict=True))
        self.strays = _parse_slots(given.pop(_STRAYS, ""))
        self.taken = _slots_by_node(given.pop(_TAKEN, ""))
        self.offers = [Offer(0, slots, node) for node, slots in _slots_by_node(given.pop(_OFFERED, "")).items()]
        self.offers += map(_offer, filter(None, given.pop(_OFFERS, "").split(";")))
        self.newborn = given.pop(_NEWBORN, "0") == "1"
        self.in_sync = dict(map(_noted, filter(None, given.pop(_IN_SYNC, "").split(";"))))
        voters = given.pop(_VOTERS, "")
        self.holders = dict(map(_holder, filter(None, given.pop(_HOLDERS, "").split(";"))))
        self.epochs = {name: parse_number(value) for name, value in given.items()}
        if "currentEpoch" not in self.epochs or "lastVoteEpoch" not in self.epochs:
            raise ValueError("vars lack currentEpoch or lastVoteEpoch")
        if voters:
            self.voter_list = _voter_list(voters, self.epochs.get(_ACCEPTORS, 0), self.epochs)
        for name, acceptors in self.epochs.items():
            if name.startswith(_BEFORE_RESET):
                text = name.removeprefix(_BEFORE_RESET)
                self.voters_before_reset = _voter_list(text, acceptors, self.epochs)

    def view(self) -> ClusterView:
        """The view built from all lines."""
        myself = [node.id for node in self.nodes.values() if node.flags & MYSELF]
        if len(myself) != 1:
            raise ValueError(f"one node must be myself, found {len(myself)}")
        if self.epochs is None:
            raise ValueError("the file is truncated: the vars are missing")
        # A primary without a line of its own is rediscovered through gossip. Until then its replica has no primary.
        nodes = {
            node.id: replace(
                node,
                primary=node.primary if node.primary in self.nodes else None,
                config_epoch=node.config_epoch if node.is_primary else 0,
                shard_id=node.shard_id or node.primary or node.id,
            )
            for node in self.nodes.values()
        }
        for primary in dict.fromkeys(node.primary for node in nodes.values() if node.primary is not None):
            nodes[primary] = replace(nodes[primary], flags=nodes[primary].flags | MIGRATE_TO)
        me = nodes[myself[0]]
        mine = nodes.get(me.primary or "", me).slots
        leaders = {shard: Leader(epoch, node) for (shard, node), epoch in _vars_of(self.epochs, _LEADER, 2)}
        open_votes = {shard: epoch for (shard,), epoch in _vars_of(self.epochs, _OPEN_VOTE, 1)}
        uncertain = next((name for name in self.epochs if name.startswith(_UNCERTAIN)), "")
        takers = (
            (offer, ClusterView(me.id, nodes, leaders=leaders).with_first_leaders().taker_of(offer))
            for offer in self.offers
        )
        gone = sum(offer.slots & taker.slots for offer, taker in takers if taker is not None)
        top = max(self.epochs["currentEpoch"], *(node.config_epoch for node in nodes.values()))
        top = max([top, *open_votes.values(), *(leader.epoch for leader in leaders.values())])
        return ClusterView(
            me.id,
            nodes,
            current_epoch=top,
            last_vote_epoch=self.epochs["lastVoteEpoch"],
            migrating={s: there for s, there in self.migrating.items() if mine >> s & 1 and there in nodes},
            importing={s: there for s, there in self.importing.items() if there in nodes},
            strays=(self.strays | gone) & ~mine,
            taken={
                node: slots & me.slots
                for node, slots in self.taken.items()
                if slots & me.slots and node in nodes and node != me.id
            },
            offers=tuple(offer for offer in self.offers if offer.slots & me.slots),
            newborn=self.newborn,
            in_sync=self.in_sync,
            voter_list=self.voter_list,
            voters_before_reset=self.voters_before_reset,
            holders=self.holders,
            longest_lease_ms=self.epochs.get(_LONGEST_LEASE, 0),
            uncertain=_parse_slots(uncertain.removeprefix(_UNCERTAIN)),
            leaders=leaders,
            open_votes=open_votes,
            given_up=frozenset(node for (node,), _ in _vars_of(self.epochs, _GIVEN_UP, 1)),
            meeting=frozenset(node for (node,), _ in _vars_of(self.epochs, _MEETING, 1) if node in nodes),
            may_force=_MAY_FORCE in self.epochs,
        )


def _vars_of(epochs: Mapping[str, int], kind: str, count: int) -> Iterator[tuple[list[str], int]]:
    """Yield the IDs and the value of each var whose name is ``kind:ID:ID``, with so many IDs."""
    for name, epoch in epochs.items():
        first, *ids = name.split(":")
        if first == kind:
            if len(ids) != count or not all(map(valid_id, ids)):
                raise ValueError(f"invalid var: {name:.200}")
            yield ids, epoch


def _parse_slots(text: str) -> int:
    """The slots in ``0-99,200``."""
    slots = 0
    for word in filter(None, text.split(",")):
        first, _, last = word.partition("-")
        start, end = parse_number(first), parse_number(last or first)
        if not start <= end < SLOTS:
            raise ValueError(f"not a range of slots: {word}")
        slots |= bitmap_of_range(start, end)
    return slots


def _slots_by_node(text: str) -> dict[NodeId, int]:
    """The slots in ``ID:5,7-9;ID:20``."""
    given: dict[NodeId, int] = {}
    for word in filter(None, text.split(";")):
        node, _, slots = word.partition(":")
        if not valid_id(node):
            raise ValueError(f"not a node with slots: {word}")
        given[node] = _parse_slots(slots)
    return given


def _offer(text: str) -> Offer:
    """The offer in ``number/ID/SHARD/5,7-9``."""
    number, target, shard, slots = (text.split("/") + [""] * 4)[:4]
    if not (valid_id(target) and valid_id(shard or target)) or parse_number(number) >> 63:
        raise ValueError(f"invalid offer of slots: {text:.200}")
    return Offer(parse_number(number), _parse_slots(slots), target, shard)


def _noted(text: str) -> tuple[str, InSync]:
    """A shard and its set, from ``SHARD:term,LEADER,term,LEADER,number/NODE=copy_id``."""
    shard, _, given = text.partition(":")
    first, *words = given.split("/")
    term, leader, since, then, number = (first.split(",") + [""] * 5)[:5]
    copies = tuple(Copy(node, copy_id) for node, _, copy_id in (word.partition("=") for word in words))
    if not all(map(valid_id, (shard, leader, then or leader, *(copy.node for copy in copies)))):
        raise ValueError(f"invalid in-sync set: {text:.200}")
    return shard, InSync(parse_number(term), leader, copies, (parse_number(since), then, parse_number(number)))


def _voter_list(text: str, acceptors: int, numbers: Mapping[str, int]) -> VoterList:
    """The list in ``epoch,step/ID/ID``."""
    version, *ids = text.split("/")
    epoch, _, step = version.partition(",")
    voters = VoterList(parse_number(epoch), parse_number(step), tuple(ids), acceptors, _FOLLOWS + epoch in numbers)
    if not valid_voters(voters, numbers["currentEpoch"]):
        raise ValueError(f"invalid list of voters: {text:.200}")
    return voters


def _holder(text: str) -> tuple[str, Holder]:
    """A shard and its holder, from ``SHARD:epoch,ID``."""
    shard, _, given = text.partition(":")
    epoch, _, node = given.partition(",")
    if not valid_id(shard) or not valid_id(node):
        raise ValueError(f"invalid lease holder: {text:.200}")
    return shard, Holder(node, parse_number(epoch))


def _with_address(node: Node, fields: NodeFields, word: str) -> Node:
    ip, port, extras = fields.host, fields.port, fields.extras
    named: dict[str, str] = {}
    hostname = extras[0] if extras and "=" not in extras[0] else ""
    for extra in extras:
        name, _, value = extra.partition("=")
        named[name] = value
    bus_port = fields.bus_port if "@" in word else port + _BUS_OFFSET
    tls_port = parse_number(named.get("tls-port") or "0")
    port = parse_number(named.get("tcp-port") or str(port))
    shard, nodename = named.get("shard-id", ""), named.get("nodename", "")
    zone = named.get("availability-zone", "")
    placed = valid_address(ip, port, tls_port, bus_port) or (not ip and not port)
    if not placed or not valid_name(hostname) or not valid_name(nodename) or (shard and not valid_id(shard)):
        raise ValueError(f"not an address: {word}")
    return replace(
        node,
        ip=ip,
        port=port,
        bus_port=bus_port,
        tls_port=tls_port,
        hostname=hostname,
        human_nodename=nodename,
        shard_id=shard,
        endpoint_port=parse_number(named.get("endpoint-port") or "0"),
        zone=zone if valid_name(zone) else "",  # Valkey may allow other characters
    )


def _flags(names: tuple[str, ...]) -> int:
    flags = 0
    for name in names:
        if name not in _FLAGS:
            raise ValueError(f"not a flag: {name}")
        flags |= _FLAGS[name]
    if bool(flags & MASTER) == bool(flags & SLAVE):
        raise ValueError(f"neither master nor slave: {','.join(names)}")
    return flags & ~PFAIL
