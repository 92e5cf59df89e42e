"""A live import changes only what it has written or was told to replace, on a target that it recognizes."""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest
from shardkv_cli.cluster.view import parse_info
from shardkv_cli.live import imported_keys, plan, rounds
from shardkv_cli.live.following import Following
from shardkv_cli.live.imported_keys import ImportedKeys
from shardkv_cli.live.position import locked
from shardkv_cli.waiting import until

from tests.properties.test_backup import library
from tests.support.any_cluster import any_cluster, ask
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Node, Server, wait_for
from tests.wire.admin.test_live_import_comparison import Import, fails, new, old, overflow, run, send, succeeds
from tests.wire.admin.test_live_import_refusals import bring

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


def libraries(server: Server) -> set[bytes]:
    return {entry[1] for entry in ask(server, "FUNCTION", "LIST")}


def edit_position(folder: Path, **changes: object) -> None:
    path = folder / "position"
    document = json.loads(path.read_text()) | changes
    path.write_text(json.dumps({name: value for name, value in document.items() if value is not None}))


@pytest.mark.parametrize("work", ["DECRBY balance 30", "LPOP jobs", "FLUSHALL"])
def test_a_target_in_use_stops_the_import_before_it_writes(old: Server, new: Server, run: Import, work: str) -> None:
    send(old, "SET balance 100; RPUSH jobs pay")
    succeeds(run("--wait"))
    send(new, work)
    send(old, "SET straggler 1; SELECT 5; SET cached 1; FLUSHDB")
    ask(old, "FUNCTION", "LOAD", library("a"))
    before = data_of([new])
    assert "the source's writes do not explain" in fails(run("--wait"))
    assert (data_of([new]), libraries(new)) == (before, set())
    assert "same command without --replace" in succeeds(run("--wait", "--replace"))
    assert_equal(data_of([old]), data_of([new]))
    assert libraries(new) == {b"liba"}


def test_no_shard_writes_before_all_have_compared(new: Server, tmp_path: Path) -> None:
    with any_cluster(Node, 2) as old:
        old.write([("SET", f"{{a}}{number}", 1) for number in range(3000)])
        succeeds(bring(old.nodes[0], new, tmp_path, "--yes", "--wait"))
        old.write([("SET", "b", 1)])  # in the other shard
        send(new, "SET {a}own 1")
        fails(bring(old.nodes[0], new, tmp_path, "--yes", "--wait"))
        assert not ask(new, "EXISTS", "b")
        send(new, "DEL {a}own")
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
    if had_keys:
        succeeds(run("--wait", "--replace"))
    else:
        assert "the key 'own', which the source lacks" in fails(run("--wait"))
    assert (ask(new, "KEYS", "*"), libraries(new)) == ([b"own"], {b"libown"})


@pytest.mark.parametrize("kind", ["key", "function library", "search index"])
def test_the_source_does_not_overwrite_what_a_client_of_the_target_has_made(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    def make(server: Server) -> None:
        if kind == "key":
            send(server, f"RPUSH both {server.port}")
        elif kind == "function library":
            ask(server, "FUNCTION", "LOAD", f"{library('a')} -- {server.port}")
        else:
            send(server, "FT.CREATE both SCHEMA name TEXT" + "; FT.DROPINDEX both" * (server is old))

    def contents() -> object:
        return data_of([new]), ask(new, "FUNCTION", "LIST", "WITHCODE"), ask(new, "FT._LIST")

    own = []
    once_caught_up(monkeypatch, lambda: (make(new), own.append(contents()), make(old)))
    assert f"the source has written the {kind}" in fails(run("--wait"))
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


@pytest.mark.parametrize("edits", [{"followed": False, "parts": []}, {"followed": False}, {"alone": False}])
@pytest.mark.parametrize("has_ids", [True, False])
def test_a_position_file_does_not_apply_to_another_server(
    old: Server, new: Server, run: Import, tmp_path: Path, edits: dict[str, object], has_ids: bool
) -> None:
    send(old, "SET page 1")
    succeeds(run("--wait"))
    edit_position(tmp_path, **edits, **({} if has_ids else {"servers": None}))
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


def test_a_position_file_of_0_9_resumes(
    old: Server, new: Server, run: Import, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def as_of_0_9() -> None:
        edit_position(tmp_path, servers=None)
        (tmp_path / "position.keys").unlink()

    send(old, "MSET a 1 b 1 c 1")
    succeeds(run("--wait"))
    as_of_0_9()
    send(old, "INCR a; DEL b")
    assert json.loads(run("--wait", "--json").stdout)["copied"] == 0
    assert_equal(data_of([old]), data_of([new]))
    as_of_0_9()
    send(old, "DEL c")
    overflow(old)
    monkeypatch.setattr(plan, "time", lambda: (tmp_path / "position").stat().st_mtime)  # It has just been saved.
    wait_for(lambda: int(parse_info(ask(new, "INFO").decode())["uptime_in_seconds"]) > 1, 60)
    succeeds(run("--wait", "--replace"))
    assert_equal(data_of([old]), data_of([new]))


def test_the_record_does_not_grow_with_keys_that_come_and_go(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(imported_keys, "DELETED_MAX", 5)
    record = ImportedKeys(path := tmp_path / "keys")
    record.complete()
    record.add([(0, b"stays")])
    for number in range(100):
        record.add([name := (0, b"%d" % number)])
        record.discard(name)
    assert (name in record, record.has_written(name), record.has_written((0, b"0"))) == (False, True, False)
    assert path.stat().st_size < 20 * 16
    (later := ImportedKeys(path)).load()
    assert (0, b"stays") in later


def test_two_imports_do_not_share_a_position_file(run: Import, tmp_path: Path) -> None:
    lock = locked(tmp_path / "position")
    assert "another import uses" in fails(run("--wait"))
    lock.release()
    succeeds(run("--wait"))


def test_a_change_that_the_last_run_did_not_compare_explains_a_difference(
    old: Server, new: Server, run: Import, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A command such as TOPK.ADD can have another result on each server."""

    async def end_without_comparing(following: Following) -> None:
        send(old, "INCR counter")
        offset = int(parse_info(ask(old, "INFO").decode())["master_repl_offset"])
        await until("the target has the change", partial(following._gauges[0].carrier.has, offset))

    send(old, "SET counter 1")
    monkeypatch.setattr(rounds, "REST_SECONDS", 10**6)
    monkeypatch.setattr(Following, "_verify", end_without_comparing)
    assert "interrupted" in fails(run("--wait"))
    monkeypatch.undo()
    send(new, "SET counter 7")
    succeeds(run("--wait"))
    assert ask(new, "GET", "counter") == b"2"


def test_a_count_that_the_source_has_cached_explains_a_difference(old: Server, new: Server, run: Import) -> None:
    send(old, "PFADD visitors a")
    succeeds(run("--wait"))
    send(old, "PFCOUNT visitors")
    succeeds(run("--wait"))
    assert ask(new, "GET", "visitors") == ask(old, "GET", "visitors")
