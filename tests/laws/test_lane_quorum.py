"""The compiled rule for releasing replies, and its reading of acknowledgements, equal those that the simulator runs."""

from __future__ import annotations

from math import inf

from hypothesis import given
from hypothesis import strategies as st

from shardkv.cluster.quorum.in_sync import AwaitCopies, Copy
from shardkv.engine.lane.quorum import LaneQuorum
from shardkv.resp.parser import RequestParser
from shardkv.resp.request_bytes import pack_request
from shardkv.state.replication.held_replies import HeldReplies
from tests.support.engine_client import EngineClient

COPIES = [Copy(name, "1") for name in "abc"]
small = st.integers(0, 6)
orders = st.builds(
    AwaitCopies,
    st.none() | st.lists(st.sampled_from(COPIES), unique=True).map(tuple),
    st.just(0),
    st.just(inf) | st.integers(0, 30).map(float),
    st.sampled_from(["", "", "", "no majority"]),
)
numbers = st.integers(0, 40).map(b"%d".__mod__) | st.sampled_from([b"", b"-1", b"007", b"1x", b"9" * 18, b"9" * 19])
acks = st.builds(lambda offset, rest: pack_request((b"REPLCONF", b"ACK", offset, *rest)), numbers, st.one_of(
    st.just(()), st.tuples(st.sampled_from([b"FACK", b"FACK", b"FACK", b"COPY"]), numbers)
))  # fmt: skip
inputs = st.builds(lambda parts, cut: b"".join(parts)[: cut or None], st.lists(acks, max_size=3), st.integers(-3, 0))
steps = st.one_of(
    st.tuples(st.just("order"), orders),
    st.tuples(st.sampled_from(["write", "wait", "reply", "reply"]), small),
    st.tuples(st.just("ack"), st.tuples(st.integers(0, 2), inputs)),
)


class Primary:
    """An engine with three replicas."""

    def __init__(self, compiled):
        self.client = EngineClient()
        self.engine = engine = self.client.engine
        self.acks, self.now, self.sent = engine.replication.quorum_acks, 0.0, []
        self.held = HeldReplies(self.acks)
        self.lane = LaneQuorum(engine, self.held) if compiled else None
        engine.time.stopwatch = lambda: self.now
        self.links = [engine.clients.open(address="10.0.0.1:1") for _ in COPIES]
        for session, copy in zip(self.links, COPIES, strict=True):
            replica = engine.replication.downstream.introduce(session)
            replica.copy = tuple(copy)
            engine.replication.primary.attach_online(replica, 0, 0)

    def take(self, link, data, is_plain):
        session = self.links[link]
        if self.lane is not None and self.lane.take_acks(session, data, self.engine.time.now, self.now):
            assert is_plain
        elif is_plain:
            self.engine.replication.acks.take(session, RequestParser().feed(data), 0)

    def step(self, what, value):
        gate = self.lane or self.held
        if what == "order":
            self.sent.append(self.held.abandoned_by(value, self.now, list))
            self.acks.obey(value)
        elif what == "write":
            self.acks.written += value
        elif what == "wait":
            self.now += value
        elif what == "ack":
            self.take(*value, is_plain=are_acknowledgements(value[1]))
        elif gate.may_send(self.now):
            self.sent.append(value)
        else:
            gate.keep([(value, b"")], self.now)
        self.sent += (
            self.held.due() if self.lane is None else [each for due in iter(self.lane.next_due, None) for each in due]
        )

    def state(self):
        replicas = [
            (each.replica.acked, each.replica.aof_acked, each.replica.heard, each.commands) for each in self.links
        ]
        return self.sent, self.held.queue, self.acks.released, self.acks.safe, self.acks._copies, replicas


def are_acknowledgements(data):
    parser = RequestParser()
    requests = parser.feed(data)
    return parser.settled and all(b"COPY" not in words and all(map(bytes.isdigit, words[2::2])) for words in requests)


@given(st.lists(steps, max_size=40))
def test_both_release_the_same_replies_at_the_same_moments(history):
    plain, compiled = Primary(compiled=False), Primary(compiled=True)
    for step in history:
        plain.step(*step)
        compiled.step(*step)
        assert compiled.state() == plain.state()


def test_the_usual_acknowledgement_is_read_in_compiled_code():
    primary = Primary(compiled=True)
    primary.step("order", AwaitCopies((COPIES[0],), 1, inf))
    data = pack_request((b"REPLCONF", b"ACK", b"7")) + pack_request((b"REPLCONF", b"ACK", b"9", b"FACK", b"7"))
    assert primary.lane.take_acks(primary.links[0], data, 0, 0.0)
    assert (primary.acks.safe, primary.links[0].replica.aof_acked) == (9, 7)
