"""Records which keys an import has written to a target that also has keys of its own. It deletes no others."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from hashlib import blake2b
from pathlib import Path
from typing import Final

from shardkv_node.disk.durable_files import write_atomically
from shardkv_node.platforms import sync

from ..exits import Failure
from .changes import Name

_HASH_BYTES: Final = 16


def record_path(position: Path) -> Path:
    """The file beside a position file that has a hash of each imported key's name."""
    return position.with_name(f"{position.name}.keys")


def _hash(name: Name) -> bytes:
    return blake2b(b"%d %b" % name, digest_size=_HASH_BYTES).digest()


class ImportedKeys:
    """A set of key names that outlives the process, if it has a ``path``. The methods raise Failure on disk errors.

    A deleted key stays in the set, because a failover of the target can bring it back.
    """

    def __init__(self, path: Path | None = None) -> None:
        self._path = path
        self._hashes: set[bytes] = set()
        #: Versions before 0.9.0 kept no record. Theirs is rebuilt while all keys are compared, and saved afterwards.
        self.is_complete = False

    def __contains__(self, name: Name) -> bool:
        return _hash(name) in self._hashes

    def load(self) -> None:
        """Read the record of the earlier runs, if there is one."""
        if self._path is None or not self._path.exists():
            return
        with self._disk_errors(), self._path.open("r+b") as file:
            while len(entry := file.read(_HASH_BYTES)) == _HASH_BYTES:
                self._hashes.add(entry)
            file.truncate(file.tell() - len(entry))  # a run was killed while it wrote
        self.is_complete = True

    def complete(self) -> None:
        """Save the set, which now has all imported keys."""
        if self._path is not None and not self.is_complete:
            with self._disk_errors():
                write_atomically(self._path, b"".join(self._hashes), 0o600)
        self.is_complete = True

    def add(self, names: Iterable[Name]) -> None:
        """Record keys before they are written to the target."""
        new = set(map(_hash, names)) - self._hashes
        self._hashes |= new
        if new and self.is_complete and self._path is not None:
            with self._disk_errors(), self._path.open("ab") as file:
                file.write(b"".join(new))
                file.flush()
                sync(file.fileno())

    @contextmanager
    def _disk_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise Failure(f"the imported keys cannot be recorded in {self._path}: {error.strerror}") from None


class AllKeys(ImportedKeys):
    """A target that was empty at first needs no record: each of its keys counts as imported."""

    def __init__(self) -> None:
        super().__init__()
        self.is_complete = True

    def __contains__(self, name: Name) -> bool:
        return True

    def add(self, names: Iterable[Name]) -> None:
        pass
