"""A live import stops before it undoes what somebody else has written on its target, and goes on otherwise."""

import json
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest
from shardkv_cli.live import entry_table, imported_keys, rounds
from shardkv_cli.live.following import Following
from shardkv_cli.live.imported_keys import ImportedKeys, State
from shardkv_cli.live.position import locked
from shardkv_cli.live.reading import Value, text_value, values_in
from shardkv_cli.survey.view import parse_info
from shardkv_cli.waiting import until

from tests.support.any_cluster import any_cluster, ask, place
from tests.support.backup_clusters import library
from tests.support.forks import run_admin
from tests.support.oracle import Redis88
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Node, Server, wait_for
from tests.wire.admin.import_libraries import libraries
from tests.wire.admin.imports import FAR, UNDOES, Import, fails, new, old, run, send, succeeds
from tests.wire.admin.refused_imports import bring

__all__ = ["new", "old", "run"]  # fixtures

pytestmark = [pytest.mark.wire, pytest.mark.extended]


def once_caught_up(monkeypatch: pytest.MonkeyPatch, action: Callable[[], object]) -> None:
    """Do something while the next import follows its source."""
    verify = Following._verify

    async def later(following: Following) -> None:
        monkeypatch.undo()
        action()
        await verify(following)

    monkeypatch.setattr(Following, "_verify", later)


async def forwarded(following: Following, source: Server, script: str) -> None:
    """Write to the source, and wait until the target has the change."""
    send(source, script)
    offset = int(parse_info(ask(source, "INFO").decode())["master_repl_offset"])
    await until("the target has the change", partial(following._meters[0].importer.has, offset))


def edit_position(folder: Path, **changes: object) -> None:
    path = folder / "position"
    path.write_text(json.dumps(json.loads(path.read_text()) | changes))


@pytest.mark.parametrize("work", ["DECRBY balance 30", "LPOP jobs", "EXPIRE jobs 999"])
def test_a_target_in_use_stops_the_import_before_it_writes(old: Server, new: Server, run: Import, work: str) -> None:
    send(old, "SET balance 100; RPUSH jobs pay")
    succeeds(run("--wait"))
    send(new, work)
    send(old, "SET straggler 1; SELECT 5; SET cached 1; FLUSHDB")
    ask(old, "FUNCTION", "LOAD", library("a"))
    before = data_of([new])
    assert UNDOES in fails(run("--wait"))
    assert (data_of([new]), libraries(new)) == (before, set())
    assert "same command without --replace" in succeeds(run("--wait", "--replace"))
    assert_equal(data_of([old]), data_of([new]))
    assert libraries(new) == {b"liba"}


def test_no_shard_writes_before_all_have_compared(new: Server, tmp_path: Path) -> None:
    with any_cluster(Node, 2) as old:
        old.write([("SET", f"{{a}}{number}", 1) for number in range(3000)])
        succeeds(bring(old.nodes[0], new, tmp_path, "--yes", "--wait"))
        old.write([("SET", "b", 1)])  # in the other shard
        send(new, "SET {a}7 own")
        fails(bring(old.nodes[0], new, tmp_path, "--yes", "--wait"))
        assert not ask(new, "EXISTS", "b")
        send(new, "SET {a}7 1")
        succeeds(bring(old.nodes[0], new, tmp_path, "--yes", "--wait"))
        assert ask(new, "EXISTS", "b")


@pytest.mark.parametrize(("had_keys", "deletion"), [(True, "DEL page own"), (False, "FLUSHALL")])
def test_the_source_deletes_only_what_was_imported(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch, had_keys: bool, deletion: str
) -> None:
    def work() -> None:
        send(new, "SET own 1")
        ask(new, "FUNCTION", "LOAD", library("own"))
        send(old, f"FUNCTION FLUSH; {deletion}")

    send(old, "SET page 1")
    ask(old, "FUNCTION", "LOAD", library("a"))
    if had_keys:
        send(new, "SET own 0")
    once_caught_up(monkeypatch, work)
    succeeds(run("--wait"))
    assert (ask(new, "KEYS", "*"), libraries(new)) == ([b"own"], {b"libown"})


