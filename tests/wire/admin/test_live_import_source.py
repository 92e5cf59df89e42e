"""A live import does no harm to its source, and a cutover leaves it closed for writes."""

import json
import os
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from shardkv_cli.exits import Failure
from shardkv_cli.live.pausing import Pause

from tests.support.any_cluster import ask
from tests.support.oracle import Redis, Redis88
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Node, Server, wait_for
from tests.support.replication import link_to, replication
from tests.wire.admin.following import begin, has_followed, lone
from tests.wire.admin.imports import Import, fails, new, old, run, send, succeeds
from tests.wire.admin.refused_imports import bring

__all__ = ["new", "old", "run"]  # fixtures

pytestmark = [pytest.mark.wire, pytest.mark.extended]


def info(server: Server, section: str) -> dict[str, str]:
    with server.client() as client:
        return replication(client, section)


@contextmanager
def followed(source: Server, target: Server, folder: Path) -> Iterator[None]:
    with begin(source, target, folder / "position") as running:
        try:
            wait_for(lambda: has_followed(folder / "position"), 60)
            yield
        finally:
            running.kill()


@pytest.mark.parametrize(
    ("full", "rights"),
    [("source", "+@all"), ("source", "-memory"), ("target", "+@all")],
    ids=["source", "unsized", "target"],
)
def test_large_values_after_small_ones_make_no_side_evict(full: str, rights: str, tmp_path: Path) -> None:
    """The pages change after the small keys of the same database, so no earlier batch shows their size."""
    pages = [word for number in range(160) for word in (f"page:{number}", os.urandom(100_000))]
    small = [word for number in range(2000) for word in (number, 1)]
    with lone(Redis88) as source, lone(Redis88) as target:
        ask(source, "CONFIG", "SET", "repl-backlog-size", "20mb")
        ask(source, "MSET", *small, *pages)
        succeeds(bring(source, target, tmp_path, "--yes", "--wait"))
        ask(source, "MSET", *small)
        send(source, ";".join(f"APPEND {name} !" for name in pages[::2]))
        cache = source if full == "source" else target
        limit = int(info(cache, "memory")["used_memory"]) + (4 << 20)
        send(cache, f"CONFIG SET maxmemory {limit} maxmemory-policy allkeys-lru; ACL SETUSER default {rights}")
        succeeds(bring(source, target, tmp_path, "--yes", "--wait"))
        assert (info(cache, "stats")["evicted_keys"], ask(target, "DBSIZE")) == ("0", 2160)


@pytest.mark.parametrize("kind", [Redis88, Node])
def test_reading_a_key_is_no_use_of_it(kind: type[Server], new: Server, tmp_path: Path) -> None:
    with kind(save="", repl_diskless_sync_delay=0, maxmemory_policy="allkeys-lfu", lfu_decay_time=0) as source:
        send(source, "SET page 1")
        uses = ask(source, "OBJECT", "FREQ", "page")
        succeeds(bring(source, new, tmp_path, "--yes", "--wait"))
        assert ask(source, "OBJECT", "FREQ", "page") == uses


def test_a_full_redis_7_is_read_without_a_transaction(new: Server, tmp_path: Path) -> None:
    with lone(Redis) as source:
        send(source, "SET a 1;" + ";".join(f"RPUSH jobs:{number} 1 2" for number in range(20)))
        succeeds(bring(source, new, tmp_path, "--yes", "--wait"))
        send(source, "CONFIG SET maxmemory 1;" + ";".join(f"LPOP jobs:{number}" for number in range(20)))
        succeeds(bring(source, new, tmp_path, "--yes", "--hold", "60"))
        assert_equal(data_of([source]), data_of([new]))


