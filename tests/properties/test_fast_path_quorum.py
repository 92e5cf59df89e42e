"""The compiled rule for releasing replies, and its reading of acknowledgements, equal those that the simulator runs."""

from math import inf

from hypothesis import given
from hypothesis import strategies as st

from shardkv.cluster.quorum.in_sync import AwaitCopies, Copy
from shardkv.engine.fast_path.quorum import FastPathQuorum
from shardkv.resp.parser import RequestParser
from shardkv.resp.request_bytes import pack_request
from shardkv.state.replication.held_replies import HeldReplies, Recipient
from shardkv.state.replication.key_scopes import keys_in, revealed_by
from tests.support.engine_client import EngineClient

COPIES = [Copy(name, "1") for name in "abc"]
small = st.integers(0, 6)
orders = st.builds(
    AwaitCopies,
    st.none() | st.lists(st.sampled_from(COPIES), unique=True).map(tuple),
    st.just(0),
    st.just(inf) | st.integers(0, 30).map(float),
    st.sampled_from(["", "", "", "no majority"]),
    st.sampled_from([False, False, False, True]),
)
numbers = st.integers(0, 12).map(b"%d".__mod__) | st.sampled_from([b"", b"-1", b"007", b"1x", b"9" * 18, b"9" * 19])
acks = st.builds(lambda offset, rest: pack_request((b"REPLCONF", b"ACK", offset, *rest)), numbers, st.one_of(
    st.just(()), st.tuples(st.sampled_from([b"FACK", b"FACK", b"FACK", b"COPY"]), numbers)
))  # fmt: skip
inputs = st.builds(lambda parts, cut: b"".join(parts)[: cut or None], st.lists(acks, max_size=3), st.integers(-3, 0))


def encoded(*lines):
    """Up to three of these requests, encoded."""
    chosen = st.lists(st.sampled_from(lines), min_size=1, max_size=3)
    return chosen.map(lambda some: b"".join(pack_request(tuple(line.encode().split())) for line in some))


writes = encoded(
    *("SET a 1", "set b a", "MSET c a d b", "DEL b c", "ZUNIONSTORE d 1 c", "XGROUP CREATE a g 0", "JSON.SET b $ 1"),
    *("SELECT 1", "MULTI", "PUBLISH a b", "REPLCONF GETACK *", "REPLCONF ACK 0", "FLUSHALL", "TS.ADD a 1 1", "UNKNOWN"),
)
requests = encoded(
    *("GET a", "get b", "HGET c a", "MGET c d", "OBJECT ENCODING d", "SINTERCARD 2 a b", "GET", "PING", "CLIENT ID"),
    *("SET a 1", "DBSIZE", "OBJECT", "OBJECT UNKNOWN a", "TS.GET a"),
)
steps = st.one_of(
    st.tuples(st.just("order"), orders),
    st.tuples(st.just("wait"), small | st.sampled_from([0.005, 0.019, 0.03])),
    st.tuples(st.sampled_from(["write", "write under always"]), writes),
    st.tuples(st.sampled_from(["begin a sync", "end it"]), st.none()),
    st.tuples(st.just("reply"), st.tuples(st.integers(0, 2), requests)),
    st.tuples(st.just("ack"), st.tuples(st.integers(0, 2), inputs)),
)


