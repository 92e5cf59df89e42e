"""The bus's wire format: encodes and decodes registered message types as length-prefixed msgpack frames.

A frame is four bytes of big-endian length and that many bytes of payload. A payload is one msgpack array::

    [version of the sender, type code, field, field, ...]

Fields are positional, in the order in which the dataclass (or NamedTuple) declares them; a nested record is an array of
its fields. All validation is derived from the class's type hints, once, at import: a class whose hints can't be checked
is refused at import, not when a peer first sends one.

**Rolling upgrade.** A class may only ever grow at its end, with a default: fields beyond those that we know are
ignored, missing ones take their default. A type code that we don't know is skipped when the sender's version is newer
than ours.

**Untrusted input never raises.** ``FrameReader.feed`` returns the complete, valid messages and sets ``fault`` if it
stops. Every size is checked before allocation: msgpack preallocates an array from its header, so without the item limit
a few kilobytes of nested headers could take gigabytes.
"""

from collections.abc import Callable, Mapping
from typing import Any, Protocol

import msgpack

from .codec import ITEMS_MAX, Compiler, Malformed, Outdated
from .messages import MESSAGES, VERSION

#: Bytes of a payload. A ping of a 1,000-node cluster is 2 KB of slots and 100 gossip entries, some 20 KB in all; with
#: every node suspected it is 200 KB. A mebibyte leaves room for growth and bounds what one misbehaving link can make a
#: node buffer.
FRAME_LIMIT = 1024 * 1024

TEXT_MAX = 4096  # bytes of one str: ids, addresses, hostnames, reasons

_HEARTBEAT_MAX = 4096  # bytes of a payload that is remembered

HEADER = 4  # bytes of the length before a payload

__all__ = [
    "BUS",
    "FRAME_LIMIT",
    "VERSION",
    "Codec",
    "FrameCutter",
    "FrameReader",
    "Malformed",
    "encode",
    "frame",
    "length",
]


class Codec:
    """A set of message classes with their type codes and validators."""

    def __init__(
        self,
        vocabulary: Mapping[int, type],
        version: int = VERSION,
        limit: int = FRAME_LIMIT,
        compiler: Compiler | None = None,
    ) -> None:
        """``limit``: bytes of the largest payload that is written or read. ``TypeError`` for an unsupported class."""
        compiler = compiler or Compiler()
        self.version = version
        self.limit = limit
        self._readers = {code: compiler.record(cls)[0] for code, cls in vocabulary.items()}
        self._writers = {cls: (code, compiler.record(cls)[1]) for code, cls in vocabulary.items()}
        self._packer = msgpack.Packer(use_bin_type=True)

    def pack(self, message: object, *first: object) -> bytes:
        """The payload of a message. ``ValueError`` if it is too large for a frame, ``KeyError`` if its type is not
        registered. ``first`` replaces the first fields."""
        code, write = self._writers[type(message)]
        payload: bytes = self._packer.pack((self.version, code, *first, *write(message)[len(first) :]))
        if len(payload) > self.limit:
            raise ValueError(f"{type(message).__name__} of {len(payload)} bytes exceeds the size limit of a bus frame")
        return payload

    def unpack(self, payload: bytes) -> Any:
        """The message in a payload, or None for a type that only a newer version knows. ``Malformed`` for all else."""
        return self.read(self.row_of(payload))

    def row_of(self, payload: bytes) -> tuple[Any, ...]:
        """The plain values in a payload. Raises ``Malformed``."""
        if len(payload) > self.limit:
            raise Malformed("payload exceeds the limit")
        try:
            row = msgpack.unpackb(
                payload,
                raw=False,
                use_list=False,
                strict_map_key=True,
                max_str_len=TEXT_MAX,
                max_bin_len=self.limit,
                max_array_len=ITEMS_MAX,
                max_map_len=0,
                max_ext_len=0,
            )
        except (ValueError, RecursionError, OverflowError) as why:
            raise Malformed(f"invalid msgpack ({type(why).__name__})") from None
        if type(row) is not tuple or len(row) < 2 or type(row[0]) is not int or type(row[1]) is not int:
            raise Malformed("no version and type code")
        return row

    def read(self, row: tuple[Any, ...]) -> Any:
        """The second half of ``unpack``."""
        reader = self._readers.get(row[1])
        if reader is not None:
            return reader(row[2:])
        if row[0] > self.version:
            return None
        raise Malformed(f"unknown type code {row[1]}")


