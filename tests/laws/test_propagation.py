"""Applying an engine's replication stream to another engine reproduces its data."""

from __future__ import annotations

from random import Random
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from shardkv.config import Config
from shardkv.keyspace.database import Database
from shardkv.values.hashes import HashValue
from shardkv.values.streams import StreamValue
from tests.compat.machine.pools import ALL_KEYS
from tests.compat.machine.profiles import Profile, drawn
from tests.compat.machine.sequences import Drawn, draw
from tests.compat.versions import VECTOR_SETS
from tests.support.command_tables import SERVER_COMMANDS
from tests.support.engine_client import EngineClient
from tests.support.oracle import Redis

#: All commands that can be generated, from any Redis version.
EVERY = Profile("law", Redis, (*drawn(), *(SERVER_COMMANDS[name] for name in sorted(VECTOR_SETS))), ())
#: How far the clock may move between two requests, in milliseconds: most expiry times that are drawn lie within.
STEPS = (0, 0, 0, 1, 7, 40, 1200, 100_000)


class Follower:
    """An engine that applies another's stream, like a replica or a node loading its AOF."""

    def __init__(self, leader: EngineClient) -> None:
        self.leader = leader
        self.client = EngineClient(config=config())
        self.refused: list[tuple[list[bytes], bytes]] = []
        leader.engine.replication.propagation.sinks.append(self.take)

    def take(self, database: Database | None, words: list[bytes]) -> None:
        """Apply one propagated command."""
        self.client.engine.time.begin(self.leader.now, applying_stream=True)
        if database is not None and database.index != self.client.db.index:
            self.client.raw("SELECT", database.index)
        reply = self.client.raw(*words)
        if reply.startswith(b"-"):
            self.refused.append((words, reply))


def config() -> Config:
    """Options for an engine whose data is inspected."""
    config = Config()
    config.assign(Config.options["enable-debug-command"], "yes")
    return config


def play(drawn: Drawn, leader: EngineClient, rng: Random) -> None:
    """Run a sequence while time passes."""
    clients = [leader, leader.other()]
    for name, value in drawn.setup.options.items():
        leader("CONFIG", "SET", name, value)
    for step in drawn.steps:
        leader.now += rng.choice(STEPS)
        if rng.random() < 0.1:
            leader.engine.keys.expiring.step(leader.now, 1.0)
        client = clients[step.client]
        client.send(*step.words)
        client.taken()
        if rng.random() < 0.05:
            _restore(leader.other(), rng)


def _restore(client: EngineClient, rng: Random) -> None:
    """Move a key's value to another key by its dump, which no grammar draws."""
    key = client.db.choose(rng)
    payload = None if key is None else client("DUMP", key)
    if isinstance(payload, str | bytes):
        ttl = rng.choice((0, 5, 50_000, client.now - 1, client.now + 1000))
        more = [word for word in ("REPLACE", "ABSTTL") if rng.random() < 0.5]
        client.raw("RESTORE", rng.choice(ALL_KEYS), ttl, payload, *more)


def state(engine: Any) -> dict[tuple[int, bytes], Any]:
    """A key's full state, in comparable form."""
    looking = EngineClient(engine)
    found: dict[tuple[int, bytes], Any] = {}
    for database in engine.keys.databases:
        if database is not None:
            looking.raw("SELECT", database.index)
            for key, value in database.items():
                digest = looking.raw("DEBUG", "DIGEST-VALUE", key)
                found[database.index, key] = digest, _more(value), database.expiry(key)
    return found


def _more(value: Any) -> Any:
    """State that the digest omits.

    As in Redis, a consumer's seen time and redelivery counts are not replicated, nor is a consumer that has received
    nothing.
    """
    if isinstance(value, HashValue):
        return value.expiries() or None
    if isinstance(value, StreamValue):
        groups = {
            name: (group.last_id, group.entries_read, {id: held.owner.name for id, held in group.pending.items()})
            for name, group in value.groups.items()
        }
        return value.length, value.last_id, value.max_deleted_id, value.entries_added, groups
    return None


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
    assert not different
    assert leader.other().raw("DEBUG", "DIGEST") == follower.client.raw("DEBUG", "DIGEST")


def test_every_command_that_writes_is_drawn_or_played() -> None:
    names = {command.name for command in EVERY.commands}
    writing = {
        command.name for command in SERVER_COMMANDS.values() if command.is_write and command.group != "scripting"
    }
    assert writing - names - {"migrate", "trimslots"} <= {"restore", "restore-asking"}  # those need other nodes
