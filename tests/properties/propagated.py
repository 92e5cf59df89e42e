"""Plays random requests, and compares the state that they leave."""

from random import Random
from typing import Any

from shardkv.config import Config
from shardkv.keyspace.content_digests import key_digest
from tests.compat.machine.pools import ALL_KEYS
from tests.compat.machine.profiles import Profile, drawn
from tests.compat.machine.sequences import Drawn
from tests.compat.versions import VECTOR_SETS
from tests.support.command_tables import SERVER_COMMANDS
from tests.support.engine_client import EngineClient
from tests.support.oracle import Redis

#: All commands that can be generated, from any Redis version.
EVERY = Profile("propagation", Redis, (*drawn(), *(SERVER_COMMANDS[name] for name in sorted(VECTOR_SETS))), ())
#: How far the clock may move between two requests, in milliseconds: most expiry times that are drawn lie within.
STEPS = (0, 0, 0, 1, 7, 40, 1200, 100_000)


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
    """A digest of each key's full state."""
    return {
        (database.index, key): key_digest(key, value, database.expiry(key), 0)
        for database in engine.keys.databases.opened
        for key, value in database.items()
    }
