"""The module, and a shorthand for declaring its commands."""

from collections.abc import Callable
from typing import Any, Final

from ...declaration.flags import CHANGE, READ
from ...declaration.grammar import Arg, block, integer, key, value
from ...module import Context, Module
from ...resp.replies import Reply
from .bf.value import BloomFilter
from .cms.value import CountMinSketch
from .cuckoo.value import CuckooFilter
from .options import BloomOptions
from .tdigest.value import TDigest
from .topk.value import TopK

module = Module(
    "bf",
    version="8.12.0",
    category="bloom",
    types=[BloomFilter, CuckooFilter, CountMinSketch, TopK, TDigest],
    options=BloomOptions,
)

type Body = Callable[[Context, list[bytes]], Reply]

READ_KEY: Final = key("key", READ)
WRITE_KEY: Final = key("key", CHANGE)
ITEM: Final = value("item")
ITEMS: Final = value("item", many=True)
INCREMENTS: Final = block("items", ITEM, integer("increment"), many=True)

#: By prefix of the command: its ACL category, and the release of Redis's module that introduced the type.
_FAMILIES: Final = {
    "BF": ("bloom", "1.0.0"),
    "CF": ("cuckoo", "1.0.0"),
    "CMS": ("cms", "2.0.0"),
    "TOPK": ("topk", "2.0.0"),
    "TDIGEST": ("tdigest", "2.4.0"),
}


def command(name: str, *grammar: Arg, complexity: str = "O(1)", **more: Any) -> Callable[[Body], Body]:
    """Declare a command that parses its own words: these commands all have error texts of their own."""
    category, since = _FAMILIES[name.partition(".")[0]]
    more.setdefault("since", since)
    return module.command(name, grammar=grammar, raw=True, category=category, complexity=complexity, **more)
