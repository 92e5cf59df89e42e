"""An import that a release has begun is resumed, although the records of 0.9.0 and 0.10.0 have no values."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest

from tests.released.released import V0_9, V0_10, V0_11, ReleasedNode
from tests.support.any_cluster import ask, place
from tests.support.backup_clusters import library
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Server
from tests.wire.admin.imports import Import, fails, files_in, new, old, overflow, run, send, succeeds

__all__ = ["new", "old", "run"]  # fixtures

pytestmark = [pytest.mark.wire, pytest.mark.extended]

#: 0.9.0 recorded the names of its keys only if the target had others.
BEGINNINGS = pytest.mark.parametrize(
    ("release", "shared"), [(V0_9, False), pytest.param(V0_9, True, marks=pytest.mark.long), (V0_10, False)]
)


def begin_with(release: type[ReleasedNode], shared: bool, old: Server, new: Server, folder: Path) -> None:
    send(old, "MSET a 1 b 1 c 1; RPUSH jobs pay")
    ask(old, "FUNCTION", "LOAD", library("a"))
    if shared:
        send(new, "SET own 1")
    words = ["import", f"redis://{place(old)}", "--to", place(new), "--position", str(folder / "position")]
    command = [*release.command()[:-1], "shardkv_cli.admin", *words, "--yes", "--wait", *["--replace"] * shared]
    subprocess.run(command, check=True, cwd="/")
    assert "alone" in json.loads((folder / "position").read_text())
    send(new, "SET own 1")


@BEGINNINGS
def test_it_resumes_unless_a_client_has_written(
    release: type[ReleasedNode], shared: bool, old: Server, new: Server, run: Import, tmp_path: Path
) -> None:
    begin_with(release, shared, old, new, tmp_path)
    send(old, "INCR a; DEL b")
    ask(old, "FUNCTION", "LOAD", "REPLACE", f"{library('a')} -- newer")
    send(new, "INCR c; LPOP jobs")
    files = files_in(tmp_path)
    assert "in 2 key(s): 'c', 'jobs'." in fails(run("--wait"))
    assert files_in(tmp_path) == files  # The version that began the import can go on with it.
    send(new, "DECR c; RPUSH jobs pay")
    for _ in range(2):
        assert '"copied": 0' in succeeds(run("--wait", "--json"))
        assert ask(new, "GET", "own") == b"1"
        assert_equal(data_of([old]), {name: value for name, value in data_of([new]).items() if name[1] != b"own"})
        assert ask(new, "FUNCTION", "LIST", "WITHCODE") == ask(old, "FUNCTION", "LIST", "WITHCODE")
        send(old, "INCR a; DEL c")


@pytest.mark.long
@BEGINNINGS
@pytest.mark.parametrize("gap", ["flush", "overflow"])
def test_it_deletes_only_the_keys_whose_names_were_recorded(
    release: type[ReleasedNode], shared: bool, gap: str, old: Server, new: Server, run: Import, tmp_path: Path
) -> None:
    begin_with(release, shared, old, new, tmp_path)
    has_names = (tmp_path / "position.keys").exists()
    send(old, "FLUSHALL")
    if gap == "overflow":
        overflow(old)
    said = succeeds(run("--wait", *["--replace"] * (gap == "overflow")))
    assert f"keeps {1 if has_names else 5} key(s)" in said
    assert (ask(new, "EXISTS", "own"), ask(new, "EXISTS", "a")) == (1, not has_names)


def test_the_values_that_0_11_has_recorded_still_count(old: Server, new: Server, run: Import, tmp_path: Path) -> None:
    send(old, "MSET a 1 b 1 c 1 gone 1; SADD tags x y; XADD events 1 f v; SET session 1 EX 9999")
    words = ["import", f"redis://{place(old)}", "--to", place(new), "--position", str(tmp_path / "position")]
    subprocess.run([*V0_11.command()[:-1], "shardkv_cli.admin", *words, "--yes", "--wait"], check=True, cwd="/")
    send(old, "INCR a; INCR c; DEL gone; SADD tags z; XADD events 2 f v; PERSIST session")
    send(new, "SET c 7; DEL b; SREM tags x; SADD tags x; XCFGSET events IDMP-MAXSIZE 5")  # Only two values differ.
    files = files_in(tmp_path)
    assert "in 2 key(s): 'b', 'c'." in fails(run("--wait"))
    assert files_in(tmp_path) == files
    send(new, "MSET b 1 c 1")
    for _ in range(2):
        assert '"copied": 0' in succeeds(run("--wait", "--json"))
        assert_equal(data_of([old]), data_of([new]))
        send(old, "DEL b; INCR a")
