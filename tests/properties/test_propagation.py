"""Applying an engine's replication stream to another engine reproduces its data."""

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardkv.keyspace.database import Database
from shardkv.persist.rdb.payload import dump, load, unsealed
from tests.compat.machine.sequences import draw
from tests.properties.propagated import EVERY, config, play, state
from tests.support.command_tables import SERVER_COMMANDS
from tests.support.engine_client import EngineClient

OTHER_ENCODINGS = {
    **{f"{kind}-max-listpack-entries": 1 for kind in ("hash", "set", "zset")},
    "set-max-intset-entries": 1,
    "list-max-listpack-size": 1,
    "stream-node-max-entries": 3,
}


class Follower:
    """An engine that applies another's stream, like a replica or a node loading its AOF. Its clock is behind, it keeps
    its values in other encodings, and it loads some of them anew, which changes the order of their elements."""

    def __init__(self, leader: EngineClient) -> None:
        self.leader = leader
        self.client = EngineClient(config=config())
        self.rng = Random(0)
        for name, value in OTHER_ENCODINGS.items():
            self.client("CONFIG", "SET", name, value)
        self.refused: list[tuple[list[bytes], bytes]] = []
        leader.engine.replication.propagation.sinks.append(self.take)

    def take(self, database: Database | None, words: list[bytes]) -> None:
        """Apply one propagated command."""
        self.client.engine.time.begin(self.leader.now - 777, applying_stream=True)
        if database is not None and database.index != self.client.db.index:
            self.client.raw("SELECT", database.index)
        reply = self.client.raw(*words)
        if reply.startswith(b"-"):
            self.refused.append((words, reply))
        db = self.client.db
        if self.rng.random() < 0.2 and (key := db.choose(self.rng)) is not None:
            options = self.client.engine.config
            db.put(key, load(*unsealed(dump(db.get(key), options, key, whole=True)), options))


@given(st.integers(0, 1 << 32))
def test_what_is_propagated_makes_another_engine_equal(number: int) -> None:
    leader = EngineClient(config=config())
    follower = Follower(leader)
    play(draw(EVERY, f"law:{number}", 120), leader, Random(number))
    # Expired keys stay on both sides until the primary deletes them.
    for engine in (leader.engine, follower.client.engine):
        engine.time.begin(leader.now, applying_stream=True)
    ours, theirs = state(leader.engine), state(follower.client.engine)
    different = {
        key: (ours.get(key), theirs.get(key)) for key in ours.keys() | theirs.keys() if ours.get(key) != theirs.get(key)
    }
    assert not follower.refused
    assert not different  # DEBUG DIGEST can differ, because only a skiplist keeps the sign of a score of -0


def test_every_command_that_writes_is_drawn_or_played() -> None:
    names = {command.name for command in EVERY.commands}
    writing = {
        command.name for command in SERVER_COMMANDS.values() if command.is_write and command.group != "scripting"
    }
    assert writing - names - {"migrate", "trimslots"} <= {"restore", "restore-asking"}  # those need other nodes


@pytest.mark.parametrize(
    "requests",
    [
        "XTRIM x MINID ~ 250 ACKED",
        "XADD x ACKED MINID ~ 250 * n 0",
        "XTRIM x MAXLEN ~ 20 ACKED",
        "XTRIM x MINID ~ 250 DELREF",
        "XREADGROUP GROUP g ann STREAMS x 0",
        "XREADGROUP GROUP g bob STREAMS x >",
        "XAUTOCLAIM x g bob 999999 0",
        "SADD s e d c b a f g h; SORT s BY nothing:* ALPHA LIMIT 1 5 STORE sorted",
    ],
)
def test_a_result_that_depends_on_the_layout_or_the_clock_is_the_same_on_a_replica(requests: str) -> None:
    """The stream has three nodes, and only its first entry is still pending."""
    leader = EngineClient(config=config())
    follower = Follower(leader)
    leader("XGROUP", "CREATE", "x", "g", "$", "MKSTREAM")
    for number in range(1, 301):
        leader("XADD", "x", f"{number}-0", "n", number)
    leader("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "x", ">")
    leader("XACK", "x", "g", *(f"{number}-0" for number in range(2, 301)))
    before = state(leader.engine)
    for request in requests.split("; "):
        leader(*request.split())
    assert before != state(leader.engine) == state(follower.client.engine)


def test_a_replica_builds_the_same_graph_of_vectors() -> None:
    leader = EngineClient(config=config())
    follower = Follower(leader)
    follower.client.engine.context.rng.random()
    for number in range(60):
        leader("VADD", "v", "VALUES", 2, number % 7 + 1, number, f"e{number}", "M", 4)
    for number in range(60):
        assert leader("VLINKS", "v", f"e{number}") == follower.client("VLINKS", "v", f"e{number}")
