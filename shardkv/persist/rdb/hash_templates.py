"""Hashes of Redis 8.10 that share their field names. They are read as ordinary hashes, and never written.

A file has each template once (ID, field count, names), and hashes refer to it. A DUMP payload has the names in place.
The values follow as strings, or as one listpack that starts with the template's ID.
"""

from itertools import chain
from typing import TYPE_CHECKING, Final

from ...values import listpack
from ...values.corruption import Malformed
from ...values.hashes import HashValue
from . import opcodes
from .primitives import read_length, read_string
from .rows import Decode, read_strings

if TYPE_CHECKING:
    from ...config import Config

_NAMES_PACKED: Final = 0
_NAMES_COUNTED: Final = 1


def _read_listpack(data: bytes, at: int) -> tuple[list[bytes], int]:
    blob, at = read_string(data, at)
    return listpack.decode(blob), at


def _read_counted(data: bytes, at: int) -> tuple[list[bytes], int]:
    count, at = read_length(data, at)
    return read_strings(data, at, count)


def _read_names(data: bytes, at: int) -> tuple[list[bytes], int]:
    form, at = read_length(data, at)
    if form not in (_NAMES_PACKED, _NAMES_COUNTED):
        raise Malformed(f"a hash template in the unknown format {form}")
    return _read_listpack(data, at) if form == _NAMES_PACKED else _read_counted(data, at)


def _hash_of(names: list[bytes], values: list[bytes], config: Config) -> HashValue:
    if not names or len(names) != len(values):
        raise Malformed(f"a hash with {len(values)} values for a template of {len(names)} fields")
    return HashValue.loaded(list(chain.from_iterable(zip(names, values, strict=True))), config)


def decode_packed(data: bytes, at: int, config: Config) -> tuple[HashValue, int]:
    """Type 29: the names, then a listpack."""
    names, at = _read_names(data, at)
    values, at = _read_listpack(data, at)
    return _hash_of(names, values[1:], config), at


def decode_strings(data: bytes, at: int, config: Config) -> tuple[HashValue, int]:
    """Type 31: the names, then as many strings."""
    names, at = _read_names(data, at)
    values, at = read_strings(data, at, len(names))
    return _hash_of(names, values, config), at


class Templates:
    """The templates of one file."""

    def __init__(self) -> None:
        self._by_id: dict[bytes, list[bytes]] = {}

    def read(self, data: bytes, at: int) -> int:
        """Read one template and return the position after it."""
        id, at = read_length(data, at)
        self._by_id[b"%d" % id], at = _read_counted(data, at)
        return at

    def decoders(self) -> dict[int, Decode]:
        """The decoders of the types that refer to a template."""
        return {opcodes.HASH_TEMPLATE_PACKED_REF: self._packed, opcodes.HASH_TEMPLATE_STRINGS_REF: self._strings}

    def _names(self, id: bytes) -> list[bytes]:
        if id not in self._by_id:
            raise Malformed("a hash whose template is not in the file")
        return self._by_id[id]

    def _packed(self, data: bytes, at: int, config: Config) -> tuple[HashValue, int]:
        values, at = _read_listpack(data, at)
        return _hash_of(self._names(values[0] if values else b""), values[1:], config), at

    def _strings(self, data: bytes, at: int, config: Config) -> tuple[HashValue, int]:
        id, at = read_length(data, at)
        names = self._names(b"%d" % id)
        values, at = read_strings(data, at, len(names))
        return _hash_of(names, values, config), at
