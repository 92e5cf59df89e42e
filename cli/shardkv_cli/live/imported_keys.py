"""Records which keys an import has written to its target. All others there count as the target's own."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from hashlib import blake2b
from itertools import chain
from pathlib import Path
from typing import Final

from shardkv_node.disk.durable_files import write_atomically
from shardkv_node.platforms import sync

from ..exits import Failure
from .changes import Name

_HASH_BYTES: Final = 16
#: How many deleted keys are remembered, because a failover of the target can bring them back.
DELETED_MAX: Final = 100_000


def record_path(position: Path) -> Path:
    """The file beside a position file that has a hash of each imported key's name."""
    return position.with_name(f"{position.name}.keys")


def _hash(name: Name) -> bytes:
    return blake2b(b"%d %b" % name, digest_size=_HASH_BYTES).digest()


def fingerprint(name: Name) -> str:
    """Stands for a key's name in the position file."""
    return _hash(name).hex()


class ImportedKeys:
    """A set of key names that outlives the process, if it has a ``path``. The methods raise Failure on disk errors."""

    def __init__(self, path: Path | None = None) -> None:
        self._path = path
        self._hashes: set[bytes] = set()
        self._deleted: OrderedDict[bytes, None] = OrderedDict()
        self._saved = 0  #: the entries in the file
        #: Versions before 0.9.0 kept no record, and 0.9.0 kept none for a target that was empty. Theirs is rebuilt
        #: while all keys are compared, and saved afterwards.
        self.is_complete = False

    def __contains__(self, name: Name) -> bool:
        return _hash(name) in self._hashes

    def has_written(self, name: Name) -> bool:
        """Whether a key is in the set, or has left it recently."""
        return (entry := _hash(name)) in self._hashes or entry in self._deleted

    def load(self) -> None:
        """Read the record of the earlier runs, if there is one."""
        if self._path is None or not self._path.exists():
            return
        with self._disk_errors(), self._path.open("r+b") as file:
            while len(entry := file.read(_HASH_BYTES)) == _HASH_BYTES:
                self._hashes.add(entry)
                self._saved += 1
            file.truncate(file.tell() - len(entry))  # a run was killed while it wrote
        self.is_complete = True

    def complete(self) -> None:
        """Save the set, which now has all imported keys."""
        if not self.is_complete:
            self._rewrite()
        self.is_complete = True

    def add(self, names: Iterable[Name]) -> None:
        """Record keys before they are written to the target."""
        new = set(map(_hash, names)) - self._hashes
        self._hashes |= new
        if not (new and self.is_complete and self._path is not None):
            return
        self._saved += len(new)
        if self._saved > 2 * (len(self._hashes) + DELETED_MAX):
            self._rewrite()
            return
        with self._disk_errors(), self._path.open("ab") as file:
            file.write(b"".join(new))
            file.flush()
            sync(file.fileno())

    def discard(self, name: Name) -> None:
        """Neither side has a key any more. If a client of the target creates it, it is the target's own."""
        if (entry := _hash(name)) in self._hashes:
            self._hashes.remove(entry)
            self._deleted[entry] = None
            self._deleted.move_to_end(entry)
            if len(self._deleted) > DELETED_MAX:
                self._deleted.popitem(last=False)

    def _rewrite(self) -> None:
        if self._path is not None:
            with self._disk_errors():
                write_atomically(self._path, b"".join(chain(self._hashes, self._deleted)), 0o600)
            self._saved = len(self._hashes) + len(self._deleted)

    @contextmanager
    def _disk_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise Failure(f"the imported keys cannot be recorded in {self._path}: {error.strerror}") from None


class AllKeys(ImportedKeys):
    """Counts each key as imported, for a caller that owns the whole target."""

    def __init__(self) -> None:
        super().__init__()
        self.is_complete = True

    def __contains__(self, name: Name) -> bool:
        return True

    def has_written(self, name: Name) -> bool:
        return True

    def add(self, names: Iterable[Name]) -> None:
        pass
