"""Saves the imported values that a new copy is about to change, as a snapshot that ``restore`` reads.

The source may have lost writes in a restart or a failover, and then the target has their last copy. Nothing shows for
certain whether it has, so every such value is saved.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path
from tempfile import TemporaryFile, gettempdir
from typing import IO, Final

from shardkv_node.disk.durable_files import TempFile, sync_folder

from shardkv.persist.rdb import opcodes
from shardkv.persist.rdb.primitives import crc64, length_bytes, plain_string

from ..exits import Failure
from ..render import show
from ..restoring import CHUNK
from .changes import LIBRARIES, Name
from .entry_table import EntryTable, kernels
from .permit import EXAMPLES, described
from .reading import FOOTER, Value, decoded

FILE_NAME: Final = "dump.rdb"


def _record(name: Name, value: Value) -> bytes:
    """A key or a function library as a snapshot has it. A payload has the type and the value in the same form."""
    database, key = name
    if database == LIBRARIES:
        return bytes((opcodes.FUNCTION2,)) + plain_string(decoded(value.payload))
    expiry = bytes((opcodes.EXPIRE_MS,)) + value.expires_at.to_bytes(8, "little") if value.expires_at >= 0 else b""
    selection = bytes((opcodes.SELECTDB,)) + length_bytes(database)
    return b"".join((selection, expiry, value.payload[:1], plain_string(key), value.payload[1:-FOOTER]))


class SavedValues:
    """Collects values in a temporary file, because the import may still be refused. ``position``: the file beside which
    they are saved. A dry run has None, and saves nothing. The methods raise Failure."""

    def __init__(self, position: Path | None) -> None:
        self.files: list[Path] = []  #: those that this run has written
        self._position = position
        self._records: IO[bytes] | None = None
        self._names = EntryTable()  #: a conflict check that starts over meets them again
        self._examples: list[Name] = []
        self._count = 0
        self._version = opcodes.VERSION_WRITTEN

    def add(self, name: Name, value: Value) -> None:
        """The target has this value."""
        if self._position is None:
            return
        hashes = kernels.name_hashes(name[0], [name[1]])
        with _disk_errors(gettempdir()):
            if self._names.find(hashes) != [b""]:
                return
            self._names.add(kernels.framed_entries(hashes, [b"+"]))
            self._records = self._records or TemporaryFile()  # noqa: SIM115  # ``close`` ends it
            self._records.write(_record(name, value))
        self._count += 1
        self._examples = sorted((*self._examples, name))[:EXAMPLES]
        self._version = max(self._version, int.from_bytes(value.payload[-FOOTER:][:2], "little"))

    def save(self) -> None:
        """Write the values so far to a file of their own, and name it. Then the target may be changed."""
        if self._position is None or not self._count:
            return
        self.files.append(path := self._write(self._position))
        examples = ", ".join(map(described, self._examples)) + " and others" * (self._count > EXAMPLES)
        show(
            f"Warning: the import changes or deletes {self._count} imported value(s), which the source may have lost: "
            f"{examples}. They are saved in {path}, and shardkv-admin restore reads its folder.",
            err=True,
        )
        self.close()

    def close(self) -> None:
        """Forget the values that are not saved."""
        if self._records is not None:
            with suppress(OSError):  # What could not be written is of no use now.
                self._records.close()
        self._names.close()
        self._records, self._names, self._examples, self._count = None, EntryTable(), [], 0

    def _write(self, position: Path) -> Path:
        assert self._records is not None
        stem = f"{position}.saved-{time.strftime('%Y-%m-%d-%H%M%S')}"
        folder = next(each for number in count() if not (each := Path(stem + f"-{number}" * bool(number))).exists())
        is_valkey = self._version in opcodes.VERSIONS_VALKEY
        chunk = opcodes.MAGIC_VALKEY + b"%03d" % self._version if is_valkey else opcodes.MAGIC + b"%04d" % self._version
        with _disk_errors(folder):
            self._records.write(bytes((opcodes.EOF,)))
            self._records.seek(0)
            folder.mkdir(0o700)
            with TempFile(folder / f"{FILE_NAME}.part", 0o600) as file:
                checksum = 0
                while chunk:
                    file.write(chunk)
                    checksum, chunk = crc64(chunk, checksum), self._records.read(CHUNK)
                file.write(checksum.to_bytes(8, "little"))
                file.sync()
                file.replace(folder / FILE_NAME)
            sync_folder(folder.parent)
        return folder / FILE_NAME


@contextmanager
def _disk_errors(place: object) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise Failure(
            f"the values that a new copy would change cannot be saved in {place}: {error.strerror}. The target still "
            "has them"
        ) from None
