"""The snapshots that Valkey compresses as a whole: a header, and one frame of LZ4 or Zstandard."""

from collections.abc import Iterator
from importlib import import_module
from typing import Final

from .faults import RdbFault
from .opcodes import MAGIC_COMPRESSED

HEADER_SIZE: Final = len(MAGIC_COMPRESSED) + 4
#: By the number in the header: the codec's name, its module, and the class of its decompressor.
_CODECS: Final = {
    1: ("LZ4", "lz4.frame", "LZ4FrameDecompressor"),
    2: ("Zstandard", "compression.zstd", "ZstdDecompressor"),
}
#: The most bytes that are decompressed at once.
_PIECE: Final = 1 << 18


class Frame:
    """Decompresses what follows a header. The library verifies the frame's checksums. Raises RdbFault."""

    def __init__(self, header: bytes) -> None:
        version, codec, flags, kind = header[len(MAGIC_COMPRESSED) :]
        if (version, flags, kind) != (1, 0, 1) or codec not in _CODECS:
            details = f"version {version}, codec {codec}, flags {flags}, kind {kind}"
            raise RdbFault(0, f"a compressed file of Valkey in an unknown format ({details})")
        self._codec, module_name, class_name = _CODECS[codec]
        try:
            module = import_module(module_name)
        except ImportError:
            advice = f"needs the module {module_name}: pip install 'shardkv[compression]'"
            raise RdbFault(0, f"the file is compressed with {self._codec}, which {advice}") from None
        self._decompressor = getattr(module, class_name)()
        self._error: type[Exception] = getattr(module, "ZstdError", RuntimeError)
        self.offset = HEADER_SIZE  #: the bytes of the file that have been read
        self.rest: bytes | None = None  #: the bytes behind the frame, once it has ended

    def decompress(self, chunk: bytes) -> Iterator[bytes]:
        """The pieces of the snapshot that a chunk of the file completes."""
        decompressor, size = self._decompressor, len(chunk)
        while not decompressor.eof:
            try:
                piece = decompressor.decompress(chunk, _PIECE)
            except self._error as error:
                raise RdbFault(self.offset, f"the {self._codec} frame is damaged: {error}") from None
            chunk = b""
            if piece:
                yield piece
            elif decompressor.needs_input:
                break
        if decompressor.eof:
            self.rest = decompressor.unused_data or b""
        self.offset += size - len(self.rest or b"")
