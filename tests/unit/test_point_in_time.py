"""Cutting AOFs back to a second."""

from pathlib import Path

import pytest
from click.testing import CliRunner, Result
from shardkv_cli.commands.restore import restore
from shardkv_cli.files.check_aof import check_aof

from shardkv.persist.aof.records import UNTIMED, encode, timestamp

FLUSH = encode([[b"FLUSHALL"]])


def write(seconds: int) -> bytes:
    return timestamp(seconds) + encode([[b"MULTI"], [b"SET", b"k", b"\r\n#TS:1\r\n"], [b"MY.COMMAND"], [b"EXEC"]])


def aof(folder: Path, *files: bytes) -> list[Path]:
    """A base and incremental files, and last their manifest."""
    folder = folder / "appendonlydir"
    folder.mkdir(parents=True)
    paths = [folder / f"a.{number}.{'incr' if number else 'base'}.aof" for number in range(len(files))]
    for path, data in zip(paths, files, strict=True):
        path.write_bytes(data)
    lines = (f"file {path.name} seq {at + 1} type {'i' if at else 'b'}\n" for at, path in enumerate(paths))
    (folder / "a.manifest").write_text("".join(lines))
    return [*paths, folder / "a.manifest"]


def truncate(file: Path, time: object) -> Result:
    return CliRunner().invoke(check_aof, ["--truncate-to-timestamp", str(time), str(file)])


@pytest.mark.parametrize(
    ("time", "left"),
    [
        (100, [b"", b""]),
        (119, [write(110), b""]),
        ("1970-01-01T00:02:00Z", [write(110) + write(120), b""]),
        (130, [write(110) + write(120), write(130)]),
    ],
    ids=range(4),
)
def test_later_commands_are_removed_and_kept_in_backups(tmp_path: Path, time: object, left: list[bytes]) -> None:
    whole = [write(110) + write(120), write(130) + write(140)[:-3]]
    _, *increments, manifest = aof(tmp_path, write(100), *whole)
    assert truncate(manifest, time).exit_code == 0
    assert [path.read_bytes() for path in increments] == left
    for path, before, after in zip(increments, whole, left, strict=True):
        assert before == after or Path(f"{path}.backup").read_bytes() == before


@pytest.mark.parametrize(
    ("files", "time", "reason"),
    [
        ([write(100), write(110)], 99, "it has nothing earlier"),
        ([b"", encode([[b"FLUSHALL"]])], 99, "without aof-timestamp-enabled"),
        ([write(100), write(110) + UNTIMED + FLUSH], 115, "without aof-timestamp-enabled"),
        ([write(100), write(110) + UNTIMED + FLUSH + write(120)], 115, "without aof-timestamp-enabled"),
        ([write(100), FLUSH, write(120)], 115, "without aof-timestamp-enabled"),
        ([write(100), write(110) + b"garbage\r\n" + write(120)], 115, "valid up to byte"),
        ([write(100), write(110)], "yesterday", "neither Unix seconds nor a time"),
        ([write(100), write(110)], 10**15, "neither Unix seconds nor a time"),
    ],
    ids=range(8),
)
def test_one_refused_log_leaves_all_unchanged(tmp_path: Path, files: list[bytes], time: object, reason: str) -> None:
    paths = aof(tmp_path / "7000", write(1), write(200))[:-1] + aof(tmp_path / "7001", *files)[:-1]
    before = [path.read_bytes() for path in paths]
    result = CliRunner().invoke(restore, ["--at", str(time), str(tmp_path), "--yes"])
    assert result.exit_code != 0
    assert reason in result.output
    assert [path.read_bytes() for path in paths] == before


@pytest.mark.parametrize(("time", "left"), [(105, b""), (125, write(110) + UNTIMED + FLUSH + write(120))], ids=range(2))
def test_commands_without_timestamps_are_no_obstacle_at_other_times(tmp_path: Path, time: int, left: bytes) -> None:
    _, increment, manifest = aof(tmp_path, write(100), write(110) + UNTIMED + FLUSH + write(120) + write(130))
    assert truncate(manifest, time).exit_code == 0
    assert increment.read_bytes() == left