BUS = Codec(MESSAGES)


def length(payload: bytes) -> bytes:
    """A payload's length prefix."""
    return len(payload).to_bytes(HEADER, "big")


def frame(payload: bytes) -> bytes:
    """A payload with its length before it."""
    return length(payload) + payload


def encode(message: object) -> bytes:
    """The whole frame of a bus message, for a link without seals. ``ValueError`` if it is too large."""
    return frame(BUS.pack(message))


class Decoder(Protocol):
    """A ``Codec``, or the receiving end of one link."""

    limit: int

    def unpack(self, payload: bytes) -> Any: ...


class FrameCutter:
    """Splits a byte stream into payloads. After an error it stops and sets ``fault``."""

    def __init__(self, limit: int = FRAME_LIMIT) -> None:
        """``limit``: bytes of the largest payload; a longer one is a fault as soon as its header is seen."""
        self.limit = limit
        self.fault: str | None = None
        self._held = bytearray()

    @property
    def held(self) -> bytes:
        """The buffered bytes of an incomplete frame."""
        return bytes(self._held)

    def cut(self, data: bytes, most: int | None = None) -> list[bytes]:
        """Add ``data`` and return up to ``most`` complete payloads. The rest stays buffered."""
        if self.fault is not None:
            return []
        held = self._held
        held += data
        found: list[bytes] = []
        at, end = 0, len(held)
        while end - at >= HEADER and (most is None or len(found) < most):
            size = int.from_bytes(held[at : at + HEADER], "big")
            if size > self.limit:
                self.fault = f"a frame of {size} bytes, more than {self.limit}"
                at = end
                break
            if end - at - HEADER < size:
                break
            at += HEADER
            found.append(bytes(held[at : at + size]))
            at += size
        del held[:at]
        return found


class FrameReader:
    """Bytes in, messages out, for one direction of one link.

    ``unseal`` takes the payload of an authenticated link and returns what was sealed, or raises ``Malformed``; None for
    an unauthenticated link. ``overhead`` is how many bytes a seal adds to the largest payload. A codec that
    ``is_shared`` with another reader may give the same payload another meaning each time.
    """

    def __init__(
        self,
        codec: Decoder = BUS,
        unseal: Callable[[bytes], bytes] | None = None,
        overhead: int = 0,
        *,
        is_shared: bool = False,
    ) -> None:
        self._codec = codec
        self._is_shared = is_shared
        self._unseal = unseal
        self._cutter = FrameCutter(codec.limit + overhead)
        self._last: tuple[bytes | None, Any] = (None, None)  # a payload and its message: heartbeats repeat
        self.fault: str | None = None
        self.outdated: Outdated | None = None  # the fault, if it is that the peer is too old
        self.skipped = 0  # frames of a type that only a newer version knows

    def feed(self, data: bytes) -> list[Any]:
        """Add ``data`` and return the complete messages. Never raises; after a ``fault`` it returns nothing more."""
        if self.fault is not None:
            return []
        messages: list[Any] = []
        try:
            for payload in self._cutter.cut(data):
                plain = payload if self._unseal is None else self._unseal(payload)
                message = self._last[1] if plain == self._last[0] else self._codec.unpack(plain)
                if len(plain) <= _HEARTBEAT_MAX and not self._is_shared:
                    self._last = plain, message
                if message is None:
                    self.skipped += 1
                else:
                    messages.append(message)
        except Outdated as why:
            self.fault, self.outdated = str(why), why
        except ValueError as why:  # Malformed, or a class that refuses values of the right type
            self.fault = str(why)
        else:
            self.fault = self._cutter.fault
        return messages
