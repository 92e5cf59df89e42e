"""An incremental RDB parser: chunks of bytes in, events out.

Lengths are untrusted, so nothing is allocated in advance. An incomplete value is parsed again when more bytes arrive.
For a large value, the reader first waits until the buffer has grown by half. Compiled code sees that a collection is
incomplete before it is decoded, so that its elements are built once.
"""

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Final

from ...config.redaction import redact
from ...keyspace.slots import SLOT_COUNT, key_slot
from ...values.corruption import Malformed
from ..aof.reader import AofFault, Torn, cut
from . import opcodes
from .codecs import DECODERS, DECODERS_VALKEY, KEEPERS
from .compression import HEADER_SIZE, Frame
from .events import Aux, BlessedKey, Ended, Event, Library, Opened, Repaired, Resize, Select, SlotSize, Write
from .faults import EmptyValue, RdbFault, Repairable, Short
from .hash_templates import Templates
from .module_codec import decode_aux
from .primitives import crc64, read_fixed, read_length, read_string, read_time, read_uint64
from .rows import Decode, measure_shortfall

if TYPE_CHECKING:
    from ...config import Config

#: The first version with a checksum.
_CHECKSUM_SINCE: Final = 5
#: A value that is larger is not tried again at every chunk.
_LARGE: Final = 1 << 16


