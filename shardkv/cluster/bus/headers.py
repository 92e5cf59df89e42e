"""Leaves out of a message what its receiver has already from the last header on the same link.

A header has more than 2 KB, and seldom changes in anything but the sender's offset, key count and position. In place of
a header that has not changed, a payload has an empty array. In place of one that differs only in those three fields, it
has an array of them. A message of a type that the receiver does not know does not count as the last.
"""

from dataclasses import fields
from operator import attrgetter
from typing import Any, Final

from ..failover.position import Position
from .codec import Compiler, Malformed, Outdated
from .messages import MESSAGES, Header, Message
from .probes import Signal
from .wire import FRAME_LIMIT, Codec

_NAMES: Final = [field.name for field in fields(Header)]
_PROGRESS: Final = ("offset", "keys", "position")
_PLACES: Final = [_NAMES.index(name) for name in _PROGRESS]
#: Some outdated releases have the same version of the bus as the oldest peer. Their headers lack this field.
_FIRST_FIELD_OF_OLDEST_PEER: Final = _NAMES.index("requested_until")
_all_fields = attrgetter(*_NAMES)
_progress = attrgetter(*_PROGRESS)
_other_fields = attrgetter(*(name for name in _NAMES if name not in _PROGRESS))
_read_header, _write_header = Compiler().record(Header)
_read_progress, _write_progress = Compiler().hint(tuple[int, int, Position])
_CODEC: Final = Codec(MESSAGES, compiler=Compiler(Header))


def says_the_same(header: Header, other: Header | None) -> bool:
    """Whether two headers differ at most in the sender's offset, key count and position."""
    return header is other or (other is not None and _other_fields(header) == _other_fields(other))


def pack_after(message: Message, last: Header | None) -> bytes:
    """Return the payload of a message whose receiver has the header ``last``. Raises as ``Codec.pack`` does."""
    header = message.header
    if header is last:
        return _CODEC.pack(message, ())
    is_short = says_the_same(header, last)
    return _CODEC.pack(message, _write_progress(_progress(header)) if is_short else _write_header(header))


class LinkDecoder:
    """Reads the payloads of one link, in their order."""

    limit = FRAME_LIMIT

    def __init__(self) -> None:
        self._header: Header | None = None

    def unpack(self, payload: bytes) -> Any:
        """See ``Codec.unpack``. The result may also be a ``Signal``."""
        if len(payload) == 1:
            return Signal(payload)
        row = _CODEC.row_of(payload)
        if row[1] not in MESSAGES or len(row) < 3:
            return _CODEC.read(row)
        if type(row[2]) is not tuple or len(row[2]) > len(_PROGRESS):
            header = _read_header(row[2])
            if len(row[2]) <= _FIRST_FIELD_OF_OLDEST_PEER:
                raise Outdated(header.bus_port)
            self._header = header
        elif self._header is None:
            raise Malformed("the first header of a link is incomplete")
        elif row[2]:
            values = list(_all_fields(self._header))
            for place, value in zip(_PLACES, _read_progress(row[2]), strict=True):
                values[place] = value
            self._header = Header(*values)
        return _CODEC.read((row[0], row[1], self._header, *row[3:]))