@pytest.mark.parametrize("kind", [Redis88, Node])
def test_the_import_counts_as_no_replica_of_its_source(kind: type[Server], new: Server, tmp_path: Path) -> None:
    with lone(kind) as source, lone(kind) as replica, followed(source, new, tmp_path), source.client() as client:
        assert client.pipeline([("SET", "a", 1), ("WAIT", 1, 1500)]) == ["OK", 0]  # It reports every second.
        with replica.client() as other:
            link_to(source, other)
        client.must("FAILOVER")
        wait_for(lambda: ask(replica, "ROLE")[0] == b"master", 60)


def test_a_source_that_has_streamed_nothing_does_not_fail_over_to_the_import(new: Server, tmp_path: Path) -> None:
    with Redis88(save="", repl_diskless_sync_delay=0, repl_ping_replica_period=3600) as source:
        with followed(source, new, tmp_path):
            send(source, "FAILOVER TIMEOUT 200")
            wait_for(lambda: info(source, "replication")["master_failover_state"] == "no-failover", 60)
        assert ask(source, "ROLE")[0] == b"master"


def test_a_node_does_not_fail_over_to_an_import_that_has_resumed(
    old: Server, new: Server, run: Import, tmp_path: Path
) -> None:
    """A node takes the offset of a PSYNC for an acknowledgement."""
    send(old, "CONFIG SET repl-ping-replica-period 3600; SET a 1")
    succeeds(run("--wait"))
    with followed(old, new, tmp_path):
        wait_for(lambda: info(old, "stats")["sync_partial_ok"] == "1", 60)
        send(old, "FAILOVER TIMEOUT 200")
        wait_for(lambda: info(old, "replication")["master_failover_state"] == "no-failover", 60)
        assert ask(old, "ROLE")[0] == b"master"


def test_a_source_that_shuts_down_does_not_wait_for_the_import(new: Server, tmp_path: Path) -> None:
    with Redis88(save="", repl_diskless_sync_delay=0, shutdown_timeout=600) as source, followed(source, new, tmp_path):
        with source.client() as client:
            client.must("SET", "last", 1)
            client.send("SHUTDOWN")
            wait_for(lambda: source.ended, 60)
        assert ask(new, "GET", "last") == b"1"


def test_the_source_stays_closed_until_the_printed_command(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first pause is one of a moment here, as if the time of --hold were up."""
    close = Pause.close

    async def after_the_time(pause: Pause) -> None:
        send(old, "CLIENT UNPAUSE; CLIENT PAUSE 1 WRITE")
        await close(pause)

    send(old, "SET a 1; ACL SETUSER default -config")
    monkeypatch.setattr(Pause, "close", after_the_time)
    done = run("--hold", "60", "--json")
    assert "stays closed for writes" in succeeds(done)
    (command,) = json.loads(done.stdout)["reopen"]
    with old.client() as late:
        late.send("SET", "late", 1)
        wait_for(lambda: info(old, "clients")["blocked_clients"] == "1", 60)
        assert not ask(old, "EXISTS", "late")
        subprocess.run(shlex.split(command), check=True)
        wait_for(lambda: ask(old, "EXISTS", "late"), 60)


def test_a_cutover_that_fails_while_it_closes_frees_the_source(
    old: Server, run: Import, monkeypatch: pytest.MonkeyPatch
) -> None:
    close = Pause.close

    async def failing(pause: Pause) -> None:
        await close(pause)
        raise Failure("a node is gone")

    monkeypatch.setattr(Pause, "close", failing)
    assert "no cutover took place" in fails(run("--hold", "600"))
    assert ask(old, "SET", "a", 1) == "OK"


def test_a_rehearsal_frees_the_source_and_the_import_resumes(old: Server, new: Server, run: Import) -> None:
    send(old, "MSET a 1 b 1")
    assert json.loads(run("--hold", "600", "--rehearse", "--json").stdout)["result"] == "rehearsed"
    send(old, "INCR a; DEL b")
    assert '"copied": 0' in succeeds(run("--hold", "600", "--json"))
    assert_equal(data_of([old]), data_of([new]))
    assert run("--wait", "--rehearse").exit_code == 2
