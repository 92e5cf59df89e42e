"""A blocking request behaves as on a new connection, however the client's previous one has ended."""

from collections.abc import Callable
from typing import Final

from hypothesis import example, given
from hypothesis import strategies as st

from shardkv.commands.keys.migrate import Outcome
from shardkv.replication.primary import Phase
from tests.support.engine_client import EngineClient, FastPathClient

REQUESTS: Final = (
    "BLPOP list 1",
    "BLMOVE list other LEFT LEFT 1",
    "BLMPOP 1 1 list LEFT",
    "BZPOPMIN zset 1",
    "XREAD BLOCK 1000 STREAMS stream $",
    "XREADGROUP GROUP group me BLOCK 1000 STREAMS stream >",
    "WAIT 1 1000",
    "WAIT 2 1000",
    "WAITAOF 0 1 1000",
    "MIGRATE 127.0.0.1 1 leaving 0 1000 COPY",
)


def _write(other: EngineClient, client: EngineClient) -> None:
    other.pipeline(["RPUSH", "list", 1], ["ZADD", "zset", 1, "a"], ["XADD", "stream", "*", "f", "v"])


def _acknowledge(other: EngineClient, client: EngineClient) -> None:
    """A replica comes, acknowledges everything, and goes."""
    replication, link = other.engine.replication, other.other().session
    replica = replication.primary.replicas[link.id] = replication.downstream.introduce(link)
    replica.phase = Phase.ONLINE
    replication.acks.acknowledged(link, 1 << 40, 1 << 40)
    del replication.primary.replicas[link.id]


def _answer_migrate(other: EngineClient, client: EngineClient) -> None:
    if done := vars(other.world).pop("done", None):
        done(Outcome(errors=(None,)))


def _forbid(other: EngineClient, client: EngineClient) -> None:
    other("ACL", "SETUSER", "default", "-@blocking")
    _write(other, client)
    other("ACL", "SETUSER", "default", "+@all")


EVENTS: Final[dict[str, Callable[[EngineClient, EngineClient], object]]] = {
    "write": _write,
    "acknowledge": _acknowledge,
    "answer MIGRATE": _answer_migrate,
    "forbid": _forbid,
    "delete": lambda other, client: other("DEL", "stream"),
    "unblock": lambda other, client: other("CLIENT", "UNBLOCK", client.session.id),
    "unblock with an error": lambda other, client: other("CLIENT", "UNBLOCK", client.session.id, "ERROR"),
    "wait a little": lambda other, client: other.wait(600),
    "time out": lambda other, client: other.wait(1001),
    "tick": lambda other, client: other.engine.replication.tick(),
}


def _replies(compiled: bool, first: str, end: str, second: str, events: list[str], *, anew: bool) -> list[bytes]:
    """What the client of the second request receives after each event."""
    connect = FastPathClient if compiled else EngineClient
    other = connect()
    other("SET", "leaving", 1)
    other("XGROUP", "CREATE", "stream", "group", "$", "MKSTREAM")
    client = connect(engine=other.engine)
    assert not client.raw(*first.split())
    for event in (end, "time out", "answer MIGRATE"):
        if client.session.blocked is not None:
            EVENTS[event](other, client)
            other.settle()
    assert client.taken()
    other("DEL", "list", "zset")
    if anew:
        client = connect(engine=other.engine)
    replies = [client.raw(*second.split())]
    for event in (*events, "time out"):
        EVENTS[event](other, client)
        other.settle()
        replies.append(client.taken())
    return replies


requests, event_names = st.sampled_from(REQUESTS), st.sampled_from(list(EVENTS))


@given(st.booleans(), requests, requests, st.lists(event_names, max_size=3))
@example(True, "WAIT 1 1000", "BLPOP list 1", ["acknowledge"])
@example(False, "WAITAOF 0 1 1000", "XREAD BLOCK 1000 STREAMS stream $", ["tick"])
def test_a_wait_leaves_nothing_behind(compiled: bool, first: str, second: str, events: list[str]) -> None:
    for end in EVENTS:
        story = (compiled, first, end, second, events)
        assert _replies(*story, anew=False) == _replies(*story, anew=True), end
