"""Without a secret, the bus admits new nodes by their password, and members by their id."""

from dataclasses import replace
from random import Random

import pytest

from shardkv.cluster.bus.handshake import Handshake, Role
from shardkv.cluster.bus.messages import Meet, Ping
from shardkv.cluster.effects import Connect, Disconnect, Send
from shardkv.cluster.events import Credential, LinkLost, LinkUp, Ordered, Received, Tick
from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.orders import MeetNode
from shardkv.cluster.settings import Settings
from shardkv.cluster.topology.nodes import Node
from shardkv.cluster.topology.view import ClusterView
from tests.unit.bus_peers import meet
from tests.unit.searching_node import ME, OTHER, START, STRANGER, pong

PROVEN, MISSING = Credential.PROVEN, Credential.MISSING


@pytest.mark.parametrize(
    ("dialers", "acceptors", "seen_by_dialer", "seen_by_acceptor"),
    [
        ([b"one"], [b"one"], PROVEN, PROVEN),
        ([b"new", b"old"], [b"other", b"old"], PROVEN, PROVEN),
        ([b"one"], [b"two"], MISSING, MISSING),
        ([], [b"one"], Credential.NOT_NEEDED, MISSING),
        ([b"one"], [], MISSING, Credential.NOT_NEEDED),
    ],
)
def test_both_sides_learn_whether_they_share_a_password(dialers, acceptors, seen_by_dialer, seen_by_acceptor):
    dialer = Handshake(Role.DIALER, b"d" * 32, passwords=dialers)
    acceptor = Handshake(Role.ACCEPTOR, b"a" * 32, passwords=acceptors)
    meet(dialer, acceptor)
    assert (dialer.credential, acceptor.credential) == (seen_by_dialer, seen_by_acceptor)
    assert dialer.agreed.sealed == acceptor.agreed.sealed == (seen_by_dialer is PROVEN)
    if dialer.agreed.sealed:
        assert acceptor.unsealer.unseal(dialer.sealer.seal(b"ping")) == b"ping"


@pytest.fixture
def machine():
    """It knows one member, to which link 1 is being dialled."""
    view = ClusterView.alone(Node(ME, ip="10.0.0.1", port=7000, bus_port=17000))
    view = view.with_nodes([Node(OTHER, ip="10.0.0.2", port=7000, bus_port=17000)])
    started = ClusterMachine(view, Settings(node_timeout=15.0), Random(1), START)
    started.handle(Tick(), START)
    return started


def is_answered(machine, message, credential, after=0.0):
    effects = machine.handle(Received(-1, message, "10.0.0.2", "10.0.0.1", credential), START + after)
    answered = any(isinstance(effect, Send) and effect.link == -1 for effect in effects)
    assert answered != (Disconnect(-1) in effects)
    return answered


@pytest.mark.parametrize("kind", [Meet, Ping])
@pytest.mark.parametrize("credential", list(Credential))
def test_an_unknown_node_is_heard_only_with_a_proof(machine, kind, credential):
    admitted = credential is not MISSING
    assert is_answered(machine, kind(replace(pong(STRANGER).header, bus_port=17009)), credential) == admitted
    assert len(machine.view.nodes) == 2 + (admitted and kind is Meet)


@pytest.mark.parametrize(("credential", "greeted"), [(PROVEN, True), (MISSING, False)])
def test_cluster_meet_admits_no_node_with_a_wrong_password(machine, credential, greeted):
    machine.handle(Ordered(MeetNode("10.0.0.9", 7000, 17000), 1), START)
    [dial] = [effect for effect in machine.handle(Tick(), START) if isinstance(effect, Connect)]
    effects = machine.handle(LinkUp(dial.link, credential), START)
    assert any(isinstance(effect, Send) for effect in effects) == greeted
    assert len(machine.view.nodes) == 2 + greeted


def test_a_member_needs_no_proof(machine):
    machine.handle(LinkUp(1, PROVEN), START)
    machine.handle(LinkLost(1), START)  # it restarts with another password
    assert is_answered(machine, Ping(pong(OTHER).header), MISSING)


@pytest.mark.parametrize(("renewed", "answered"), [(PROVEN, False), (MISSING, True)])
def test_a_members_id_needs_a_proof_while_the_member_gives_one(machine, renewed, answered):
    ping = Ping(pong(OTHER).header)
    machine.handle(LinkUp(1, PROVEN), START)
    assert not is_answered(machine, ping, MISSING)
    [dial] = [effect for effect in machine.handle(Tick(), START + 0.5) if isinstance(effect, Connect)]
    machine.handle(LinkUp(dial.link, renewed), START + 0.5)
    assert is_answered(machine, ping, MISSING, after=5) == answered
