"""Module values and module AUX records in RDB, in the layout of Redis's modules.

Both consist of a module id (a nine-character type name and an encoding version), fields that each begin with an opcode,
and an end mark. The opcodes let tools carry data of types that they don't know.
"""

from collections.abc import Callable, Iterable
from functools import lru_cache
from struct import Struct
from typing import TYPE_CHECKING, Any, Final

from ...errors import FAULTS
from ...values.corruption import Malformed
from . import opcodes
from .events import ModuleAux
from .faults import EmptyValue, SaveError, Short
from .packing import Packing
from .primitives import length_bytes, plain_blob, plain_string, read_fixed, read_length, read_string

if TYPE_CHECKING:
    from ...config import Config


_ALPHABET: Final = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
_SHIFTS: Final = range(58, 9, -6)
_VERSION_MAX: Final = 1023
_END, _SIGNED, _NUMBER, _SINGLE, _REAL, _TEXT = range(6)
_FIELD_NAMES: Final = ("the end", "a signed number", "a number", "a float", "a double", "a string")
_FLOAT: Final = Struct("<f")
_DOUBLE: Final = Struct("<d")
_BEFORE_KEYS, _AFTER_KEYS = 1, 2

UNCOMPRESSED: Final = Packing(plain_string, plain_blob, compressed=False)


@lru_cache(maxsize=256)
def module_id(name: str, version: int) -> bytes:
    """The encoded id of a type. Raises ValueError if the name or the version cannot be stored."""
    if len(name) != len(_SHIFTS) or not set(name) <= set(_ALPHABET):
        raise ValueError(f"the type name {name!r} must have exactly nine characters from A-Z, a-z, 0-9, - and _")
    if not 0 <= version <= _VERSION_MAX:
        raise ValueError(f"the version of the type {name!r} must be between 0 and {_VERSION_MAX}")
    return length_bytes(
        sum(_ALPHABET.index(mark) << shift for mark, shift in zip(name, _SHIFTS, strict=True)) | version
    )


@lru_cache(maxsize=256)
def _name_and_version(number: int) -> tuple[str, int]:
    return "".join(_ALPHABET[number >> shift & 63] for shift in _SHIFTS), number & _VERSION_MAX


@lru_cache(maxsize=4096)
def _number_field(number: int) -> bytes:
    if number >> 64:
        raise ValueError(f"{number} is not an unsigned 64-bit integer")
    return b"\x02" + length_bytes(number)


class Writer:
    """Receives the fields of a value. ``key`` is the key being saved. ``whole`` is true if the other keys of its slot
    are saved with it (snapshots, slot migration) and false for DUMP."""

    __slots__ = ("_out", "_packing", "key", "whole")

    def __init__(
        self, out: list[bytes], packing: Packing = UNCOMPRESSED, key: bytes = b"", whole: bool = False
    ) -> None:
        self._out = out
        self._packing = packing
        self.key = key
        self.whole = whole

    def number(self, number: int) -> None:
        """An unsigned 64-bit integer."""
        self._out.append(_number_field(number))

    def numbers(self, numbers: Iterable[int]) -> None:
        """Several unsigned integers, faster than one by one."""
        self._out += map(_number_field, numbers)

    def signed(self, number: int) -> None:
        """A signed 64-bit integer."""
        if number >> 63 not in (0, -1):
            raise ValueError(f"{number} is not a signed 64-bit integer")
        self.number(number % (1 << 64))

    def single(self, number: float) -> None:
        """A 32-bit float."""
        self._out.append(b"\x03" + _FLOAT.pack(number))

    def real(self, number: float) -> None:
        """A 64-bit float."""
        self._out.append(b"\x04" + _DOUBLE.pack(number))

    def text(self, text: bytes | bytearray | memoryview, *, compress: bool = True) -> None:
        """A string of bytes. ``compress=False`` skips the attempt for data that won't shrink."""
        data = text if type(text) is bytes else memoryview(text).tobytes()
        self._out += (b"\x05", self._packing.text(data) if compress else plain_blob(data))


class Reader:
    """Returns the fields of a value in the order in which they were written. Raises Malformed for another kind."""

    __slots__ = ("_data", "at")

    def __init__(self, data: bytes, at: int = 0) -> None:
        self._data = data
        self.at = at

    def _read[T](self, opcode: int, read: Callable[[bytes, int], tuple[T, int]]) -> T:
        data = self._data
        try:
            found = data[self.at]
            if found != opcode:
                name = _FIELD_NAMES[found] if found <= _TEXT else f"the opcode {found}"
                raise Malformed(f"module data with {name} in place of {_FIELD_NAMES[opcode]}")
            value, self.at = read(data, self.at + 1)
        except IndexError:
            raise Short(len(data) + 1) from None
        return value

    def number(self) -> int:
        """An unsigned 64-bit integer."""
        return self._read(_NUMBER, read_length)

    def numbers(self, count: int) -> list[int]:
        """``count`` unsigned integers, faster than one by one."""
        data, at, found = self._data, self.at, []
        end = len(data) - 2
        for _ in range(count):
            if at >= end or data[at] != _NUMBER or (number := data[at + 1]) >= opcodes.LENGTH_32:
                self.at = at
                number, at = self.number(), self.at
            elif number < opcodes.LENGTH_14:
                at += 2
            else:
                number = (number & 0x3F) << 8 | data[at + 2]
                at += 3
            found.append(number)
        self.at = at
        return found

    def signed(self) -> int:
        """A signed 64-bit integer."""
        number = self.number()
        return number - (number >> 63 << 64)

    def single(self) -> float:
        """A 32-bit float."""
        return self._read(_SINGLE, _read_single)

    def real(self) -> float:
        """A 64-bit float."""
        return self._read(_REAL, _read_real)

    def text(self) -> bytes:
        """A string of bytes."""
        return self._read(_TEXT, read_string)

    def end(self) -> int:
        """Read the end mark. Returns the position after it."""
        return self._read(_END, lambda data, at: (at, at))