@pytest.mark.parametrize("kind", ["key", "function library"])
def test_the_source_does_not_overwrite_what_a_client_of_the_target_has_made(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    def make(server: Server) -> None:
        if kind == "key":
            send(server, f"RPUSH both {server.port}")
        else:
            ask(server, "FUNCTION", "LOAD", f"{library('a')} -- {server.port}")

    def contents() -> object:
        return data_of([new]), ask(new, "FUNCTION", "LIST", "WITHCODE")

    own = []
    once_caught_up(monkeypatch, lambda: (make(new), own.append(contents()), make(old)))
    assert f"in 1 {kind}" in fails(run("--wait"))
    assert [contents()] == own
    succeeds(run("--wait", "--replace"))
    assert [contents()] != own


def test_a_restore_of_functions_spares_the_targets_own(old: Server, new: Server, run: Import) -> None:
    ask(old, "FUNCTION", "LOAD", library("a"))
    payload = ask(old, "FUNCTION", "DUMP")
    ask(old, "FUNCTION", "LOAD", library("b"))
    succeeds(run("--wait"))
    ask(new, "FUNCTION", "LOAD", library("own"))
    ask(old, "FUNCTION", "RESTORE", payload, "FLUSH")
    succeeds(run("--wait"))
    assert libraries(new) == {b"liba", b"libown"}


@pytest.mark.parametrize("edits", [{"followed": False, "parts": []}, {"followed": False}, {}])
def test_a_position_file_does_not_apply_to_another_server(
    old: Server, new: Server, run: Import, tmp_path: Path, edits: dict[str, object]
) -> None:
    send(old, "SET page 1")
    succeeds(run("--wait"))
    edit_position(tmp_path, **edits)
    send(old, "SET page 2")
    new.restart()
    send(new, "MSET own 1 page own")
    assert "--replace" in fails(run("--wait"))
    assert ask(new, "MGET", "own", "page") == [b"1", b"own"]
    succeeds(run("--wait", "--replace"))
    assert ask(new, "MGET", "own", "page") == [b"1", b"2"]


@pytest.mark.parametrize("is_same", [True, False])
def test_a_target_that_restarts_is_recognized_by_its_keys(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch, is_same: bool
) -> None:
    def restart() -> None:
        send(new, "SAVE" if is_same else "MSET still other page other; SAVE")
        new.restart()
        send(old, "SET page 2")

    send(old, "MSET still 1 page 1")
    once_caught_up(monkeypatch, restart)
    (succeeds if is_same else fails)(run("--wait"))
    assert ask(new, "GET", "page") == (b"2" if is_same else b"other")


def test_the_record_does_not_grow_with_keys_that_come_and_go(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(imported_keys, "DELETED_MAX", 5)
    record = ImportedKeys(path := tmp_path / "keys")
    record.complete()
    record.note({(0, b"stays"): text_value(b"1")})
    for number in range(100):
        record.claim([name := (0, b"%d" % number)])
        record.note({name: text_value(b"1")})
        record.note({name: None})
    assert (record.state(name), record.state((0, b"0"))) == (State.DELETED, State.UNKNOWN)
    assert path.stat().st_size < 30 * 57
    with path.open("ab") as file:
        file.write(b"torn")
    (later := ImportedKeys(path)).load()
    assert (later.exceeds(0), later.exceeds(1), later.fits((0, b"stays"), text_value(b"1"), 0)) == (True, False, True)


def test_a_record_may_end_with_zeros_but_not_be_damaged(old: Server, run: Import, tmp_path: Path) -> None:
    ask(old, "MSET", *range(100))
    succeeds(run("--wait"))
    record = (path := tmp_path / "position.keys").read_bytes()
    for damage in (b"\0", b"?"):
        path.write_bytes(record[:16] + damage + record[17:])
        assert "position.keys is damaged" in fails(run("--wait"))
    path.write_bytes(record + bytes(4096))
    assert "already has" not in succeeds(run("--wait"))


def test_a_position_without_its_record_brings_no_deleted_key_back(
    old: Server, new: Server, run: Import, tmp_path: Path
) -> None:
    send(old, "MSET a 1 b 1")
    succeeds(run("--wait"))
    send(new, "DEL a")
    (tmp_path / "position.keys").unlink()
    assert "position.keys is missing" in fails(run("--wait"))
    assert ask(new, "KEYS", "*") == [b"b"]


def test_a_record_that_does_not_fit_in_memory_applies_the_same_rule(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(entry_table, "RECENT_BYTES", 2000)
    ask(old, "MSET", *range(6000))
    succeeds(run("--wait"))
    send(old, "INCR 0; DEL 2 4")
    send(new, "INCR 6; DEL 4 8")
    assert "in 2 key(s): '6', '8'." in fails(run("--wait"))
    succeeds(run("--wait", "--replace"))
    send(new, "SET 4 own")
    assert "keeps 1 key(s)" in succeeds(run("--wait"))
    assert ask(new, "MGET", 0, 2, 6, 8) == [b"2", None, b"7", b"9"]


def test_the_files_of_another_import_are_kept(old: Server, new: Server, run: Import, tmp_path: Path) -> None:
    send(old, "MSET a 1 b 1")
    succeeds(run("--wait"))
    with Node(save="") as other:
        assert "belonged to another import" in succeeds(bring(old, other, tmp_path, "--yes", "--wait"))
    send(old, "DEL a")
    (record,) = tmp_path.glob("*.kept-*.keys")
    assert "another import" not in succeeds(run("--wait", "--position", str(record.with_suffix(""))))
    assert ask(new, "KEYS", "*") == [b"b"]


def test_two_imports_do_not_share_a_position_file(run: Import, tmp_path: Path) -> None:
    lock = locked(tmp_path / "position")
    assert "another import uses" in fails(run("--wait"))
    lock.release()
    succeeds(run("--wait"))


@pytest.mark.parametrize("is_clients", [False, True])
def test_a_run_that_ends_records_the_results_of_its_last_changes(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch, is_clients: bool
) -> None:
    """A command such as TOPK.ADD can have another result on each server. That is no client's write."""

    async def end_without_comparing(following: Following) -> None:
        await forwarded(following, old, "INCR counter")
        send(new, "SET counter 7")

    send(old, "SET counter 1")
    monkeypatch.setattr(rounds, "REST_SECONDS", 10**6)
    monkeypatch.setattr(Following, "_verify", end_without_comparing)
    assert "interrupted" in fails(run("--wait"))
    monkeypatch.undo()
    send(new, f"INCRBY counter {int(is_clients)}")
    (fails if is_clients else succeeds)(run("--wait"))
    assert ask(new, "GET", "counter") == (b"8" if is_clients else b"2")


def test_a_count_that_the_source_has_cached_explains_a_difference(old: Server, new: Server, run: Import) -> None:
    send(old, "PFADD visitors a")
    succeeds(run("--wait"))
    send(old, "PFCOUNT visitors")
    succeeds(run("--wait"))
    assert ask(new, "GET", "visitors") == ask(old, "GET", "visitors")


def test_a_refusal_counts_the_keys_and_shows_a_few(old: Server, new: Server, run: Import) -> None:
    ask(old, "MSET", *(word for number in range(1500) for word in (f"k{number:04}", 1)))
    ask(new, "MSET", *(word for number in range(1, 1300) for word in (f"k{number:04}", 1 + (number < 1200))))
    assert "in 1199 key(s): 'k0001', 'k0002', 'k0003', 'k0004', 'k0005' and others." in fails(run("--wait"))
    assert ask(new, "DBSIZE") == 1299


@pytest.mark.parametrize("is_running", [False, True])
def test_equal_writes_on_both_sides_and_reads_of_the_target_are_no_difference(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch, is_running: bool
) -> None:
    def work() -> None:
        send(new, "PFCOUNT visitors; TDIGEST.QUANTILE times 0.5")
        for server in (new, old):
            send(server, "MSET version 2 flag 1")
            ask(server, "FUNCTION", "LOAD", library("a"))
        send(old, "PFADD visitors b; TDIGEST.ADD times 3")

    send(old, "SET version 1; PFADD visitors a; TDIGEST.CREATE times; TDIGEST.ADD times 1 2")
    if is_running:
        once_caught_up(monkeypatch, work)
    else:
        succeeds(run("--wait"))
        work()
    succeeds(run("--wait"))
    assert (ask(new, "PFCOUNT", "visitors"), ask(new, "TDIGEST.MAX", "times"), libraries(new)) == (2, b"3", {b"liba"})


@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize("write", ["INCR balance", "DEL balance", "FLUSHALL"])
def test_a_key_that_both_sides_have_changed_needs_replace(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch, is_running: bool, write: str
) -> None:
    def work() -> None:
        send(new, "DECRBY balance 30; SET own 1")
        send(old, write)

    send(old, "SET balance 100")
    if is_running:
        once_caught_up(monkeypatch, work)
    else:
        succeeds(run("--wait"))
        work()
    assert "in 1 key(s): 'balance'." in fails(run("--wait"))
    assert ask(new, "GET", "balance") == b"70"
    succeeds(run("--wait", "--replace"))
    assert ask(new, "MGET", "balance", "own") == [ask(old, "GET", "balance"), b"1"]


def test_what_has_expired_on_the_target_was_not_deleted_by_a_client(old: Server, tmp_path: Path) -> None:
    record = ImportedKeys(tmp_path / "keys")
    send(old, f"SET session 1 PXAT {FAR}; HSET cart a 1 b 1; HPEXPIREAT cart {FAR} FIELDS 1 a")
    send(old, f"HSETEX tokens PXAT {FAR} FIELDS 1 a 1")

    def value(key: bytes) -> Value | None:
        return values_in([ask(old, "DUMP", key), ask(old, "PEXPIRETIME", key)], [(0, key)])[0, key]

    record.note({(0, key): value(key) for key in (b"session", b"cart", b"tokens")})
    send(old, "DEL session tokens; HDEL cart a")
    for key in (b"session", b"cart", b"tokens"):
        assert [record.fits((0, key), value(key), time) for time in (FAR - 1, FAR)] == [False, True]
    send(old, "HSET cart b 2")
    assert not record.fits((0, b"cart"), value(b"cart"), FAR)


def test_a_session_that_the_source_has_extended_is_copied_again(old: Server, new: Server, run: Import) -> None:
    send(old, "SET stays 1; SET session 1 PX 3000")
    succeeds(run("--wait"))
    send(old, "SET session 1")
    wait_for(lambda: not ask(new, "EXISTS", "session"), 60)
    succeeds(run("--wait"))
    assert ask(new, "TTL", "session") == -1


@pytest.mark.parametrize("loss", ["flush", "restart", "flush while running", "restart while running"])
def test_a_target_that_has_lost_all_imported_keys_gets_a_new_copy(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch, loss: str
) -> None:
    def lose() -> None:
        send(new, "FLUSHALL") if loss.startswith("flush") else new.restart()
        send(new, "SET greeting hello")
        send(old, "HSET page title 2")

    send(old, "HSET page title 1; FT.CREATE pages SCHEMA title TEXT")
    if loss.endswith("running"):
        once_caught_up(monkeypatch, lose)
    else:
        succeeds(run("--wait"))
        lose()
    succeeds(run("--wait"))
    assert (set(ask(new, "KEYS", "*")), len(ask(new, "FT._LIST"))) == ({b"page", b"greeting"}, 1)


@pytest.mark.parametrize("flush", ["FLUSHALL", "FLUSHDB", "SELECT 2; FLUSHDB"])
def test_a_flush_of_the_target_is_noticed_while_the_source_is_idle(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch, flush: str
) -> None:
    """The loss of only some imported keys counts as a client's deletion."""
    send(old, "SET page 1; SELECT 1; SET other 1")
    once_caught_up(monkeypatch, lambda: send(new, flush))
    if flush == "FLUSHDB":
        assert "in 1 key(s): 'page'." in fails(run("--wait"))
    else:
        succeeds(run("--wait"))
        assert_equal(data_of([old]), data_of([new]))


def test_a_refusal_does_not_cancel_the_new_copy_of_a_flushed_target(old: Server, new: Server, run: Import) -> None:
    send(old, "HSET page title 1; FT.CREATE pages SCHEMA title TEXT")
    succeeds(run("--wait"))
    send(old, "SET both 1")
    send(new, "FLUSHALL; SET both 2")
    assert "in 1 key(s): 'both'." in fails(run("--wait"))
    assert '"copied": 2' in succeeds(run("--wait", "--replace", "--json"))


def test_a_restarted_target_is_recognized_although_all_keys_have_changed(old: Server, new: Server, run: Import) -> None:
    send(old, "MSET a 1 b 1 c 1")
    succeeds(run("--wait"))
    send(new, "SAVE")
    send(old, "DEL c")
    succeeds(run("--wait"))
    new.restart()  # It has lost the deletion.
    send(old, "MSET a 2 b 2")
    succeeds(run("--wait"))
    assert_equal(data_of([old]), data_of([new]))


def test_a_running_import_repeats_what_a_restart_of_the_target_has_lost(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch
) -> None:
    verify = Following._verify

    async def with_a_loss(following: Following) -> None:
        send(new, "SAVE")
        send(old, "INCR a; DEL b; SET c 1")
        await verify(following)
        new.restart()
        await verify(following)

    send(old, "MSET a 1 b 1")
    monkeypatch.setattr(Following, "_verify", with_a_loss)
    succeeds(run("--wait"))
    assert_equal(data_of([old]), data_of([new]))


@pytest.mark.parametrize("is_same", [True, False])
def test_what_a_killed_run_was_writing_counts_as_imported_only_on_the_same_target(
    old: Server, new: Server, run: Import, tmp_path: Path, is_same: bool
) -> None:
    send(old, "MSET page 1 still 1")
    succeeds(run("--wait"))
    (record := ImportedKeys(tmp_path / "position.keys")).load()
    record.complete()
    record.claim([(0, b"page"), (0, b"still")])
    send(old, "SET page 3")
    send(new, "SET page 2; SAVE" if is_same else "MSET page 2 still other; SAVE")
    new.restart()
    (succeeds if is_same else fails)(run("--wait"))
    assert ask(new, "GET", "page") == (b"3" if is_same else b"2")


@pytest.mark.parametrize("has_lost", [False, True])
def test_a_source_with_a_new_history_deletes_keys_only_with_replace(
    old: Server, new: Server, run: Import, has_lost: bool
) -> None:
    send(old, "MSET a 1 b 1")
    succeeds(run("--wait"))
    old.restart()
    send(old, "SET a 2" if has_lost else "MSET a 2 b 1")
    for _ in range(2 * has_lost):
        assert "the last copy of 1 key(s): 'b'." in fails(run("--wait"))
        assert ask(new, "MGET", "a", "b") == [b"1", b"1"]
    succeeds(run("--wait", *["--replace"] * has_lost))
    assert_equal(data_of([old]), data_of([new]))


@pytest.mark.parametrize("work", ["GET balance", "INCR balance", "LPOP jobs"])
def test_an_import_after_the_cutover_undoes_and_deletes_nothing(
    old: Server, new: Server, run: Import, work: str
) -> None:
    send(old, "MSET balance 100 page 1; RPUSH jobs pay")
    succeeds(run("--hold", "60"))
    send(old, "CLIENT UNPAUSE; DEL page")
    send(new, work)
    before = data_of([new])
    for _ in range(2):
        (succeeds if work.startswith("GET") else fails)(run("--wait"))
        assert data_of([new]) == before


def test_two_servers_are_merged_with_the_default_position_files(old: Server, new: Server, tmp_path: Path) -> None:
    def bring_in(source: Server, *options: str) -> None:
        words = f"redis://{place(source)}", "--to", place(new), "--yes", *options
        done = run_admin("import", *words, XDG_STATE_HOME=str(tmp_path))
        assert done.returncode == 0, done.stderr

    with Node(save="", repl_diskless_sync_delay=0) as other:
        for source, name in ((old, "account"), (other, "cart")):
            send(source, f"MSET {name}:1 1 {name}:2 1")
            bring_in(source, "--wait")
            send(source, f"INCR {name}:1; DEL {name}:2")
        bring_in(old, "--hold", "60", "--replace")
        bring_in(other, "--hold", "60")
        assert_equal(data_of([old, other]), data_of([new]))


def test_a_vector_that_changes_between_two_runs_is_copied_again(new: Server, tmp_path: Path) -> None:
    with Redis88(save="", repl_diskless_sync_delay=0) as old:
        for number in (1, 9):
            send(old, f"VADD v VALUES 2 {number} 1 element")
            succeeds(bring(old, new, tmp_path, "--yes", "--wait"))
        assert_equal(data_of([old]), data_of([new]))


def test_an_index_of_the_target_gets_the_sources_synonyms_and_is_never_dropped(
    old: Server, new: Server, run: Import
) -> None:
    for server in (old, new):
        send(server, "FT.CREATE pages SCHEMA title TEXT")
    send(old, "FT.SYNUPDATE pages 1 car auto; FT.CREATE imported SCHEMA title TEXT")
    assert "keeps the search index 'pages'" in succeeds(run("--wait"))
    assert b"auto" in ask(new, "FT.SYNDUMP", "pages")
    succeeds(run("--wait"))
    send(old, "FT.DROPINDEX pages; FT.DROPINDEX imported")
    succeeds(run("--wait", "--replace"))
    assert ask(new, "FT._LIST") == ["pages"]


def test_what_a_compaction_rule_writes_counts_as_imported(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch
) -> None:
    verify = Following._verify

    async def later(following: Following) -> None:
        await forwarded(following, old, "TS.ADD raw 1 5; TS.ADD raw 20 5")
        send(old, "DEL raw sums")
        await verify(following)

    send(old, "SET a 1; TS.CREATE raw; TS.CREATE sums; TS.CREATERULE raw sums AGGREGATION sum 10")
    monkeypatch.setattr(rounds, "REST_SECONDS", 10**6)
    monkeypatch.setattr(Following, "_verify", later)
    succeeds(run("--wait"))
    assert ask(new, "KEYS", "*") == [b"a"]