class Primary:
    """An engine with three replicas."""

    def __init__(self, compiled):
        self.client = EngineClient()
        self.engine = engine = self.client.engine
        self.acks, self.now, self.sent = engine.replication.quorum_acks, 0.0, []
        self.synced, self.point = engine.replication.propagation.synced, None
        self.synced.confirm_base(self.synced.end_period())
        self.held = HeldReplies(self.acks, self.synced)
        self.fast_path = FastPathQuorum(engine, self.held) if compiled else None
        engine.time.stopwatch = lambda: self.now
        self.clients, self.replies = [Recipient() for _ in range(3)], 0
        self.links = [engine.clients.open(address="10.0.0.1:1") for _ in COPIES]
        for session, copy in zip(self.links, COPIES, strict=True):
            replica = engine.replication.downstream.introduce(session)
            replica.copy = tuple(copy)
            engine.replication.primary.attach_online(replica, 0, 0)

    def take(self, link, data, is_plain):
        session = self.links[link]
        if self.fast_path is not None and self.fast_path.take_acks(session, data, self.engine.time.now, self.now):
            assert is_plain
        elif is_plain:
            self.engine.replication.acks.take(session, RequestParser().feed(data), 0)

    def reply(self, number, data):
        gate, client = self.fast_path or self.held, self.clients[number]
        if self.fast_path is None:
            keys = keys_in(RequestParser().feed(data), self.engine.commands.look_up, revealed_by)
        else:
            keys = self.fast_path.keys_revealed_by(data)
        self.replies += 1
        awaited = gate.awaited(client, keys, self.now)
        if awaited is None:
            self.sent.append((number, self.replies))
        else:
            gate.keep(client, b"%d" % self.replies, awaited[0], self.now, awaited[1])

    def due(self):
        if self.fast_path is None:
            yield from self.held.due()
            return
        for _, _, replies, _ in iter(self.fast_path.next_due, None):
            for client, data in replies:
                client.held -= len(data)
                yield client, data

    def step(self, what, value):
        if what == "order":
            self.held.abandoned_by(value, self.now, list)
            self.acks.apply_order(value)
        elif what == "write":
            self.acks.wrote(self.acks.written + 1, value)
        elif what == "write under always":
            self.acks.wrote(self.acks.written + 1, value)
            self.synced.wrote(value)
        elif what == "begin a sync":
            self.point = self.point or self.synced.end_period()
        elif what == "end it":
            self.synced.confirm(self.point or self.synced.on_disk)
            self.point = None
        elif what == "wait":
            self.now += value
            self.acks.look(self.now)
        elif what == "ack":
            self.take(*value, is_plain=are_acknowledgements(value[1]))
        else:
            self.reply(*value)
        self.sent += [(self.clients.index(client), int(data)) for client, data in self.due()]

    def state(self):
        replicas = [
            (each.replica.acked, each.replica.aof_acked, each.replica.heard, each.commands) for each in self.links
        ]
        queue = [(*entry[:2], [data for _, data in entry[2]], entry[3]) for entry in self.held.queue]
        clients = [(client.held, client.awaits) for client in self.clients]
        return self.sent, queue, clients, self.acks.released, self.acks.safe, self.acks._copies, replicas


def are_acknowledgements(data):
    parser = RequestParser()
    requests = parser.feed(data)
    return parser.between_requests and all(
        b"COPY" not in words and all(map(bytes.isdigit, words[2::2])) for words in requests
    )


@given(st.lists(steps, max_size=40), st.booleans())
def test_both_release_the_same_replies_at_the_same_moments_and_each_client_gets_its_own_in_order(history, has_quorum):
    plain, compiled = Primary(compiled=False), Primary(compiled=True)
    for step in [("order", AwaitCopies(tuple(COPIES[:2] * has_quorum), 0, inf)), *history]:
        plain.step(*step)
        compiled.step(*step)
        assert compiled.state() == plain.state()
    for client in range(3):
        replies = [reply for number, reply in plain.sent if number == client]
        assert replies == sorted(replies)


#: These are the numbers around which an int changes its sign, its count of digits, or whether Python shares it.
edges = st.builds(int.__add__, st.sampled_from([0, 256, 1024, 2**30, 2**60, -(2**30), -(2**60)]), st.integers(-2, 2))


@given(edges, st.lists(st.tuples(edges, st.booleans())))
def test_a_number_is_overwritten_only_if_nothing_else_refers_to_it(held, replies):
    primary, client, seen = Primary(compiled=True), Recipient(), []
    client.held = held
    for count, (offset, is_seen) in enumerate(replies, 1):
        primary.fast_path.keep(client, b"x", offset, 0.0)
        assert (client.held, client.awaits) == (held + count, offset)
        if is_seen:
            seen.append((client.held, client.awaits, held + count, offset))
    assert all(each[:2] == each[2:] for each in seen)


def test_a_time_that_python_has_read_stays_as_it_was():
    primary, seen = Primary(compiled=True), []
    primary.step("order", AwaitCopies((COPIES[0],), 1, inf))
    for offset in range(1, 7):
        primary.step("wait", 1.0)
        primary.step("ack", (0, pack_request((b"REPLCONF", b"ACK", b"%d" % offset))))
        if offset % 3 == 0:
            seen.append(primary.acks._copies[COPIES[0]].moved)
    assert seen == [3.0, 6.0]


def test_the_usual_acknowledgement_is_read_in_compiled_code():
    primary = Primary(compiled=True)
    primary.step("order", AwaitCopies((COPIES[0],), 1, inf))
    data = pack_request((b"REPLCONF", b"ACK", b"7")) + pack_request((b"REPLCONF", b"ACK", b"9", b"FACK", b"7"))
    assert primary.fast_path.take_acks(primary.links[0], data, 0, 0.0)
    assert (primary.acks.safe, primary.links[0].replica.aof_acked) == (9, 7)


def test_an_acknowledgement_beyond_64_bits_releases_no_reply():
    primary = Primary(compiled=True)
    primary.step("order", AwaitCopies((COPIES[0],), 0, inf))
    primary.step("write", pack_request((b"SET", b"a", b"1")))
    primary.step("reply", (0, pack_request((b"GET", b"a"))))
    primary.engine.run(primary.links[0], [[b"REPLCONF", b"ACK", b"9" * 19]])
    assert list(primary.due()) == []
    assert primary.links[0].replica.acked == 0
