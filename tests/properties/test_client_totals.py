"""The running totals of INFO clients equal what a walk over all clients finds."""

from hypothesis import given
from hypothesis import strategies as st

from tests.support.engine_client import EngineClient, FastPathClient

REQUESTS = """
SUBSCRIBE a | UNSUBSCRIBE a | PSUBSCRIBE p* | PUNSUBSCRIBE | SSUBSCRIBE s | RESET | WATCH a b | WATCH a | UNWATCH |
MULTI | EXEC | CLIENT TRACKING ON | CLIENT TRACKING OFF | BLPOP a b 0 | BRPOP a 0.002 | LPUSH a 1 | DEL x | SWAPDB 0 1 |
XGROUP CREATE x g $ MKSTREAM | XREADGROUP GROUP g c BLOCK 0 STREAMS x > | XREAD BLOCK 3 STREAMS x $ | XADD x * f v |
SELECT 1 | CLIENT PAUSE 2 WRITE | PSYNC ? -1 | leave"""


def walked(sessions):
    blocked = [session.blocked for session in sessions if session.blocked is not None]
    places = {(each.db.index, key, each.command.name) for each in blocked for key in each.keys}
    return {
        "connected_clients": sum(not session.is_replica for session in sessions),
        "blocked_clients": sum(session.shown_blocked for session in sessions),
        "tracking_clients": sum(session.tracking is not None for session in sessions),
        "pubsub_clients": sum(bool(session.subscribed) for session in sessions),
        "watching_clients": sum(bool(session.watching) for session in sessions),
        "clients_in_timeout_table": sum(each.deadline is not None for each in blocked),
        "total_blocking_keys": len({place[:2] for place in places}),
        "total_blocking_keys_on_nokey": sum(place[2] == "xreadgroup" for place in places),
    }


STEP = st.tuples(st.integers(0, 3), st.sampled_from(REQUESTS.split("|")).map(str.strip))


@given(st.sampled_from([EngineClient, FastPathClient]), st.lists(STEP, min_size=10))
def test_the_totals_follow_every_request(kind, steps):
    kv = kind()
    clients = [kv, *(kind(engine=kv.engine) for _ in range(3))]
    for number, request in steps:
        if request == "leave":
            kv.engine.clients.disconnect(clients[number].session)
            clients[number].session = kv.engine.clients.open()
        else:
            clients[number].pipeline(request.split())
        kv.wait(1)
        shown = dict(line.split(":") for line in kv.engine.info(["clients"]).splitlines()[1:])
        expected = walked(kv.engine.clients.sessions.values())
        assert {name: int(shown[name]) for name in expected} == expected


@given(st.lists(STEP, min_size=10), st.booleans())
def test_the_list_of_clients_is_the_same_on_the_fast_path(steps, resp3):
    listed = []
    for kind in (EngineClient, FastPathClient):
        kv = kind(resp3=resp3)
        clients = [kv.other() for _ in range(4)]
        kv.pipeline(["CLIENT", "SETNAME", "asker"])
        clients[0].pipeline(["CLIENT", "NO-EVICT", "ON"], ["WATCH", *range(20)])
        for number, request in steps:
            clients[number].pipeline(request.split())
            kv.wait(400)
        listed.append((kv.pipeline(["CLIENT", "LIST"]), kv.pipeline(["CLIENT", "INFO"])))
    assert listed[0] == listed[1]
