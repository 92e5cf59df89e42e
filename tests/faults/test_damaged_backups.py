"""A backup that was damaged by copying is either refused with the file's name, or restored whole.

SHARDKV_SEED chooses the data and the damage.
"""

import shutil
from collections.abc import Callable
from pathlib import Path
from random import Random

import pytest

from tests.support.any_cluster import any_cluster, place
from tests.support.backup_clusters import admin
from tests.support.mixed_writes import KINDS
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Node

pytestmark = [pytest.mark.wire, pytest.mark.long]


def damages(file: Path, earlier: Path, dice: Random) -> dict[str, Callable[[], object]]:
    """What can happen to a file. ``earlier`` has an earlier backup of the same cluster."""
    data, write = file.read_bytes(), file.write_bytes
    at = dice.randrange(len(data))
    sibling = dice.choice(sorted(set(file.parent.glob("*.rdb")) - {file}))
    return {
        "missing": file.unlink,
        "missing with another": lambda: (file.unlink(), sibling.unlink()),
        "empty": lambda: write(b""),
        "cut short": lambda: write(data[:at]),
        "allocated but not filled": lambda: write(data[:at].ljust(len(data), b"\0")),
        "resumed at the wrong place": lambda: write(data + data[at:]),
        "one bit flipped": lambda: write(data[:at] + bytes([data[at] ^ 1 << dice.randrange(8)]) + data[at + 1 :]),
        "copied as text": lambda: write(data.replace(b"\n", b"\r\n")),
        "saved with a byte order mark": lambda: write(b"\xef\xbb\xbf" + data),
        "not overwritten": lambda: shutil.copy(earlier / file.name, file),
        "overwritten by another": lambda: shutil.copy(sibling, file),
        "beside its earlier version": lambda: shutil.copy(earlier / file.name, file.with_stem(f"{file.stem} (1)")),
        "under a temporary name": lambda: file.rename(f"{file}.part"),
        "a dangling link": lambda: (file.unlink(), file.symlink_to("elsewhere")),
        "a folder": lambda: (file.unlink(), file.mkdir()),
        "beside the attributes of macOS": lambda: file.with_name(f"._{file.name}").write_bytes(b"\0\5\x16\7"),
    }


def test_a_damaged_backup_is_refused_or_restored_whole(tmp_path: Path, seed: int) -> None:
    print("seed", seed)
    dice = Random(seed)
    earlier, saved, copy = (tmp_path / name for name in ("earlier", "saved", "copy"))
    with any_cluster(Node, 3, cluster_databases=2) as cluster:
        first = place(cluster.nodes[0])
        for folder in (earlier, saved):
            for database in range(2):
                writes = [
                    words for tag in range(100) for words in dice.choice(KINDS)(dice, f"{{{tag}}}a", f"{{{tag}}}b")
                ]
                cluster.write([("SELECT", database), *writes])
            assert admin("backup", first, folder).exit_code == 0
        expected = data_of(cluster.nodes)
        for pattern in ["*.rdb", "nodes.json"] * 2:
            for damage in damages(saved / "nodes.json", earlier, dice):
                shutil.rmtree(copy, ignore_errors=True)
                file = dice.choice(sorted(shutil.copytree(saved, copy).glob(pattern)))
                damages(file, earlier, dice)[damage]()
                cluster.write([("FLUSHALL",)])
                checked = admin("check-backup", copy)
                planned, done = (admin("restore", first, copy, option) for option in ("--dry-run", "--yes"))
                print(file.name, damage, done.output)
                assert planned.exit_code == done.exit_code <= checked.exit_code
                for result in (checked, planned, done):
                    error = result.output.partition("Error: ")[2]
                    assert result.exit_code == 0 or file.stem in error or (file.name == "nodes.json" and "rdb" in error)
                assert_equal({} if done.exit_code else expected, data_of(cluster.nodes))
