"""Single values for DUMP and RESTORE: type, value, version of the format, checksum."""

from struct import Struct
from typing import TYPE_CHECKING, Any, Final

from ...extensions import is_compiled
from ...values.corruption import Malformed
from . import opcodes
from .codecs import DECODERS, DECODERS_VALKEY, encode_value
from .faults import EmptyValue, RdbFault, Repairable, Short
from .packing import Packing
from .primitives import crc64, length_bytes
from .versions import version_of

if is_compiled(".slot_writer", __package__):
    from .slot_writer import write_value
else:
    write_value = None  # type: ignore[assignment]  # then the codecs write every value

if TYPE_CHECKING:
    from ...config import Config

_VERSION: Final = Struct("<H")
_CRC: Final = Struct("<Q")
_STRING: Final = bytes((opcodes.STRING,))
_BLESSED: Final = bytes((opcodes.NO_EVICT,))
_WRITTEN: Final = _VERSION.pack(opcodes.VERSION_WRITTEN)
_FOOTER: Final = _VERSION.size + _CRC.size
#: Shorter strings are cheaper to send than to compress.
SHORT_STRING: Final = 256
_STRING_HEADS: Final = [_STRING + length_bytes(length) for length in range(SHORT_STRING)]


def dump(value: Any, config: Config, key: bytes = b"", *, whole: bool = False) -> bytes:
    """A value as DUMP gives it, in the lowest version that holds it. ``key`` and ``whole``: see ``encode_value``."""
    return dump_packed(value, Packing.of(config), key, whole=whole)


def dump_packed(value: Any, packing: Packing, key: bytes = b"", *, whole: bool = False) -> bytes:
    """Like ``dump``, with a ``Packing`` that can be reused for many values."""
    if type(value) is bytes:  # by far the most common
        body = _STRING + packing.text(value) + _WRITTEN
        return body + _CRC.pack(crc64(body))
    out = [b""]
    written = None if write_value is None else write_value(value, packing)
    out[0] = written or bytes((encode_value(value, out, packing, key, whole),))
    version = version_of(value, packing)
    return sealed(b"".join(out), max(version, getattr(value, "dump_version", 0)))  # a module type may ask for more


def dump_short_string(text: bytes) -> bytes:
    """The uncompressed payload of a string of less than ``SHORT_STRING`` bytes."""
    body = _STRING_HEADS[len(text)] + text + _WRITTEN
    return body + _CRC.pack(crc64(body))


def sealed(body: bytes, version: int = opcodes.VERSION_WRITTEN) -> bytes:
    """The body followed by the version and checksum."""
    body += _VERSION.pack(version)
    return body + _CRC.pack(crc64(body))


def unsealed(payload: bytes) -> tuple[bytes, int] | None:
    """A payload's body and version; None if the version is unsupported or the checksum is wrong. A checksum of zero
    means that there is none."""
    end = len(payload) - _FOOTER
    if end < 0:
        return None
    (version,) = _VERSION.unpack_from(payload, end)
    (crc,) = _CRC.unpack_from(payload, end + _VERSION.size)
    known = 1 <= version <= opcodes.VERSION_READ or version in opcodes.VERSIONS_VALKEY
    if not known or (crc and crc64(memoryview(payload)[: -_CRC.size]) != crc):
        return None
    return payload[:end], version


def with_checksum(payload: bytes) -> bytes:
    """The payload itself, or a copy with a checksum if it has none. Older replicas refuse a payload without one."""
    if not payload.endswith(bytes(_CRC.size)):
        return payload
    body = payload[: -_CRC.size]
    return body + _CRC.pack(crc64(body))


def load(body: bytes, version: int, config: Config) -> Any:
    """The value in a payload's body. Raises RdbFault unless it is exactly one valid value."""
    decoders = DECODERS_VALKEY if version in opcodes.VERSIONS_VALKEY else DECODERS
    decode = decoders.get(body[0]) if body else None
    if decode is None:
        raise RdbFault(0, f"a value of the unknown RDB type {body[0]}" if body else "an empty payload")
    try:
        value, end = decode(body, 1, config)
    except Repairable as repaired:
        value, end = repaired.value, repaired.position
    except Malformed as malformed:
        raise RdbFault(0, str(malformed)) from None
    except EmptyValue as empty:
        raise RdbFault(empty.position, "a collection without elements") from None
    except Short, IndexError:
        raise RdbFault(len(body), "the value ends too early") from None
    if end != len(body):
        raise RdbFault(min(end, len(body)), "the value ends too early" if end > len(body) else "more than one value")
    return value


def with_blessing(payload: bytes) -> bytes:
    """The payload after the opcode that a blessed key has in a snapshot. Only shardkv reads this form, with which a key
    and its blessing move in one step."""
    return sealed(_BLESSED + payload, opcodes.VERSION_MEMBER_TIMES)


def split_blessing(payload: bytes) -> tuple[bytes, bool]:
    """The payload without what ``with_blessing`` adds, and whether it had that."""
    opened = unsealed(payload) if payload.startswith(_BLESSED) else None
    return (payload, False) if opened is None else (opened[0][1:], True)
