"""An engine with an AOF on a simulated disk."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any, cast

import pytest
from shardkv_node.disk.aof import AppendOnly
from shardkv_node.disk.aof_loading import AofLoader
from shardkv_node.disk.durable_files import Disk
from shardkv_node.disk.own_files import OwnFiles
from shardkv_node.disk.saving_child import Outcome
from shardkv_node.disk.snapshots import Snapshots

from shardkv.config import Config
from tests.support.engine_client import EngineClient


class NoFork:
    """A fake saving child that works synchronously and reports its outcome on request."""

    def __init__(self) -> None:
        self.running: Any = None
        self.broken = False
        self._done: Callable[[Outcome], None] | None = None

    def start(self, kind: str, work: Callable[[Any], None], done: Any, *, total: int = 0, keep: Any = ()) -> Any:
        """See Children."""
        work(_Silent())
        self._done = done
        self.running = _Running(kind)
        return self.running

    def end(self) -> None:
        """Abort the child."""
        self.finish(ok=False, aborted=True)

    def finish(self, *, ok: bool = True, aborted: bool = False) -> None:
        """Report the child's outcome."""
        self.running = None
        if self._done is not None:
            done, self._done = self._done, None
            done(Outcome("aof", _pid(), ok and not self.broken, aborted, "it was broken", 0.1, 0))


class _Running:
    def __init__(self, kind: str) -> None:
        self.kind = kind
        self.pid = _pid()


class _Silent:
    def __call__(self, keys: int) -> None:
        """Ignore progress reports."""


def _pid() -> int:
    return os.getpid()


class Logged:
    """An engine with an AOF in a folder, on a disk of the test's choice."""

    def __init__(self, folder: Path, disk: Disk, policy: str = "always", preamble: bool = True) -> None:
        config = Config()
        config.assign(Config.dir, str(folder))
        config.set([(b"appendonly", b"yes")])
        config.assign(Config.appendfsync, policy)
        config.assign(Config.aof_use_rdb_preamble, preamble)
        self.kv = EngineClient(config=config)
        self.config = config
        self.told: list[str] = []
        self.children = cast(Any, NoFork())
        engine = self.kv.engine
        snapshots = Snapshots(engine, OwnFiles(engine, self._log, disk), self.children, self._log)
        self.log = AppendOnly(engine, snapshots, self.children, self._log, disk)
        self.log.open()
        self.log.begin_loading(self.log.folder)
        for _ in AofLoader(engine, self.log.folder, disk, self._log).steps():
            pass
        if engine.readiness.loading:
            engine.end_loading()
        snapshots.files.aof_loaded()
        with pytest.raises(StopIteration):  # Without a large base to write, the start needs no event loop.
            self.log.start(has_loaded_it=True).send(None)

    def _log(self, level: str, text: str) -> None:
        self.told.append(text)

    def do(self, *words: bytes | str | float) -> Any:
        """One request, with what a round does before its reply leaves."""
        reply = self.kv(*words)
        self.log.syncer.start()
        return reply

    def a_second_later(self) -> None:
        """Do the periodic fsync."""
        self.log.writer.flushing.next_sync = 0.0
        self.log.syncer.do_routine()

    def is_confirmed(self) -> bool:
        """Whether WAITAOF counts the last write as on disk."""
        self.log.syncer.confirm_if_clean()
        return bool(self.kv("WAITAOF", 0, 0, 0)[0])

    def digest(self) -> object:
        """The digest of all data."""
        return self.kv.contents()
