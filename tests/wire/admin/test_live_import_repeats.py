"""What one run of a live import leaves for the next, and what the next makes of a source that has changed."""

import json
from pathlib import Path

import pytest
import trio
from click.testing import CliRunner, Result
from shardkv_cli.address import Address
from shardkv_cli.admin import main
from shardkv_cli.live import following as following_module
from shardkv_cli.live import rounds, saved_values
from shardkv_cli.live.following import Following
from shardkv_cli.live.gate import Gate
from shardkv_cli.live.position import locked, usual_path
from shardkv_cli.survey.view import parse_info
from shardkv_cli.waiting import until

from tests.support.any_cluster import any_cluster, ask, place
from tests.support.backup_clusters import admin, library, lone_cluster
from tests.support.certificates import Authority
from tests.support.plain_reads import assert_equal, data_of
from tests.support.ports import free_port
from tests.support.processes import Node, Server, wait_for
from tests.wire.admin.import_libraries import libraries
from tests.wire.admin.imports import FAR, UNDOES, Import, fails, files_in, new, old, overflow, run, send, succeeds
from tests.wire.admin.refused_imports import bring

__all__ = ["new", "old", "run"]  # fixtures

pytestmark = [pytest.mark.wire, pytest.mark.extended]


def by_default(source: Server, target: str, folder: Path, *options: str) -> Result:
    """An import with the default position file."""
    words = ["import", f"redis://{place(source)}", "--to", target, "--yes", *options]
    return CliRunner().invoke(main, words, env={"XDG_STATE_HOME": str(folder)})


def facts(server: Server) -> dict[str, str]:
    return parse_info(ask(server, "INFO").decode())


@pytest.mark.parametrize("is_refused", [True, False])
def test_a_repeat_after_the_cutover_takes_no_key_back(
    old: Server, new: Server, run: Import, tmp_path: Path, is_refused: bool
) -> None:
    send(old, "MSET a 1 b 1")
    ask(old, "FUNCTION", "LOAD", library("a"))
    succeeds(run("--hold", "60"))
    send(old, "CLIENT UNPAUSE")
    send(new, f"INCRBY a {int(is_refused)}")
    files = files_in(tmp_path)
    (fails if is_refused else succeeds)(run("--wait"))
    assert (files_in(tmp_path) == files) == is_refused
    send(old, "FLUSHALL; FUNCTION FLUSH")
    assert "keeps 2 key(s)" in succeeds(run("--wait"))
    assert (ask(new, "DBSIZE"), libraries(new)) == (2, {b"liba"})


def test_replace_takes_back_the_keys_of_an_abandoned_cutover(old: Server, new: Server, run: Import) -> None:
    send(old, "MSET a 1 b 1")
    succeeds(run("--hold", "60"))
    send(old, "CLIENT UNPAUSE")
    succeeds(run("--wait", "--replace"))
    send(old, "INCR a; DEL b")
    succeeds(run("--wait"))
    assert_equal(data_of([old]), data_of([new]))


def test_a_mistaken_run_leaves_the_position_intact(old: Server, new: Server, run: Import, tmp_path: Path) -> None:
    send(old, "MSET a 1 b 1")
    succeeds(run("--wait"))
    send(old, "INCR a; DEL b")
    files = files_in(tmp_path)
    with Node(save="", repl_diskless_sync_delay=0) as wrong:
        send(wrong, "SET a other")
        fails(bring(wrong, new, tmp_path, "--yes", "--wait"))
        fails(bring(old, wrong, tmp_path, "--yes", "--wait"))
    assert files_in(tmp_path) == files
    # Another name of the same target is no mistake.
    assert '"copied": 0' in succeeds(run("--wait", "--json", "--to", f"localhost:{new.port}"))
    assert_equal(data_of([old]), data_of([new]))


def saved_in(folder: Path) -> dict[bytes, bytes]:
    """The strings that the imports have saved, as a node reads them."""
    found = {}
    for path in folder.glob("position.saved-*/dump.rdb"):
        with Node(save="", preload_file=f"rdb:{path}") as node:
            found |= {key: ask(node, "GET", key) for key in ask(node, "KEYS", "*")}
    return found


