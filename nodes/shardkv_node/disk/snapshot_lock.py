"""Keeps nodes that share a folder from overwriting each other's files.

A node locks the name of its snapshot, and writes its port into the lock file. A second node then takes names that
contain its own port, such as ``dump.port-7001.rdb``. The lock file of that name tells its later starts to do the same.
"""

import errno
import os
from collections.abc import Callable
from pathlib import Path
from typing import Final

from shardkv.config import Config
from shardkv.config.derivation import demands_aof
from shardkv.persist.aof.manifest import Manifest

from ..process import clock
from .durable_files import FileLock, lock_path
from .found_files import read_record

#: How long a start waits for a node with the same port, which frees its port before it saves for the last time.
WAIT_SECONDS: Final = 10.0
_POLL_SECONDS: Final = 0.02


def _owner_of(port: int) -> str:
    return f"port-{port}"


class SnapshotLock:
    """The lock of one node. ``log(level, text)`` writes a line."""

    def __init__(self, config: Config, log: Callable[[str, str], None]) -> None:
        self._config = config
        self._log = log
        self._lock: FileLock | None = None
        self._locked: Path | None = None
        self.is_aof_name_fixed = False  #: the node has used its AOF

    @property
    def _path(self) -> Path:
        return Path(self._config.dir, self._config.dbfilename)

    @property
    def _owner(self) -> str:
        port = self._config.port or self._config.tls_port
        return _owner_of(port) if port else Path(self._config.unixsocket).name

    def _own_name(self, name: str) -> str:
        stem, suffix = os.path.splitext(name)
        return f"{stem}.{self._owner}{suffix}"

    def find_earlier_names(self) -> None:
        """Use the names with the port again, if an earlier start has taken them. A replica also leaves the usual names
        to its primary while that is stopped, or both would end up empty."""
        own = self._path.with_name(self._own_name(self._config.dbfilename)) if self._config.dbfilename else None
        if own is not None and (os.path.isfile(own) or os.path.isfile(lock_path(own))):
            self._take_own_names("as at an earlier start")
        elif own is not None and self._config.replicaof is not None:
            primary = _owner_of(self._config.replicaof[1])
            if FileLock.holder_of(self._path) == primary != self._owner:
                self._take_own_names(f"because {self._path} belongs to its primary")

    def claim(self, wait_seconds: float = 0.0) -> None:
        """Lock the snapshot's name, or else one with the port. Raises OSError if a node with this port has the lock."""
        deadline = clock.stopwatch() + wait_seconds
        while self._config.dbfilename and not self._try_lock():
            holder = FileLock.holder_of(self._path)
            if holder not in (self._owner, ""):
                self._take_own_names(f"because the node of {holder} uses {self._path}")
            elif clock.stopwatch() < deadline:
                clock.sleep(_POLL_SECONDS)
            else:
                reason = f"another node with the same port uses {self._path}. Give each node its own dir or dbfilename"
                raise OSError(errno.EBUSY, reason)

    def _try_lock(self) -> bool:
        if self._locked == self._path:
            return True
        try:
            lock = FileLock(self._path, self._owner)
        except BlockingIOError:
            return False
        except OSError:
            return True  # The folder is read-only, or has no locks. A save reports its own errors.
        self.release()
        self._lock, self._locked = lock, self._path
        return True

    def _take_own_names(self, reason: str) -> None:
        config = self._config
        usual_snapshot = config.dbfilename
        config.derive(Config.dbfilename, self._own_name(usual_snapshot))
        if self._needs_own_aof_name(usual_snapshot):
            config.derive(Config.appendfilename, self._own_name(config.appendfilename))
        self._log("warning", f"This node's files are {config.dbfilename} and {config.appendfilename}, {reason}.")

    def _needs_own_aof_name(self, usual_snapshot: str) -> bool:
        """A node with ``appendonly yes`` stays with the AOF of the usual name, unless that is another node's."""
        config = self._config
        if self.is_aof_name_fixed or not all(map(config.is_default, (Config.appendfilename, Config.appenddirname))):
            return False
        usual = Path(config.dir, config.appenddirname, config.appendfilename)
        if not demands_aof(config) or os.path.isfile(usual.with_name(Manifest(self._own_name(usual.name)).file_name)):
            return True
        if FileLock.is_held(usual):
            return False  # The node will refuse to start, since it was told to write this AOF.
        record = read_record(config)
        has_aof = os.path.isfile(usual.with_name(Manifest(usual.name).file_name))
        return not has_aof or (record is not None and record.dbfilename not in (usual_snapshot, config.dbfilename))

    def release(self) -> None:
        """Let another node have the name."""
        if self._lock is not None:
            self._lock.release()
        self._lock = self._locked = None
