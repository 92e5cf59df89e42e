"""A cheaper durable copy of nodes.conf for bursts of changes, such as ``redis-cli --cluster rebalance``.

Replacing nodes.conf takes two fsyncs of file system metadata. Overwriting an existing file takes a tenth of that time.
So during a burst each version goes to ``nodes.conf.journal``, into its two halves in turn: a torn write leaves the
other half intact. A record names the nodes.conf that it supersedes, and is ignored beside any other.
"""

import os
from pathlib import Path
from struct import Struct
from typing import Final
from zlib import crc32

from .. import platforms
from ..disk.durable_files import close, sync_folder, write_all

#: A record is the CRC of its remainder, this header, and the text. The header: sequence number, CRC of the superseded
#: nodes.conf, length of the text.
_HEADER: Final = Struct("<QII")
_CRC_SIZE: Final = 4
_BLOCK: Final = 4096


class NodesJournal:
    """The journal beside one nodes.conf. All methods raise OSError."""

    def __init__(self, conf: Path) -> None:
        self._path = conf.with_name(f"{conf.name}.journal")
        self._half = 0  #: bytes; 0 while no record may be added
        self._sequence = 0
        self.exists = False

    def recover(self, conf: bytes) -> bytes:
        """The latest version, given the content of nodes.conf."""
        try:
            data = self._path.read_bytes()
        except FileNotFoundError:
            return conf
        self.exists = True
        versions = [(0, conf)]
        for record in (data[: len(data) // 2], data[len(data) // 2 :]):
            if len(record) >= _CRC_SIZE + _HEADER.size:
                sequence, base, length = _HEADER.unpack_from(record, _CRC_SIZE)
                body = record[_CRC_SIZE : _CRC_SIZE + _HEADER.size + length]
                if base == crc32(conf) and record.startswith(_checksum(body)):
                    versions.append((sequence, body[_HEADER.size :]))
        return max(versions)[1]

    def add(self, conf: bytes, text: bytes) -> bool:
        """Durably record that ``text`` supersedes ``conf``. False if the journal has to be removed first."""
        self._sequence += 1
        body = _HEADER.pack(self._sequence, crc32(conf), len(text)) + text
        record, creating = _checksum(body) + body, not self.exists
        half = (2 * len(record) // _BLOCK + 1) * _BLOCK if creating else self._half
        self._half, self.exists = 0, True
        if len(record) > half:
            return False
        descriptor = os.open(self._path, os.O_WRONLY | (os.O_CREAT | os.O_TRUNC if creating else 0), 0o644)
        try:
            if creating:
                write_all(descriptor, bytes(2 * half))
            os.lseek(descriptor, self._sequence % 2 * half, os.SEEK_SET)
            write_all(descriptor, record)
            platforms.sync(descriptor, data_only=True)
        finally:
            close(descriptor)
        if creating:
            sync_folder(self._path.parent)
        self._half = half
        return True

    def remove(self) -> None:
        """Call this after each replacement of nodes.conf, which may again have the content that a record names."""
        if self.exists:
            self._half = 0
            self._path.unlink(missing_ok=True)
            sync_folder(self._path.parent)
            self.exists = False


def _checksum(body: bytes) -> bytes:
    return crc32(body).to_bytes(_CRC_SIZE, "little")
