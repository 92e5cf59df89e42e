"""Servers run in one folder, one after the other, with drawn options and steps. Each start of a node must load the
latest data, or refuse and change no file."""

import os
import shutil
from pathlib import Path
from random import Random

import pytest
from shardkv_node.disk.found_files import fingerprint
from shardkv_testing import ServerFault

from tests.released.released import LAST
from tests.support.oracle import Redis88
from tests.support.processes import Node, wait_for
from tests.support.replication import replication as info

pytestmark = [pytest.mark.wire, pytest.mark.extended]

RUNS = 7
NO_SAVE_POINTS = {"save": ""}
APPENDONLY = ({}, {}, {"appendonly": "yes"}, {"appendonly": "yes"}, {"appendonly": "no"})


def contents(folder: Path) -> dict[Path, bytes]:
    paths = (path for path in folder.rglob("*") if path.is_file() and path.suffix not in (".lock", ".log"))
    return {path: path.read_bytes() for path in paths}


class Story:
    """A folder, and the keys that its files must have."""

    def __init__(self, seed: int, home: Path) -> None:
        self.random = Random(seed)
        self.home, self.folder = home, home / "0"
        self.folder.mkdir(parents=True)
        self.told = [f"seed {seed}"]
        self.latest = self.snapshot = frozenset()
        self.backups: list[tuple[Path, frozenset]] = []
        self.has_foreign_snapshot = False  #: no node has seen it
        self.is_misleading = False  #: the time of that snapshot does not say whether it has the latest data

    def play(self) -> None:
        for _ in range(RUNS):
            self.run(self.random.choices([Node, Redis88, LAST], [15, 4, 1])[0])
            self.random.choice([self.copy_folder, self.put_backup, tuple, tuple, tuple])()

    # ---- between two runs

    def copy_folder(self) -> None:
        copy = self.random.choice([shutil.copy, shutil.copy2])
        self.told.append(f"the folder is copied by {copy.__name__}")
        target = self.home / str(len(self.told))
        files = sorted(path for path in self.folder.rglob("*") if path.is_file())
        for path in self.random.sample(files, len(files)):
            (copied := target / path.relative_to(self.folder)).parent.mkdir(parents=True, exist_ok=True)
            copy(path, copied)
        self.folder, self.is_misleading = target, self.has_foreign_snapshot

    def put_backup(self) -> None:
        if not self.backups:
            return
        (backup, keys), path = self.random.choice(self.backups), self.folder / "dump.rdb"
        records = "".join(record.read_text() for record in self.folder.glob("appendonlydir/*.snapshots"))
        if fingerprint(backup) == fingerprint(path) or fingerprint(backup) in records:
            return  # To a node, that is the same as touching its own snapshot.
        self.told.append(f"a backup with {sorted(keys)} is put in place")
        copy, before = self.random.choice([shutil.copy, shutil.copy2]), self.last_change()
        wait_for(lambda: copy(backup, path) and path.stat().st_ctime > before)  # The kernel's clock has coarse ticks.
        self.latest = self.snapshot = keys
        self.has_foreign_snapshot = True

    def last_change(self) -> float:
        return max(path.stat().st_ctime for path in self.folder.rglob("*"))

    # ---- one run

    def run(self, kind) -> None:
        self.kind = kind
        options = self.random.choice(APPENDONLY) | self.random.choice([{}, {}, {}, NO_SAVE_POINTS])
        self.told.append(f"{kind.__name__} starts with {options}")
        before, has_record = contents(self.folder), any(self.folder.glob("appendonlydir/*.snapshots"))
        # With everysec, a kill loses the writes that a server has postponed for a slow fsync.
        server = kind(dir=str(self.folder), rdbcompression="no", appendfsync="always", **options)
        try:
            server.start()
        except ServerFault as fault:
            self.check_refusal(str(fault), options, before)
            return
        passed_over = frozenset()
        if before.get(path := self.folder / "dump.rdb") != contents(self.folder).get(path):
            assert kind is not Node
            # It has saved at a FLUSHALL in the AOF. To a node, that looks like an empty backup which was put in place.
            self.snapshot, self.has_foreign_snapshot, self.is_misleading = frozenset(), True, True
        try:
            with server.client() as client:
                self.keys = frozenset(client.must("KEYS", "*"))
                self.has_changed = kind is not Node or path not in before  # A folder's first snapshot is news.
                if kind is Node:
                    passed_over = self.check_start(options, is_certain=has_record and not self.is_misleading)
                elif not self.has_files_with(self.latest):
                    self.latest = self.keys  # That empty snapshot has replaced the only copy.
                self.saves = "save" not in options
                self.has_foreign_saves = kind is not Node
                for _ in range(self.random.randrange(6)):
                    self.random.choice([self.write] * 4 + [self.save, self.switch_aof, self.rewrite, self.flush])(
                        client
                    )
            if self.random.random() < 0.5:
                self.told.append("it stops")
                server.terminate()
                if self.saves:
                    self.saved()
            else:
                self.told.append("it is killed")
        finally:
            server.kill()
        assert "Traceback" not in server.log
        assert self.has_files_with(passed_over)

    def check_refusal(self, text: str, options, before) -> None:
        self.told.append(f"it refuses: {text.splitlines()[-1]}")
        assert contents(self.folder) == before
        if options.get("appendonly") == "yes":
            assert "was put in place" in text
            assert self.has_foreign_snapshot
        else:
            assert "has writes that no snapshot has" in text

    def check_start(self, options, *, is_certain: bool) -> frozenset:
        """Returns the latest keys, if the node could not know that they are. Their files must then be kept."""
        self.told.append(f"it has {sorted(self.keys)}")
        if options == {"appendonly": "no"} | NO_SAVE_POINTS:
            assert self.keys == self.snapshot
            return frozenset() if self.latest == self.keys else self.latest
        assert self.keys == self.latest or not is_certain
        assert self.keys == self.latest or any(self.folder.glob("appendonlydir/*.manifest"))
        passed_over, self.latest = self.latest, self.keys
        self.has_foreign_snapshot = self.is_misleading = False
        return frozenset() if passed_over == self.keys else passed_over

    def has_files_with(self, keys: frozenset) -> bool:
        folders: dict[Path, bytes] = {}
        for path, data in contents(self.folder).items():
            folders[path.parent] = folders.get(path.parent, b"") + data
        return not keys or any(all(key in data for key in keys) for data in folders.values())

    # ---- steps

    def changed(self, client, keys: frozenset) -> None:
        self.keys, self.has_changed = keys, True
        if info(client, "persistence")["aof_enabled"] == "1":
            self.latest = keys

    def saved(self) -> None:
        self.snapshot = self.keys
        self.has_foreign_snapshot |= self.has_foreign_saves
        if self.has_changed:
            self.latest = self.keys

    def write(self, client) -> None:
        key = b"<%d>" % len(self.told)
        self.told.append(f"SET {key}")
        client.must("SET", key, 1)
        self.changed(client, self.keys | {key})

    def flush(self, client) -> None:
        self.told.append("FLUSHALL")
        client.must("FLUSHALL")
        self.has_changed = True
        if self.keys:
            self.changed(client, frozenset())
        if self.saves:
            self.saved()

    def save(self, client) -> None:
        self.told.append(command := self.random.choice(["SAVE", "BGSAVE"]))
        client.must(command)
        wait_for(lambda: info(client, "persistence")["rdb_bgsave_in_progress"] == "0")
        self.saved()
        backup = self.home / f"backup-{len(self.backups)}"
        self.backups.append((Path(shutil.copy2(self.folder / "dump.rdb", backup)), self.keys))

    def switch_aof(self, client) -> None:
        is_on = info(client, "persistence")["aof_enabled"] == "1"
        self.told.append(f"the AOF is switched {'off' if is_on else 'on'}")
        client.must("CONFIG", "SET", "appendonly", "no" if is_on else "yes")
        if not is_on:
            self.await_rewrite(client)

    def rewrite(self, client) -> None:
        if self.kind is LAST and info(client, "persistence")["aof_enabled"] == "0":
            return  # That release leaves the old incremental file, and replays it at its next start.
        self.told.append("BGREWRITEAOF")
        client.must("BGREWRITEAOF")
        self.await_rewrite(client)

    def await_rewrite(self, client) -> None:
        names = ("aof_rewrite_in_progress", "aof_rewrite_scheduled")
        wait_for(lambda: {info(client, "persistence")[name] for name in names} == {"0"}, 60)
        self.latest = self.keys


@pytest.mark.parametrize("number", [pytest.param(n, marks=pytest.mark.long if n >= 4 else ()) for n in range(1000)])
def test_each_start_has_the_latest_data_or_changes_nothing(number, tmp_path):
    story = Story(int(os.environ["SHARDKV_DRAWN_SEED"]) + number, tmp_path)
    try:
        story.play()
    finally:
        print(*story.told, sep="\n")
