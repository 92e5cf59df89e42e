"""``shardkv-admin check-aof`` reports where and why a file is damaged, and repairs only on request."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner, Result
from shardkv_cli.admin import main
from shardkv_cli.files import check_aof
from shardkv_node.disk.durable_files import FileLock

from shardkv.persist.aof.records import encode, timestamp

SET_A = encode([[b"SET", b"a", b"1"]])
SET_B = encode([[b"SET", b"b", b"2"]])
MULTI, EXEC = encode([[b"MULTI"]]), encode([[b"EXEC"]])
SNAPSHOT = b"REDIS0010\xfe\x00\x00\x01k\x01v\xff" + bytes(8)


def _check(*words: str | Path, typed: str = "") -> Result:
    return CliRunner().invoke(main, ["check-aof", *map(str, words)], input=typed)


def _log(folder: Path, *parts: bytes) -> tuple[Path, list[Path]]:
    """A manifest and its files: a base, then increments."""
    paths = []
    lines = []
    for number, content in enumerate(parts):
        name = f"a.aof.{number}.incr.aof" if number else "a.aof.1.base.rdb"
        paths.append(folder / name)
        paths[-1].write_bytes(content)
        lines.append(f"file {name} seq {number or 1} type {'i' if number else 'b'}\n")
    manifest = folder / "a.aof.manifest"
    manifest.write_text("".join(lines))
    return manifest, paths


def test_a_valid_aof_is_reported_file_by_file(tmp_path: Path) -> None:
    manifest, [base, first, last] = _log(tmp_path, SNAPSHOT, SET_A, timestamp(7) + MULTI + SET_B + EXEC)
    result = _check(manifest)
    assert result.exit_code == 0
    assert result.output.splitlines() == [
        f"{base}: {len(SNAPSHOT)} bytes, 1 keys in a snapshot, 0 commands: sound",
        f"{first}: {len(SET_A)} bytes, 1 commands: sound",
        f"{last}: {last.stat().st_size} bytes, 3 commands: sound",
        f"{manifest} is valid.",
    ]


@pytest.mark.parametrize(
    ("tail", "reason"),
    [
        (SET_B[:-1], "the file ends within a command"),
        (MULTI + SET_B, "the file ends within a transaction"),
        (MULTI + SET_B[:9], "the file ends within a command"),
        (b"garbage" + SET_B, "expected '*' and a number, found b'garbage*3'"),
        (SET_B.replace(b"$1\r\n2", b"$999\r\n2") + SET_B, "a command is longer than the file"),
    ],
)
def test_damage_of_the_last_file_is_cut_off_if_configured_and_a_copy_kept(
    tmp_path: Path, tail: bytes, reason: str
) -> None:
    manifest, [*_, path] = _log(tmp_path, SNAPSHOT, SET_A + tail)
    result = _check(manifest)
    assert result.exit_code == 1
    assert f"valid up to byte {len(SET_A)} ({len(tail)} bytes after it); at byte" in result.output
    assert reason in result.output
    assert path.read_bytes() == SET_A + tail

    refused = _check("--fix", manifest, typed="n\n")
    assert refused.exit_code == 1
    assert path.read_bytes() == SET_A + tail

    fixed = _check("--fix", "--yes", manifest)
    assert fixed.exit_code == 0
    assert path.read_bytes() == SET_A
    assert path.with_name(f"{path.name}.backup").read_bytes() == SET_A + tail
    assert _check(manifest).exit_code == 0


def test_a_copy_never_replaces_an_older_one(tmp_path: Path) -> None:
    path = tmp_path / "single.aof"
    for number, tail in enumerate((b"*", b"*1")):
        path.write_bytes(SET_A + tail)
        assert _check("--fix", "--yes", path).exit_code == 0
        assert (tmp_path / f"single.aof.backup{f'-{number}' if number else ''}").read_bytes() == SET_A + tail


def test_a_file_that_others_follow_is_not_cut(tmp_path: Path) -> None:
    manifest, [_, path, _] = _log(tmp_path, SNAPSHOT, SET_A + SET_B[:-1], SET_A)
    result = _check("--fix", "--yes", manifest)
    assert result.exit_code == 1
    assert f"{path} can't be repaired: it is not the last file" in result.output
    assert path.read_bytes() == SET_A + SET_B[:-1]


def test_a_damaged_snapshot_is_not_cut(tmp_path: Path) -> None:
    path = tmp_path / "base.rdb"
    damaged = SNAPSHOT[:-8] + bytes(range(1, 9)) + SET_A
    path.write_bytes(damaged)
    result = _check("--fix", "--yes", path)
    assert result.exit_code == 1
    assert "its RDB preamble is damaged" in result.output
    assert path.read_bytes() == damaged


def test_commands_may_follow_a_snapshot(tmp_path: Path) -> None:
    path = tmp_path / "single.aof"
    path.write_bytes(SNAPSHOT + SET_A + SET_B[:5])
    assert f"valid up to byte {len(SNAPSHOT + SET_A)}" in _check(path).output


def test_programs_get_one_document(tmp_path: Path) -> None:
    manifest, [base, path] = _log(tmp_path, SNAPSHOT, SET_A + b"*")
    result = _check("--json", manifest)
    assert result.exit_code == 1
    document = json.loads(result.output)
    assert document["files"] == [
        {"file": str(base), "size": 25, "sound_up_to": 25, "keys": 1, "commands": 0, "error": None},
        {
            "file": str(path),
            "size": len(SET_A) + 1,
            "sound_up_to": len(SET_A),
            "keys": 0,
            "commands": 1,
            "error": {"offset": len(SET_A), "reason": "the file ends within a command", "torn": True},
        },
    ]


def test_an_unreadable_file_is_reported_in_one_line(tmp_path: Path) -> None:
    manifest, [base, _] = _log(tmp_path, SNAPSHOT, SET_A)
    base.unlink()
    assert _check(manifest).output == f"Error: {base}: No such file or directory\n"
    manifest.write_text("nonsense\n")
    told = "line 1: Invalid AOF manifest file format, expected key-value pairs"
    assert _check(manifest).output == f"Error: {manifest} is not a valid manifest: {told}\n"


def test_a_command_of_a_module_is_not_verified_and_never_cut_off(tmp_path: Path) -> None:
    whole = encode([[b"MARKS.SET", b"a"]]) + SET_B
    manifest, [_, path] = _log(tmp_path, SNAPSHOT, whole)
    for words in ([], ["--fix", "--yes"]):
        result = _check(manifest, *words)
        assert (result.exit_code, "--fix" in result.output, path.read_bytes()) == (3, False, whole)
        assert "could not be verified, because these commands are not built in: 'MARKS.SET'" in result.output
    assert json.loads(_check("--json", manifest).stdout)["files"][1]["unknown_commands"] == ["MARKS.SET"]
    path.write_bytes(whole + SET_A[:-1])
    assert _check(manifest).exit_code == 1
    assert (_check("--fix", "--yes", manifest).exit_code, path.read_bytes()) == (0, whole)


@pytest.mark.skipif(not shutil.which("unshare"), reason="it needs Linux's mount namespaces")
def test_the_file_of_a_server_in_a_container_is_not_cut(tmp_path: Path) -> None:
    """Redis holds no lock, and knows its volume by a path that does not exist on the host."""
    volume, inside = tmp_path / "volume", tmp_path / "data"
    for folder in (volume, inside):
        folder.mkdir()
    (path := volume / "appendonly.aof").write_bytes(SET_A + b"*")
    script = 'mount --bind "$0" "$1" && exec 3>>"$1/appendonly.aof" && echo open && read line'
    words = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, volume, inside]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        if not server.stdout.readline():
            pytest.skip("this user may not create a mount namespace")
        assert "is in use: stop its node" in _check("--fix", "--yes", path).output
    assert (_check("--fix", "--yes", path).exit_code, path.read_bytes()) == (0, SET_A)


def test_the_files_of_a_running_node_are_not_cut(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    manifest, [_, path] = _log(tmp_path, SNAPSHOT, SET_A + b"*")
    locks = [FileLock(manifest)]
    for file in (manifest, path):
        assert "is in use: stop its node" in _check("--fix", file).output
    locks.pop().release()
    monkeypatch.setattr(check_aof, "confirmed", lambda *_, yes: locks.append(FileLock(manifest)))
    assert "is in use: stop its node" in _check("--fix", manifest).output
    locks.pop().release()
    monkeypatch.setattr(check_aof, "confirmed", lambda *_, yes: path.write_bytes(SET_A + SET_B))
    assert "has changed since it was read" in _check("--fix", manifest).output
    assert path.read_bytes() == SET_A + SET_B


def test_the_valid_files_of_a_running_node_need_no_repair(tmp_path: Path) -> None:
    manifest, _ = _log(tmp_path, SNAPSHOT, SET_A)
    lock = FileLock(manifest)
    result = _check("--fix", "--yes", manifest)
    lock.release()
    assert (result.exit_code, "is valid" in result.output) == (0, True)


def test_a_running_node_in_the_same_directory_does_not_prevent_a_repair(tmp_path: Path) -> None:
    (folder := tmp_path / "appendonlydir").mkdir()
    manifest, [_, path] = _log(folder, SNAPSHOT, SET_A + b"*")
    locks = [FileLock(tmp_path / "nodes-7001.conf"), FileLock(folder / "b.aof.manifest")]
    result = _check("--fix", "--yes", manifest)
    for lock in locks:
        lock.release()
    assert (result.exit_code, path.read_bytes()) == (0, SET_A)


def test_an_aof_that_is_cut_no_longer_counts_as_whole(tmp_path: Path) -> None:
    manifest, _ = _log(tmp_path, SNAPSHOT, SET_A + b"garbage" + SET_B)
    for name in ("a.aof.whole", "other.aof.whole"):
        (tmp_path / name).touch()
    assert _check(manifest, "--fix", "--yes").exit_code == 0
    assert [note.name for note in tmp_path.glob("*.whole")] == ["other.aof.whole"]
