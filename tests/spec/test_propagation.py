"""A request with several effects is propagated completely, in order and atomically."""

from shardkv.keyspace.database import Database
from tests.support.engine_client import EngineClient


def _stream(kv: EngineClient) -> list[str]:
    """From now on what is propagated, ``-`` for words that belong to no database."""
    told: list[str] = []

    def sink(database: Database | None, words: list[bytes]) -> None:
        told.append(f"{'-' if database is None else database.index} {b' '.join(words).decode()}")

    kv.engine.replication.propagation.sinks.append(sink)
    return told


def test_the_deletion_of_an_expired_key_is_propagated_with_the_write_that_found_it(kv: EngineClient) -> None:
    told = _stream(kv)
    kv("SET", "k", "v", "PX", 5)
    del told[:]
    kv.wait(10)
    kv("SET", "k", "new")
    assert told == ["- MULTI", "0 DEL k", "0 SET k new", "- EXEC"]


def test_exec_propagates_the_deletion_of_an_expired_key_in_order(kv: EngineClient) -> None:
    told = _stream(kv)
    kv("SET", "k", "v", "PX", 5)
    del told[:]
    kv.wait(10)
    kv("MULTI")
    kv("SET", "a", 1)
    kv("GET", "k")
    kv("EXEC")
    assert told == ["- MULTI", "0 SET a 1", "0 DEL k", "- EXEC"]


def test_mget_propagates_the_deletion_of_expired_keys(kv: EngineClient) -> None:
    told = _stream(kv)
    kv("MSET", "a", 1, "b", 2)
    kv("PEXPIRE", "a", 5)
    kv("PEXPIRE", "b", 5)
    del told[:]
    kv.wait(10)
    kv("MGET", "a", "b")
    assert told == ["- MULTI", "0 DEL a", "0 DEL b", "- EXEC"]


def test_scan_and_randomkey_propagate_each_expired_key_separately(kv: EngineClient) -> None:
    told = _stream(kv)
    for walk in (["SCAN", 0], ["RANDOMKEY"]):
        kv("MSET", "a", 1, "b", 2)
        kv("PEXPIRE", "a", 5)
        kv("PEXPIRE", "b", 5)
        del told[:]
        kv.wait(10)
        kv(*walk)
        assert sorted(told) == ["0 DEL a", "0 DEL b"]


def test_active_expiry_propagates_each_key_separately(kv: EngineClient) -> None:
    told = _stream(kv)
    kv("MSET", "a", 1, "b", 2)
    kv("PEXPIRE", "a", 5)
    kv("PEXPIRE", "b", 5)
    del told[:]
    kv.engine.keys.expiring.step(kv.now + 10, 1.0)
    assert sorted(told) == ["0 DEL a", "0 DEL b"]


def test_exec_with_select_and_swapdb_propagates_each_write_in_its_database(kv: EngineClient) -> None:
    told = _stream(kv)
    kv("SELECT", 3)
    for request in (["MULTI"], ["SET", "m", 1], ["SELECT", 5], ["SET", "m", 2], ["SWAPDB", 3, 5], ["SET", "m", 3]):
        kv(*request)
    kv("EXEC")
    assert told == ["- MULTI", "3 SET m 1", "5 SET m 2", "5 SWAPDB 3 5", "5 SET m 3", "- EXEC"]


def test_pops_of_blocked_clients_are_propagated_after_the_push(kv: EngineClient) -> None:
    told = _stream(kv)
    kv.other().send("BLPOP", "l", 0)
    kv.other().send("BLMOVE", "l", "m", "LEFT", "RIGHT", 0)
    kv("RPUSH", "l", "a", "b")
    assert told == ["0 RPUSH l a b", "0 LPOP l", "0 LMOVE l m LEFT RIGHT"]


def test_publish_is_propagated_in_order_and_only_to_replicas(kv: EngineClient) -> None:
    told = _stream(kv)
    heard: list[bytes] = []
    kv("PUBLISH", "ch", "nobody follows")
    kv.engine.replication.propagation.listeners.append(lambda database, words: heard.append(b" ".join(words)))
    kv("MULTI")
    kv("SET", "a", 1)
    kv("PUBLISH", "ch", "m")
    kv("EXEC")
    assert told == ["- MULTI", "0 SET a 1", "- EXEC"]
    assert heard == [b"PUBLISH ch m"]
