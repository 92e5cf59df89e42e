"""The messages by which a client compares a primary with its replicas while other clients write.

The client asks the primary a question, for example for the digests of some slots. The primary answers it, and also puts
it into the replication stream. Each replica answers it when it gets there, so all answers describe the same point of
the stream, however far a replica lags. The client fetches the replicas' answers and compares them with the primary's.

Keys are visited in an order that is the same on every node: by database, by slot, and then by a hash of the name. A
key's place in that order is its *position*, so a question names its keys by a range of positions.
"""

from enum import Enum
from typing import Final, NamedTuple

import msgpack

from ..values.corruption import Malformed

#: The option of REPLCONF that carries a question.
FIELD: Final = b"shardkv-compare"
#: The bits of a position that follow the database and the slot.
HASH_BITS: Final = 32
#: A position beyond all keys.
END: Final = (1 << 63) - 1
#: The time that a primary spends on one question about keys.
STEP_SECONDS: Final = 0.002


class Topic(Enum):
    """What a question is about, and what ``Answer.values`` then has."""

    COUNTS = b"COUNTS"  #: the number of keys by database
    DEFINITIONS = b"DEFINITIONS"  #: a digest by name, of function libraries and search definitions
    SLOTS = b"SLOTS"  #: a digest by ``position >> HASH_BITS``, that is by database and slot
    KEYS = b"KEYS"  #: a digest by the name of the key; the range must lie within one database


class Question(NamedTuple):
    """A question as the primary passes it on. ``name`` is chosen by the client, and tells comparisons apart."""

    name: bytes
    topic: Topic
    offset: int  #: of the primary's stream when it was asked, which identifies the question
    start: int
    end: int
    now: int  #: keys and fields that expire before this Unix millisecond are left out, on every node
    elements_max: int  #: a larger value is compared only by its type, size and expiry
    keys_max: int  #: a replica with many more keys than its primary stops after this many

    def replicated(self) -> list[bytes]:
        """The request in the stream. Redis silently ignores an ACK from its primary."""
        return [b"REPLCONF", b"ACK", b"0", FIELD, msgpack.packb([self.name, self.topic.value, *self[2:]])]

    @classmethod
    def unpack(cls, packed: bytes) -> Question:
        """Raises Malformed."""
        try:
            name, topic, *numbers = msgpack.unpackb(packed)
            question = cls(name, Topic(topic), *map(int, numbers))
        except (ValueError, TypeError, OverflowError) as error:
            raise Malformed(f"invalid question of a comparison: {error}") from None
        if not 0 <= question.start <= question.end <= END:
            raise Malformed("invalid range of a comparison")
        return question


class Answer(NamedTuple):
    """What a node has found."""

    offset: int  #: that of the question
    values: dict[int | bytes, int]
    end: int = END  #: the position up to which the node has come
    keys: int = 0  #: how many it has visited
    too_large: tuple[bytes, ...] = ()  #: the keys whose elements were not compared

    def packed(self) -> bytes:
        """The form in which a node sends it."""
        packed: bytes = msgpack.packb(self)
        return packed

    @classmethod
    def unpack(cls, packed: bytes) -> Answer:
        """Raises Malformed."""
        try:
            offset, values, end, keys, too_large, *_ = msgpack.unpackb(packed, strict_map_key=False)
            return cls(int(offset), dict(values), int(end), int(keys), tuple(too_large))
        except (ValueError, TypeError, OverflowError) as error:
            raise Malformed(f"invalid answer of a comparison: {error}") from None
