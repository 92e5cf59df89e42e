"""The fast path and the gates agree while ACL rules, client-side caching, keyspace events and other clients change."""

from hypothesis import given
from hypothesis import strategies as st

from shardkv.engine.fast_path.events import EVENTS
from tests.properties.fast_path_steps import REQUEST as ANY_REQUEST
from tests.properties.handler_calls import calls_the_python_function, command_of
from tests.support.engine_client import EngineClient, FastPathClient

from . import fast_path_comparison as common
from .handler_requests import REQUESTS, fill


def lines(text):
    return st.sampled_from([line.encode().split() for line in text.replace("\n", "|").split("|") if line.strip()])


_RULES = """
    ~a*, ~l, ~{a}*, %R~*, %W~*, %R~h, %W~s*, ~[a-l], ~*, ~?*, ~, allkeys, resetkeys, resetkeys, &a, &*, resetchannels,
    +@all, -@all, +@read, +@write, -@write, -@dangerous, -get, +set, -multi, -exec, -eval, +client, -client|id, +object,
    -object|encoding, +select|0, -publish, (+@all ~z*), (+@read %R~l*), (+@all ~x &b), clearselectors, resetkeys ~a* ~l
"""
RULES = st.lists(st.sampled_from(_RULES.split(",")), min_size=1, max_size=4).map(
    lambda rules: [b"ACL", b"SETUSER", b"app", *" ".join(rules).encode().split()]
)
EVENT_CLASSES = st.sampled_from([b"", b"KEA", b"KEA", b"KEA", b"Eg$", b"Klz", b"KEAm", b"KEAn", b"Eoc", b"KEAS"])
#: What an administrator sends.
CHANGE = st.one_of(RULES, EVENT_CLASSES.map(lambda letters: [b"CONFIG", b"SET", b"notify-keyspace-events", letters]))
#: What a second client sends: it watches, caches and blocks.
BYSTANDER = lines("""
    WATCH a l h s z x {a}1 | BLPOP l {l}2 0 | BZPOPMIN z 0 | XREAD BLOCK 0 STREAMS x $ | BLMOVE l {l}2 LEFT LEFT 0
    CLIENT TRACKING ON | CLIENT TRACKING ON BCAST | CLIENT TRACKING ON BCAST PREFIX {a | CLIENT TRACKING OFF
    MGET a l h s z x {a}1 { | PSUBSCRIBE __keyspace*l | SUBSCRIBE __keyevent@0__:del a
""")
SESSION = lines("""
    CLIENT TRACKING ON | CLIENT TRACKING ON NOLOOP | CLIENT TRACKING ON OPTIN | CLIENT TRACKING ON OPTOUT | CLIENT ID
    CLIENT TRACKING ON BCAST | CLIENT TRACKING OFF | CLIENT CACHING YES | CLIENT CACHING NO | SELECT 0 | PING
    MULTI | MULTI | EXEC | EXEC | EXEC | DISCARD | WATCH a | WATCH l | WATCH a h | UNWATCH | PUBLISH a hi | PUBLISH b hi
    SUBSCRIBE a | SUBSCRIBE __keyevent@0__:set | UNSUBSCRIBE a | UNSUBSCRIBE __keyevent@0__:set | UNSUBSCRIBE
    BRPOP {l}2 l 0.001 | BLPOP l 0.001 | BLPOP a l 0.001 | BZPOPMIN z 0.001 | BRPOPLPUSH l {l}2 0.001 | BRPOP l 1.2.3
    BLMOVE l l LEFT RIGHT 0.001 | BLMOVE l a LEFT UP 1 | CONFIG SET tracking-table-max-keys 2 | PUNSUBSCRIBE
""")
#: As one choice: ``one_of`` would otherwise weigh each of its two hundred forms like all of SESSION.
REQUEST = st.tuples(st.one_of(common.REQUEST, ANY_REQUEST)).map(lambda one: one[0])
SCRIPT = st.tuples(st.sampled_from([[b"0"], [b"1", b"a"], [b"2", b"l", b"z"], [b"9"]]), REQUEST).map(
    lambda parts: [b"EVAL", b"return redis.pcall(unpack(ARGV))", *parts[0], *parts[1]]
)
TRANSACTION = st.lists(st.one_of(REQUEST, SCRIPT), max_size=4).map(lambda queued: [[b"MULTI"], *queued, [b"EXEC"]])
STEP = st.one_of(
    st.tuples(st.just("client"), st.lists(st.one_of(REQUEST, SESSION, SCRIPT), min_size=3, max_size=15)),
    st.tuples(st.just("client"), TRANSACTION),
    st.tuples(st.just("admin"), st.lists(CHANGE, min_size=1, max_size=2)),
    st.tuples(st.just("bystander"), st.lists(BYSTANDER, min_size=1, max_size=3)),
)


