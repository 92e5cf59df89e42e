"""Keys that belong to different shards."""

from tests.support.wire_replies import Refusal

#: Keys of the first, second and third shard.
B, C, A = "b", "c", "a"


def text_of(reply: object) -> str:
    assert isinstance(reply, Refusal), reply
    return reply.text
