"""A node that searches for its peers, and their answers."""

from shardkv.cluster.bus.messages import Header, Pong
from shardkv.cluster.topology.nodes import BITMAP_BYTES, MASTER

START = 1_700_000_000.0
ME, OTHER, STRANGER = "a" * 40, "b" * 40, "c" * 40


def pong(sender: str) -> Pong:
    return Pong(
        Header(
            *(sender, 0, 0, bytes(BITMAP_BYTES), None, 0, "", 7000, 0, 17000, MASTER, 0),
            ok=False,
            shard_id=sender,
            hostname="",
            human_nodename="",
        )
    )
