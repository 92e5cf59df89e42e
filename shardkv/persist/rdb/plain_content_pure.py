"""The content of a plain value in one form, whichever encoding it has.

A value is plain if it is a string other than a HyperLogLog, or a list, set, hash or sorted set of which no element
expires. Live imports store digests of this form, so it must never change.
"""

from msgpack import packb

from ...values.hashes import HashValue
from ...values.hyperloglog import is_sketch
from ...values.lists import ListValue
from ...values.sets import SetValue
from ...values.timed_sets import TimedSet
from ...values.zsets import ZSetValue


def plain_content_of(held: object) -> bytes | None:
    """A letter for the type, and the string or the sorted elements in MessagePack. None for any other value."""
    content: bytes | None = None
    match held:
        case bytes() if not is_sketch(held):
            content = b"t" + held
        case HashValue() | TimedSet() if held.expiries():
            pass
        case ListValue():
            content = b"l" + packb(list(held))
        case SetValue():
            content = b"s" + packb(sorted(held))
        case HashValue():
            content = b"h" + packb(sorted(held.items()))
        case ZSetValue():  # Some encodings turn -0 into 0.
            content = b"z" + packb(sorted((member, score + 0.0) for member, score in held.items()))
    return content
