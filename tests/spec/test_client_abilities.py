"""CLIENT CAPA redirect and CLIENT IMPORT-SOURCE, as valkey-server 9.1 has them."""

from collections.abc import Iterator

import pytest

from shardkv.state.client_pause import FOREVER, Reason
from tests.spec.full_node import told
from tests.support.engine_client import EngineClient, refused

PRIMARY = "REDIRECT 10.0.0.1:7000"


@pytest.fixture
def able(kv: EngineClient) -> EngineClient:
    """A client of a replica that can be redirected."""
    kv("SET", "a", "1")
    kv("REPLICAOF", "10.0.0.1", 7000)
    assert kv("CLIENT", "CAPA", "Redirect", "whatever") == "OK"
    return kv


@pytest.mark.parametrize(
    "words", ["GET a", "SET a 2", "KEYS *", "BLPOP a 1", "OBJECT ENCODING a", "EVAL_RO return(1) 0"]
)
def test_a_replica_redirects_commands_with_keys_after_client_capa_redirect(able: EngineClient, words: str) -> None:
    with refused(PRIMARY):
        able(*words.split())


def test_a_replica_does_not_redirect_commands_without_keys(able: EngineClient) -> None:
    assert able("PING") == "PONG"
    assert able("EVAL", "return 1", 0) == 1


def test_a_replica_redirects_only_writes_after_readonly(able: EngineClient) -> None:
    assert able("READONLY") == "OK"
    assert able("GET", "a") == "1"
    with refused(PRIMARY):
        able("SET", "a", 2)
    assert able("READWRITE") == "OK"
    with refused(PRIMARY):
        able("GET", "a")


def test_reset_clears_readonly_but_keeps_client_capa_redirect(able: EngineClient) -> None:
    able("READONLY")
    able("RESET")
    with refused(PRIMARY):
        able("GET", "a")


def test_exec_is_redirected_and_discarded_if_the_node_has_become_a_replica(kv: EngineClient) -> None:
    kv("SET", "a", 0)
    kv("CLIENT", "CAPA", "redirect")
    kv("MULTI")
    kv("SET", "a", 1)
    other = kv.other()
    other("REPLICAOF", "10.0.0.1", 7000)
    with refused(PRIMARY):
        kv("EXEC")
    with refused("ERR EXEC without MULTI"):
        kv("EXEC")
    assert other("GET", "a") == "0"  # it has not said that it can be redirected


def test_a_client_with_capa_redirect_waits_for_the_end_of_a_failover(able: EngineClient) -> None:
    engine = able.engine
    engine.readiness.pause(FOREVER, True, Reason.FAILOVER)
    engine.replication.failover.in_progress = True
    assert able.raw("GET", "a") == b""
    engine.replication.failover.succeeded()
    able.settle()
    assert able.taken() == b"-%b\r\n" % PRIMARY.encode()


def test_readonly_without_client_capa_needs_a_cluster(kv: EngineClient) -> None:
    with refused("ERR This instance has cluster support disabled"):
        kv("READONLY")


# ---- import mode


@pytest.fixture
def source(kv: EngineClient) -> Iterator[EngineClient]:
    """An import source; ``kv`` is an ordinary client."""
    kv("CONFIG", "SET", "import-mode", "yes")
    client = kv.other()
    assert client("CLIENT", "IMPORT-SOURCE", "ON") == "OK"
    yield client
    kv("CONFIG", "SET", "import-mode", "no")


def test_only_an_importing_client_sees_expired_keys(kv: EngineClient, source: EngineClient) -> None:
    source("SET", "n", 1, "PX", 5)
    kv.wait(10)
    assert kv("GET", "n") is None
    assert kv("DBSIZE") == 1
    assert source("TTL", "n") == 0
    assert source("INCR", "n") == 2
    assert source("KEYS", "*") == ["n"]
    assert kv("INCR", "n") == 1  # another client's write deletes it


def test_import_mode_keeps_keys_whose_expiry_has_passed(kv: EngineClient, source: EngineClient) -> None:
    source("SET", "a", 1, "PXAT", 5)
    source("SET", "b", 1)
    source("EXPIRE", "b", -1)
    assert source("MGET", "a", "b") == ["1", "1"]
    assert kv("MGET", "a", "b") == [None, None]
    kv("CONFIG", "SET", "import-mode", "no")
    assert source("MGET", "a", "b") == [None, None]
    assert kv("DBSIZE") == 0


def test_import_mode_evicts_no_keys(kv: EngineClient, source: EngineClient) -> None:
    kv("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "100mb")
    for number in range(100):
        kv("SET", number, "x" * 10_000)
    used = int(told(kv, "memory", "used_memory"))
    kv("CONFIG", "SET", "maxmemory", used - 200_000)
    with refused("OOM command not allowed when used memory > 'maxmemory'."):
        source("SET", "more", 1)
    assert kv("DBSIZE") == 100
    kv("CONFIG", "SET", "import-mode", "no")
    source("SET", "more", 1)
    assert kv("DBSIZE") < 100


def test_client_import_source_needs_import_mode(kv: EngineClient) -> None:
    for word in ("ON", "what"):
        with refused("ERR Server is not in import mode"):
            kv("CLIENT", "IMPORT-SOURCE", word)
    assert kv("CLIENT", "IMPORT-SOURCE", "OFF") == "OK"