@pytest.mark.parametrize(("write", "saved"), [("SET b 1", {b"b": b"1"}), ("INCR a", {b"a": b"2"}), ("DEL a", {})])
def test_what_a_restart_from_an_older_snapshot_has_lost_is_saved(
    old: Server, new: Server, run: Import, tmp_path: Path, write: str, saved: dict[bytes, bytes]
) -> None:
    send(old, "MSET a 1 still 1")
    succeeds(run("--wait"))
    send(old, f"SET early 1; SAVE; {write}")
    succeeds(run("--wait"))
    old.kill()
    old.start()
    send(old, "SET later 1")
    succeeds(run("--dry-run"))
    assert saved_in(tmp_path) == {}
    said = succeeds(run("--wait"))
    assert (saved_in(tmp_path), f"are saved in {tmp_path}" in said) == (saved, bool(saved))
    assert_equal(data_of([old]), data_of([new]))


def test_a_running_import_saves_what_its_source_loses_and_goes_on(
    old: Server, new: Server, run: Import, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    verify = Following._verify

    async def with_a_crash(following: Following) -> None:
        send(old, "SAVE; SET late 1")
        await verify(following)
        old.kill()
        old.start()
        await verify(following)

    send(old, "MSET a 1 b 1")
    monkeypatch.setattr(Following, "_verify", with_a_crash)
    succeeds(run("--wait"))
    assert (saved_in(tmp_path), ask(new, "MGET", "late", "a")) == ({b"late": b"1"}, [None, b"1"])


@pytest.mark.parametrize("has_lost", [True, False])
def test_the_values_that_differ_after_a_failover_are_saved(
    old: Server, new: Server, run: Import, tmp_path: Path, has_lost: bool
) -> None:
    with Node(save="", repl_diskless_sync_delay=0) as replica:
        send(replica, f"REPLICAOF 127.0.0.1 {old.port}")
        send(old, "MSET a 1 b 1")
        wait_for(lambda: facts(replica)["master_link_status"] == "up" and ask(replica, "EXISTS", "a"), 60)
        if has_lost:
            send(replica, "REPLICAOF NO ONE")
        send(old, "INCR a")
        succeeds(run("--wait"))
        wait_for(lambda: has_lost or ask(replica, "GET", "a") == b"2", 60)
        wait_for(lambda: has_lost or facts(replica)["master_repl_offset"] == facts(old)["master_repl_offset"], 60)
        send(replica, "REPLICAOF NO ONE; DEL b")
        succeeds(bring(replica, new, tmp_path, "--yes", "--wait"))
        assert saved_in(tmp_path) == {b"b": b"1"} | ({b"a": b"2"} if has_lost else {})
        assert_equal(data_of([replica]), data_of([new]))


def test_restore_reads_all_that_was_saved(old: Server, new: Server, run: Import, tmp_path: Path) -> None:
    def contents(server: Server) -> list[object]:
        with server.client() as client:
            reads = [(command, key) for key in "axjrhs" for command in ("DUMP", "PEXPIRETIME")]
            return [*client.pipeline([*reads, ("SELECT", 2), *reads]), libraries(server)]

    send(old, f"SET a 1 PXAT {FAR}; XADD x 1 f v; JSON.SET j $ [1]; ARSET r 0 1; HSETEX h PXAT {FAR} FIELDS 1 f v")
    send(old, "SELECT 2; SADD s a b")
    ask(old, "FUNCTION", "LOAD", library("a"))
    succeeds(run("--wait"))
    before = contents(new)
    old.restart()
    fails(run("--wait"))
    assert not list(tmp_path.glob("*.saved-*"))
    (path,) = json.loads(run("--wait", "--replace", "--json").stdout)["saved"]
    assert (data_of([new]), libraries(new)) == ({}, set())
    with lone_cluster() as scratch:
        succeeds(admin("restore", place(scratch), Path(path).parent, "--yes"))
        assert contents(scratch) == before


def test_values_that_cannot_be_saved_stay(
    old: Server, new: Server, run: Import, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    send(old, "MSET a 1 page 1")
    succeeds(run("--wait"))
    overflow(old)
    monkeypatch.setattr(saved_values, "FILE_NAME", "missing/dump.rdb")
    assert "cannot be saved" in fails(run("--wait"))
    assert ask(new, "GET", "page") == b"1"


def test_a_source_whose_primary_has_come_back_empty_stops_the_import(old: Server, new: Server, tmp_path: Path) -> None:
    with Node(save="", repl_diskless_sync_delay=0, replicaof=(old.host, old.port)) as replica:
        send(old, "SET a 1")
        wait_for(lambda: ask(replica, "EXISTS", "a") == 1, 60)
        succeeds(bring(replica, new, tmp_path, "--yes", "--wait"))
        old.restart()
        wait_for(lambda: ask(replica, "EXISTS", "a") == 0 and facts(replica)["master_link_status"] == "up", 60)
        assert "the last copy of 1 key(s)" in fails(bring(replica, new, tmp_path, "--yes", "--wait"))


def test_a_drained_source_that_has_freed_its_backlog_is_imported(old: Server, new: Server, run: Import) -> None:
    send(old, "RPUSH jobs a; CONFIG SET repl-backlog-ttl 1")
    succeeds(run("--wait"))
    send(old, "LPOP jobs")
    wait_for(lambda: facts(old)["repl_backlog_active"] == "0", 60)
    succeeds(run("--wait"))
    assert ask(new, "DBSIZE") == 0


def test_a_repeat_finds_the_record_through_another_node(old: Server, tmp_path: Path) -> None:
    with any_cluster(Node, 2) as target:
        first, second = map(place, target.nodes)
        send(old, "MSET a 1 b 1")
        succeeds(by_default(old, first, tmp_path, "--hold", "60"))
        assert not list(tmp_path.rglob("*.json"))
        send(old, "CLIENT UNPAUSE")
        target.write([("DEL", "a")])
        assert UNDOES in fails(by_default(old, second, tmp_path, "--wait"))


@pytest.mark.parametrize("state", ["starting", "copied", "cut over"])
def test_the_default_position_has_the_sources_name_only_for_a_further_source(
    old: Server, new: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, state: str
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    plain = usual_path(target := Address("127.0.0.1", new.port))
    assert plain.name == f"import-127.0.0.1-{new.port}.json"
    if state == "starting":
        lock = locked(plain)
    else:
        succeeds(by_default(old, place(new), tmp_path, *(["--wait"] if state == "copied" else ["--hold", "60"])))
    assert plain.exists() == (state == "copied")
    files = files_in(tmp_path)
    with Node(save="", repl_diskless_sync_delay=0) as other:
        succeeds(by_default(other, place(new), tmp_path, "--wait"))
        assert usual_path(target, Address("127.0.0.1", other.port)).exists()
    assert files.items() <= files_in(tmp_path).items()
    if state == "starting":
        lock.release()


@pytest.mark.parametrize("is_answered", [True, False])
def test_a_run_that_ends_waits_a_while_for_the_changes_in_flight(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch, is_answered: bool
) -> None:
    gate_send, in_flight = Gate.send, trio.Event()

    async def end_during_a_write(following: Following) -> None:
        async def is_ending() -> bool:
            return is_answered and following._meters[0].importer._is_ending

        async def slowly(gate: Gate, parcels: list) -> list:
            answers = await gate_send(gate, parcels)
            in_flight.set()
            await until("the run ends", is_ending)
            return answers

        monkeypatch.setattr(Gate, "send", slowly)
        send(old, "INCR counter")
        await in_flight.wait()

    send(old, "SET counter 1")
    monkeypatch.setattr(rounds, "REST_SECONDS", 10**6)
    monkeypatch.setattr(following_module, "WIND_DOWN_SECONDS", 60 if is_answered else 0.05)
    monkeypatch.setattr(Following, "_verify", end_during_a_write)
    assert "interrupted" in fails(run("--wait"))
    monkeypatch.undo()
    if is_answered:
        send(new, "SET counter 70")
    (fails if is_answered else succeeds)(run("--wait"))
    assert ask(new, "GET", "counter") == (b"70" if is_answered else b"2")


def test_a_warning_names_the_equal_keys_that_the_import_takes_over(old: Server, new: Server, run: Import) -> None:
    send(old, "MSET a 1 b 1 c 1")
    send(new, "MSET a 1 b 1 own 1")
    for option in ("--dry-run", "--wait"):
        assert "already has the source's values in 2 key(s): 'a', 'b'" in succeeds(run(option))
    assert "already has" not in succeeds(run("--wait"))


def test_a_missing_password_of_the_source_names_the_options_for_that(old: Server, run: Import) -> None:
    with old.client() as client:
        client.must("CONFIG", "SET", "requirepass", "secret")
        try:
            assert "--from-password" in fails(run("--wait"))
            assert "--from-password" in fails(run("--wait", "--from-password", "wrong"))
            succeeds(run("--wait", "--from-password", "secret"))
        finally:
            client.must("CONFIG", "SET", "requirepass", "")


def test_trouble_with_the_sources_tls_names_the_sources_options(new: Server, tmp_path: Path) -> None:
    def error(scheme: str, *options: object) -> str:
        words = f"{scheme}://127.0.0.1:{port}", "--to", place(new), "--dry-run", *map(str, options)
        return fails(admin("import", *words))

    authority, port = Authority(tmp_path), free_port()
    with Node(**authority.options(tls_port=port)):
        assert "use rediss://, with --from-cacert, --from-cert and --from-key" in error("redis")
        assert "--from-cacert names the CA" in error("rediss")
        assert "--from-cert and --from-key" in error("rediss", "--from-cacert", authority.file)


def test_a_new_copy_brings_the_definitions_up_to_date(old: Server, new: Server, run: Import) -> None:
    for name in ("changed", "same", "dropped"):
        send(old, f"FT.CREATE {name} SCHEMA title TEXT")
    for server, name in ((old, "a"), (old, "b"), (new, "own")):
        ask(server, "FUNCTION", "LOAD", library(name))
    succeeds(run("--wait"))
    send(new, "FT.ALIASADD alias same")
    ask(new, "FUNCTION", "LOAD", "REPLACE", f"{library('b')} -- a client's")
    send(old, "FT.DROPINDEX changed; FT.CREATE changed SCHEMA price NUMERIC; FT.DROPINDEX dropped; FUNCTION FLUSH")
    overflow(old)
    assert "in 1 function library: the function library 'libb'" in fails(run("--wait"))
    assert not ask(new, "EXISTS", "page")
    ask(new, "FUNCTION", "LOAD", "REPLACE", library("b"))
    assert "keeps the search index 'dropped', which the source lacks" in succeeds(run("--wait"))
    assert ("price" in str(ask(new, "FT.INFO", "changed")), libraries(new)) == (True, {b"libown"})
    assert "title" in str(ask(new, "FT.INFO", "alias"))


def test_a_source_that_restarts_empty_does_not_delete_a_library(old: Server, new: Server, run: Import) -> None:
    ask(old, "FUNCTION", "LOAD", library("a"))
    succeeds(run("--wait"))
    old.restart()
    assert "the last copy of 1 function library" in fails(run("--wait"))
    assert libraries(new) == {b"liba"}


def test_the_manuals_steps_clean_up_after_a_rehearsal(old: Server, new: Server, run: Import) -> None:
    send(old, "SET a 1")
    ask(old, "FUNCTION", "LOAD", library("a"))
    succeeds(run("--hold", "60"))
    send(old, "CLIENT UNPAUSE")
    send(new, "FLUSHALL; FUNCTION FLUSH")
    ask(old, "FUNCTION", "LOAD", "REPLACE", f"{library('a')} -- newer")
    succeeds(run("--wait"))
    assert ask(new, "FUNCTION", "LIST", "WITHCODE") == ask(old, "FUNCTION", "LIST", "WITHCODE")


@pytest.mark.parametrize("kind", ["key", "function library"])
def test_a_dry_run_predicts_a_refusal_and_writes_nothing(
    old: Server, new: Server, run: Import, tmp_path: Path, kind: str
) -> None:
    for server in (old, new):
        send(server, f"MSET equal 1 own{server.port} 1")
    succeeds(run("--dry-run"))
    for server in (old, new):
        if kind == "key":
            send(server, f"SET both {server.port}")
        else:
            ask(server, "FUNCTION", "LOAD", f"{library('a')} -- {server.port}")
    before = data_of([new])
    assert f"in 1 {kind}" in fails(run("--dry-run"))
    succeeds(run("--dry-run", "--replace"))
    assert (data_of([new]), list(tmp_path.iterdir()), facts(old)["sync_full"]) == (before, [], "0")
