"""The lowest RDB version that holds a value."""

from typing import Final

from ...values.arrays import ArrayValue
from ...values.bitmaps import BitmapValue
from ...values.streams import StreamValue
from ...values.timed_sets import TimedSet
from . import opcodes, stream_codec
from .hash_codec import needs_field_times
from .packing import Packing
from .primitives import plain_blob, plain_string

_FOR_REDIS: Final = Packing(plain_string, plain_blob)
_OF_STREAMS: Final = {opcodes.STREAM_4: opcodes.VERSION_PRODUCERS, opcodes.STREAM_5: opcodes.VERSION_ARRAYS}


def version_of(value: object, packing: Packing = _FOR_REDIS) -> int:
    """With ``packing.valkey``, Valkey's own version where the two store a value differently."""
    if type(value) is BitmapValue or (type(value) is TimedSet and value.next_expiry is not None):
        return opcodes.VERSION_MEMBER_TIMES
    if type(value) is ArrayValue:
        return opcodes.VERSION_ARRAYS
    if type(value) is StreamValue:
        return _OF_STREAMS.get(stream_codec.type_for(value, packing), opcodes.VERSION_WRITTEN)
    if needs_field_times(value):
        return opcodes.VERSION_VALKEY if packing.valkey else opcodes.VERSION_FIELD_TIMES
    return opcodes.VERSION_WRITTEN