class RdbReader:
    """Reads one file. If its ``size`` is known, lengths beyond the end are rejected at once. With ``keep``, nodes
    of streams stay undecoded until first access; the caller must decode them if the file turns out to have no checksum.
    ``take(data, at)`` may consume any number of following keys itself, and returns the position after them.

    Valkey also saves the keys of slots that it is still importing. These belong to another node and are skipped, unless
    ``keep_importing`` is set because later writes follow the file and will complete or delete them.

    ``feed`` takes chunks and gives events; ``finish`` is called when no more will come. Both raise RdbFault.
    """

    def __init__(
        self,
        config: Config,
        size: int | None = None,
        *,
        keep: bool = False,
        take: Callable[[bytes, int], int] | None = None,
        keep_importing: bool = False,
    ) -> None:
        self._config = config
        self._keep = keep
        self._take = take
        self.keep_importing = keep_importing
        self.verifies = config.rdbchecksum  #: whether a checksum is compared
        self.gives_writes = False  #: whether the caller runs a ``Write``; otherwise a file with one is refused
        self._compressed: tuple[Frame, RdbReader] | None = None  #: the frame, and the reader of its content
        self._valkey = False
        self._is_inner = False  #: it reads the content of a frame
        self._size = size
        self._pending: list[bytes] = []  #: chunks that are not read yet
        self._held = 0  #: their total size
        self._need = 0  #: the size needed before the next attempt
        self._decoders: dict[int, Decode] = {}
        self._templates = Templates()
        self._crc = 0
        self.version = 0  #: 0 until the beginning of the file was read
        self.offset = 0  #: bytes parsed so far
        self.skipped_empty = 0  #: keys whose value had no elements
        self.importing = 0  #: bitmap of the slots whose keys are skipped
        self.done = False
        self.rest = b""  #: bytes after the end of the file

    def feed(self, chunk: bytes) -> Iterator[Event]:
        """Take a chunk; the events that it completes. The iterator must be exhausted."""
        if self.done:
            self.rest += chunk
            return iter(())
        if self._compressed is not None:
            return self._decompressed(*self._compressed, chunk)
        self._pending.append(chunk)
        self._held += len(chunk)
        if not self.version and opcodes.MAGIC_COMPRESSED.startswith(self._pending[0][: len(opcodes.MAGIC_COMPRESSED)]):
            self._pending = [data := b"".join(self._pending)]
            if len(data) < HEADER_SIZE:
                return iter(())
            if data.startswith(opcodes.MAGIC_COMPRESSED) and not self._is_inner:
                return self._open_compressed(data)
        if self._held < self._need:
            return iter(())
        return self._events()

    def finish(self) -> Iterator[Event]:
        """Signal the end of input and return the remaining events."""
        yield from self._events(last=True) if self._held and not self.done else ()
        if not self.done:
            end = self.offset + self._held
            raise RdbFault(end, "the file ends too early" if self.offset else "not an RDB file: it is too short")

    @property
    def keeps(self) -> bool:
        """Whether streams were left undecoded."""
        return self._keep and self.version >= _CHECKSUM_SINCE

    # ---- internals

    def _open_compressed(self, data: bytes) -> Iterator[Event]:
        inner = RdbReader(self._config, take=self._take, keep_importing=self.keep_importing)
        inner.verifies = self._keep = False  # Valkey relies on the frame's checksums, which are optional.
        inner.gives_writes, inner._is_inner = self.gives_writes, True
        self._pending, self._held = [], 0
        self._compressed = Frame(data[:HEADER_SIZE]), inner
        yield from self._decompressed(*self._compressed, data[HEADER_SIZE:])

    def _decompressed(self, frame: Frame, inner: RdbReader, chunk: bytes) -> Iterator[Event]:
        """The events in a chunk of a compressed file, which is complete only at the end of its frame."""
        for piece in frame.decompress(chunk):
            yield from self._passed_on(inner, inner.feed(piece))
        self.offset = frame.offset
        if frame.rest is not None:
            yield from self._passed_on(inner, inner.finish())
            self.done, self.rest = True, frame.rest
            yield Ended(False)

    def _passed_on(self, inner: RdbReader, events: Iterator[Event]) -> Iterator[Event]:
        for event in events:
            self.version, self.importing, self.skipped_empty = inner.version, inner.importing, inner.skipped_empty
            if not isinstance(event, Ended):
                yield event
        if inner.rest:
            raise RdbFault(inner.offset, "the compressed data go on after the end of the snapshot")

    def _events(self, *, last: bool = False) -> Iterator[Event]:
        data = self._pending[0] if len(self._pending) == 1 else b"".join(self._pending)
        at = start = 0
        size = len(data)
        config = self._config
        expires: int | None = None
        idle: int | None = None
        freq: int | None = None
        blessed_at = -1  # the start of the last record that had the opcode NO_EVICT
        try:
            if not self.version:
                yield self._open(data)
                at = start = opcodes.MAGIC_SIZE
            decoders = self._decoders
            take = self._take
            while True:
                if take is not None and at == start and not self.importing:
                    at = start = take(data, at)
                kind = data[at]
                if kind == opcodes.STRING:
                    length = data[at + 1]
                    if length < 64:
                        begin = at + 2
                        at = begin + length
                        key = data[begin:at]
                    else:
                        key, at = read_string(data, at + 1)
                    length = data[at]
                    if length < 64:
                        begin = at + 1
                        at = begin + length
                        value = data[begin:at]
                    else:
                        value, at = read_string(data, at)
                elif kind < opcodes.FIRST_OPCODE:
                    decode = decoders.get(kind)
                    if decode is None:
                        raise Malformed(f"unknown value type {kind}{_in_key(config, data, at + 1)}")
                    length = data[at + 1]
                    if length < 64:
                        begin = at + 2
                        at = begin + length
                        key = data[begin:at]
                    else:
                        key, at = read_string(data, at + 1)
                    # If the rest will never come, the decoder names the fault.
                    if not last and (lack := measure_shortfall(kind, data, at)) and self._may_reach(size + lack):
                        raise Short(size + lack)
                    try:
                        value, at = decode(data, at, config)
                    except EmptyValue as empty:
                        at = start = empty.position
                        expires = idle = freq = None
                        self.skipped_empty += 1
                        continue
                    except Repairable as repaired:
                        value, at = repaired.value, repaired.position
                        if at > size:
                            raise Short(at) from None
                        if not self.importing >> key_slot(key) & 1:
                            found = key, value, expires, idle, freq
                            yield BlessedKey(found) if blessed_at == start else found
                            yield Repaired(key, repaired.reason)
                        start = at
                        expires = idle = freq = None
                        continue
                    except Malformed as malformed:
                        raise Malformed(f"{malformed}, in the key {redact(config, repr(key[:64]))}") from None
                elif kind == opcodes.EXPIRE_MS:
                    expires, at = read_time(data, at + 1)
                    continue
                elif kind == opcodes.IDLE:
                    idle, at = read_length(data, at + 1)
                    continue
                elif kind == opcodes.FREQ:
                    freq = data[at + 1]
                    at += 2
                    continue
                elif kind == opcodes.NO_EVICT and not self._valkey:
                    blessed_at, at = start, at + 1
                    continue
                elif kind == opcodes.EXPIRE_SECONDS:
                    raw, at = read_fixed(data, at + 1, 4)
                    expires = 1000 * int.from_bytes(raw, "little", signed=True)
                    continue
                elif kind == opcodes.VALKEY_WRITE and self._valkey:
                    write, at = self._write(data, at + 1)
                    start = at
                    yield write
                    continue
                elif kind == opcodes.HASH_TEMPLATE:
                    at = start = self._templates.read(data, at + 1)
                    continue
                elif kind == opcodes.SLOT_IMPORT and self._valkey:
                    at = start = self._slot_import(data, at + 1)
                    continue
                elif kind == opcodes.EOF:
                    event, at = self._end(data, at + 1)
                    self.offset += at
                    self.done = True
                    self.rest = data[at:]
                    self._pending, self._held = [], 0
                    yield event
                    return
                else:
                    other, at = _other(data, at + 1, kind)
                    if at > size:
                        raise Short(at)
                    start = at
                    yield other
                    continue
                if at > size:
                    raise Short(at)
                if not (self.importing and self.importing >> key_slot(key) & 1):
                    found = key, value, expires, idle, freq
                    yield BlessedKey(found) if blessed_at == start else found
                start = at
                expires = idle = freq = None
        except Malformed as malformed:
            self.offset += start
            raise RdbFault(self.offset, str(malformed)) from None
        except Short as short:
            self._wait(data, start, short.need)
        except IndexError:
            self._wait(data, start, size + 1)

    def _open(self, data: bytes) -> Opened:
        """Validate the first nine bytes."""
        valkey = data.startswith(opcodes.MAGIC_VALKEY[: len(data)]) and not data.startswith(opcodes.MAGIC[: len(data)])
        magic = opcodes.MAGIC_VALKEY if valkey else opcodes.MAGIC
        if not magic.startswith(data[: len(magic)]) or not (data[len(magic) : opcodes.MAGIC_SIZE] or b"0").isdigit():
            raise RdbFault(0, "not an RDB file: it does not begin with REDIS and four digits, or VALKEY and three")
        if len(data) < opcodes.MAGIC_SIZE:
            raise Short(opcodes.MAGIC_SIZE)
        version = int(data[len(magic) : opcodes.MAGIC_SIZE])
        known = version in opcodes.VERSIONS_VALKEY if valkey else 1 <= version <= opcodes.VERSION_READ
        if not known:
            of_valkey = f"{opcodes.VERSION_VALKEY} to {opcodes.VERSION_VALKEY_READ} of Valkey"
            most = of_valkey if valkey else f"1 to {opcodes.VERSION_READ}"
            raise RdbFault(0, f"an RDB file of version {version}, and only {most} can be read")
        self.version, self._valkey = version, valkey
        self._decoders = DECODERS_VALKEY if valkey else DECODERS
        if self._keep and version >= _CHECKSUM_SINCE:
            self._decoders = {kind: KEEPERS.get(kind, decode) for kind, decode in self._decoders.items()}
        if not valkey:
            self._decoders = self._decoders | self._templates.decoders()
        return Opened(version, valkey)

    def _write(self, data: bytes, at: int) -> tuple[Write, int]:
        """Read a command, which is encoded as in an AOF, and return the position after it too."""
        if not self.gives_writes:
            raise Malformed("commands of Valkey between the keys: start a node on this file, and let it SAVE")
        try:
            words, at = cut(data, at)
        except Torn:
            raise Short from None
        except AofFault:
            words = []
        if not words:
            raise Malformed("an invalid command between the keys")
        return Write(words), at

    def _slot_import(self, data: bytes, at: int) -> int:
        """Read the name and the slot ranges of an unfinished import; return the position after them."""
        at = read_string(data, at)[1]
        count, at = read_length(data, at)
        for _ in range(count):
            first, at = read_length(data, at)
            last, at = read_length(data, at)
            if not first <= last < SLOT_COUNT:
                raise Malformed(f"an import of the invalid slot range {first}-{last}")
            if not self.keep_importing:
                self.importing |= (2 << last) - (1 << first)
        return at

    def _end(self, data: bytes, at: int) -> tuple[Ended, int]:
        """Verify the checksum. ``at`` is the position after the opcode."""
        if self.version < _CHECKSUM_SINCE:
            return Ended(False), at
        there, end = read_uint64(data, at)
        if not there or not self.verifies:
            return Ended(False), end
        if crc64(memoryview(data)[:at], self._crc) != there:
            raise RdbFault(self.offset + at, "RDB CRC error, the checksum of the file is wrong")
        return Ended(True), end

    def _may_reach(self, position: int) -> bool:
        """Whether the file may have so many bytes after those that are parsed."""
        return self._size is None or self.offset + position <= self._size

    def _wait(self, data: bytes, start: int, need: int) -> None:
        """Buffer the unparsed bytes until ``data`` has at least ``need``."""
        need = max(need, len(data) + 1)
        if not self._may_reach(need):
            self.offset += start
            raise RdbFault(self.offset, "a length exceeds the end of the file")
        if start:
            self._crc = crc64(memoryview(data)[:start], self._crc)
            self.offset += start
            data = data[start:]
        self._pending = [data] if data else []
        self._held = len(data)
        self._need = need - start
        if self._held > _LARGE:
            self._need = max(self._need, self._held * 3 // 2)


def _in_key(config: Config, data: bytes, at: int) -> str:
    """The words that name the key at this position in an error; none if no whole key can be read there."""
    try:
        key, end = read_string(data, at)
    except Malformed, Short, IndexError:
        return ""
    return f", in the key {redact(config, repr(key[:64]))}" if end <= len(data) else ""


def _other(data: bytes, at: int, kind: int) -> tuple[Event, int]:
    """Parse a record that is not a key. ``at`` is the position after its opcode."""
    if kind == opcodes.SELECTDB:
        index, at = read_length(data, at)
        return Select(index), at
    if kind == opcodes.RESIZEDB:
        keys, at = read_length(data, at)
        expiring, at = read_length(data, at)
        return Resize(keys, expiring), at
    if kind == opcodes.AUX:
        name, at = read_string(data, at)
        text, at = read_string(data, at)
        return Aux(name, text), at
    if kind == opcodes.FUNCTION2:
        code, at = read_string(data, at)
        return Library(code), at
    if kind == opcodes.SLOT_INFO:
        slot, at = read_length(data, at)
        keys, at = read_length(data, at)
        expiring, at = read_length(data, at)
        return SlotSize(slot, keys, expiring), at
    if kind == opcodes.FUNCTION_OLD:
        raise Malformed("functions in the format of a preview of Redis 7.0")
    if kind == opcodes.MODULE_AUX:
        return decode_aux(data, at)
    raise Malformed("a module's metadata of a key" if kind == opcodes.SLOT_IMPORT else f"unknown opcode {kind}")