class Scene:
    def __init__(self, client):
        common.gate_transactions(client)
        self.client, self.admin, self.listener = client, client.other(), client.other()
        self.bystander = client.other(resp3=True)
        self.workers = [type(client)(engine=client.engine) for _ in range(2)]
        self.sent = client.propagated()
        self.admin("ACL", "SETUSER", "app", "on", "nopass", "~*", "&*", "+@all", "-@dangerous")
        self.listener.raw("PSUBSCRIBE", "__key*")
        client("AUTH", "app", "")

    def play(self, who, requests):
        replies = getattr(self, who).pipeline(*requests)
        self.admin.wait(2)
        engine, session = self.client.engine, self.client.session
        flags = session.plain, session.on_fast_path, session.restricted
        session.refresh()
        assert flags == (session.plain, session.on_fast_path, session.restricted)
        table = engine.observers.messages.tracking
        table.check()
        return (
            replies,
            [client.taken() for client in (self.client, self.bystander, self.listener, *self.workers)],
            common.state(self.client),
            common.broken(self.client),
            dict(engine.clients.access.denied),
            (
                table.keys,
                table.items,
                engine.observers.observed.counts,
                session.watched_bytes,
                session.subscribed_bytes,
            ),
            list(self.sent),
        )


@given(steps=st.lists(STEP, min_size=6, max_size=20), resp3=st.booleans(), events=EVENT_CLASSES)
def test_the_fast_path_refuses_and_reports_what_the_gates_do(steps, resp3, events):
    fast_path, plain = Scene(FastPathClient(resp3=resp3)), Scene(EngineClient(resp3=resp3))
    for step in [("admin", [[b"CONFIG", b"SET", b"notify-keyspace-events", events]]), *steps]:
        assert fast_path.play(*step) == plain.play(*step), step
    assert common.counted(fast_path.client) == common.counted(plain.client)


WAIT = lines("""
    BLPOP l 0 | BRPOP {l}2 l 0.004 | BRPOP l l 0 | BZPOPMIN z 0 | BLMOVE l l LEFT RIGHT 0 | BLMOVE l {l}2 left left 0.01
    BRPOPLPUSH {l}2 l 0 | BRPOPLPUSH l a 0 | BLMOVE l l UP LEFT 0 | BLPOP z l 0 | BZPOPMAX z 0 | WATCH l {l}2 | HELLO 3
""")
WAKE = lines("""
    RPUSH l a | LPUSH l a b c | RPUSH {l}2 x | ZADD z 1 a | ZADD z 2 b 3 c | DEL l z a | SET a 1 | SET l 1
    MULTI | EXEC | EVAL return(redis.call('rpush','l','e')) 0 | PEXPIRE l 1
    ACL SETUSER default -@blocking | ACL SETUSER default +@all
""")


@given(steps=st.lists(st.tuples(st.integers(0, 1), WAIT, st.lists(WAKE, max_size=3)), min_size=10, max_size=30))
def test_the_fast_path_blocks_and_serves_clients_as_the_plain_commands_do(steps):
    fast_path, plain = Scene(FastPathClient()), Scene(EngineClient())
    for scene in (fast_path, plain):
        scene.admin("ACL", "SETUSER", "app", "+@all")
    for number, wait, wakes in steps:
        for scene in (fast_path, plain):
            if not scene.workers[number].session.held:
                scene.workers[number].send(*wait)
        assert fast_path.play("client", wakes) == plain.play("client", wakes), (wait, wakes)
    assert common.counted(fast_path.client) == common.counted(plain.client)


def test_every_path_reports_what_its_plain_command_does():
    scenes = Scene(FastPathClient(resp3=True)), Scene(EngineClient(resp3=True))
    for words in REQUESTS:
        if command_of(scenes[0].client, words).is_write:
            seen = []
            for scene in scenes:
                scene.admin("CONFIG", "SET", "notify-keyspace-events", "")
                scene.admin("FLUSHALL")
                scene.admin("FUNCTION", "FLUSH")
                fill(scene.admin, large=False)
                scene.admin("CONFIG", "SET", "notify-keyspace-events", "KEA")
                scene.bystander.raw("CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP")
                seen.append((scene.client.raw(*words), scene.listener.taken(), scene.bystander.taken()))
            assert seen[0] == seen[1], words


def test_paths_answer_a_restricted_user_who_caches_while_events_are_published():
    scene = Scene(FastPathClient(resp3=True))
    scene.admin("ACL", "SETUSER", "app", "resetkeys", "~text*", "~li?t", "%R~hash")
    fill(scene.admin, large=False)
    scene.admin("CONFIG", "SET", "notify-keyspace-events", "KEA")
    scene.client("CLIENT", "TRACKING", "ON")
    for request in ("GET text", "GET text2", "SET text a EX 9", "RPUSH list a", "BRPOP list 1", "HGET hash f"):
        assert not calls_the_python_function(scene.client, request.split()), request


def test_events_are_listed_for_paths_only():
    assert not EVENTS.keys() - FastPathClient().fast_path.handlers()
