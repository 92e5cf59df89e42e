"""Checks the count of an engine's memory against its keys."""

from shardkv.keyspace.size_estimate import weight
from tests.support.engine_client import EngineClient


def assert_counted(kv: EngineClient) -> None:
    """The running total is exactly what weighing every key gives."""
    databases = kv.engine.keys.databases
    databases.settle()
    assert databases.accounting.used == sum(
        weight(key, value, expires=database.expiry(key) is not None, samples=None)
        for database in databases.opened
        for key, value in database.items()
    )