def _read_single(data: bytes, at: int) -> tuple[float, int]:
    raw, at = read_fixed(data, at, _FLOAT.size)
    return _FLOAT.unpack(raw)[0], at


def _read_real(data: bytes, at: int) -> tuple[float, int]:
    raw, at = read_fixed(data, at, _DOUBLE.size)
    return _DOUBLE.unpack(raw)[0], at


_READERS: Final[dict[int, Callable[[bytes, int], tuple[Any, int]]]] = {
    _SIGNED: read_length,
    _NUMBER: read_length,
    _SINGLE: _read_single,
    _REAL: _read_real,
    _TEXT: read_string,
}


def _skip_fields(data: bytes, at: int) -> tuple[int, bool]:
    """The position after the end mark, and whether all fields before it are zero or empty."""
    blank = True
    while (opcode := data[at]) != _END:
        if opcode not in _READERS:
            raise Malformed(f"module data with the unknown opcode {opcode}")
        field, at = _READERS[opcode](data, at + 1)
        blank = blank and not field
    return at + 1, blank


# ---- values


class OpaqueValue:
    """A value of a type that is not loaded. Tools pass it on unchanged; nodes never hold one."""

    __slots__ = ("data", "type_name")

    encoding: Final = "raw"

    def __init__(self, type_name: str, data: bytes) -> None:
        self.type_name = type_name
        self.data = data

    def __len__(self) -> int:
        return 1

    def digest_items(self) -> list[tuple[bytes, ...]]:
        """The fields, whichever way their strings are compressed."""
        data = self.data
        _, at = read_length(data, 0)
        fields = [data[:at]]
        while data[at] != _END:
            field, at = _READERS[data[at]](data, at + 1)
            fields.append(field if isinstance(field, bytes) else b"%a" % field)
        return [tuple(fields)]


def encode(value: Any, out: list[bytes], packing: Packing, key: bytes, whole: bool) -> int:
    """Append a module value to ``out`` and return its RDB type. Raises SaveError."""
    if type(value) is OpaqueValue:
        out.append(value.data)
    else:
        out.append(module_id(value.type_name, value.type_version))
        _save(value, Writer(out, packing, key, whole))
        out.append(b"\x00")
    return opcodes.MODULE_2


def _save(saved: Any, out: Writer) -> None:
    try:
        saved.save(out)
    except FAULTS as error:  # a module's code
        raise SaveError(f"{type(saved).__name__}.save raised {error!r}") from error


def decode(data: bytes, at: int, config: Config) -> tuple[Any, int]:
    """The module value at ``at``, and where it ends."""
    number, fields = read_length(data, at)
    name, version = _name_and_version(number)
    kind = config.module_types.get(name)
    if kind is None:
        if not config.opaque_types:
            raise Malformed(not_loaded(name))
        end, _ = _skip_fields(data, fields)
        return OpaqueValue(name, data[at:end]), end
    source = Reader(data, fields)
    value = load_fields(kind.load, source, version)
    if not isinstance(value, kind):
        raise Malformed(f"{kind.__name__}.load returned {type(value).__name__}")
    return value, source.at


def load_fields[T](load: Callable[[Reader, int], T], source: Reader, version: int) -> T:
    """Call a module's ``load``, which has to read all fields. Whatever it raises counts as malformed input."""
    try:
        loaded = load(source, version)
    except Malformed, Short, EmptyValue:
        raise
    except FAULTS as error:  # a module's code
        raise Malformed(f"{load.__qualname__} raised {error!r}") from None
    source.end()
    return loaded


def not_loaded(name: str) -> str:
    """The reason for refusing data of an unknown type."""
    return f"data of the module type '{name}', which is not loaded (see --loadmodule)"


# ---- AUX records


def encode_aux(service: Any) -> bytes:
    """The AUX record of a module's service. Raises SaveError."""
    out = [bytes((opcodes.MODULE_AUX,)), module_id(service.type_name, service.type_version)]
    writer = Writer(out, whole=True)
    writer.number(_AFTER_KEYS if service.after_keys else _BEFORE_KEYS)
    _save(service, writer)
    return b"".join((*out, b"\x00"))


def decode_aux(data: bytes, at: int) -> tuple[ModuleAux, int]:
    """The AUX record whose opcode precedes ``at``, and where it ends."""
    number, at = read_length(data, at)
    source = Reader(data, at)
    source.number()  # before or after the keys
    end, blank = _skip_fields(data, source.at)
    return ModuleAux(*_name_and_version(number), data[source.at : end], blank), end
