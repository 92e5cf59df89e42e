"""An import that 0.12.0 has begun or converted is resumed, and one of an earlier release is refused by name."""

import subprocess
from pathlib import Path

import pytest

from tests.released.released import V0_10, V0_11, V0_12, ReleasedNode
from tests.support.any_cluster import ask, place
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Server
from tests.wire.admin.imports import Import, fails, files_in, new, old, run, send, succeeds

__all__ = ["new", "old", "run"]  # fixtures

pytestmark = [pytest.mark.wire, pytest.mark.extended]


def import_with(release: type[ReleasedNode], old: Server, new: Server, folder: Path, *options: str) -> None:
    words = ["import", f"redis://{place(old)}", "--to", place(new), "--position", str(folder / "position"), "--yes"]
    subprocess.run([*release.command()[:-1], "shardkv_cli.admin", *words, *options], check=True, cwd="/")


@pytest.mark.parametrize("release", [pytest.param(V0_10, marks=pytest.mark.long), V0_11])
def test_an_older_import_is_refused_until_0_12_has_converted_it(
    release: type[ReleasedNode], old: Server, new: Server, run: Import, tmp_path: Path
) -> None:
    send(old, "MSET a 1 b 1 c 1 gone 1; SADD tags x y; XADD events 1 f v; SET session 1 EX 9999")
    import_with(release, old, new, tmp_path, "--wait")
    files = files_in(tmp_path)
    for options in (["--wait"], ["--wait", "--replace"], ["--dry-run"]):
        assert "run it once with 0.12.0" in fails(run(*options))
    assert files_in(tmp_path) == files
    import_with(V0_12, old, new, tmp_path, "--wait")
    send(old, "INCR a; INCR c; DEL gone; SADD tags z; XADD events 2 f v; PERSIST session")
    send(new, "SET c 7; DEL b; SREM tags x; SADD tags x; XCFGSET events IDMP-MAXSIZE 5")  # Only two values differ.
    assert "in 2 key(s): 'b', 'c'." in fails(run("--wait"))
    send(new, "MSET b 1 c 1")
    for _ in range(2):
        assert '"copied": 0' in succeeds(run("--wait", "--json"))
        assert_equal(data_of([old]), data_of([new]))
        send(old, "DEL b; INCR a")


def test_an_import_after_an_older_cutover_brings_no_deleted_key_back(
    old: Server, new: Server, run: Import, tmp_path: Path
) -> None:
    send(old, "MSET a 1 b 1")
    import_with(V0_11, old, new, tmp_path, "--hold", "60")
    send(new, "DEL a")
    assert "before 0.12.0" in fails(run("--wait"))
    assert ask(new, "KEYS", "*") == [b"b"]
