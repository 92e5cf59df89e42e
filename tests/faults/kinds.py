"""The servers that are compared under the same faults."""

from typing import Final

from tests.support.oracle import Redis88
from tests.support.processes import Node, OptionValue, Server

KINDS: Final[dict[str, tuple[type[Server], dict[str, OptionValue]]]] = {
    "shardkv": (Node, {}),
    "quorum": (Node, {"durability": "quorum"}),
    "redis": (Redis88, {}),
}
"""By name, with options of their own; ``quorum`` is shardkv with ``durability quorum``."""
