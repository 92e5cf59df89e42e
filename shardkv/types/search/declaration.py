"""The module's declaration."""

from collections.abc import Callable
from typing import Any, Final

from shardkv.declaration.grammar import Arg, block, integer, maybe, value
from shardkv.module import Flags, Module

from .dictionaries import Dictionaries
from .options import SearchOptions
from .service import Indexes
from .suggestions import Suggestions

READS: Final = Flags.READONLY
WRITES: Final = Flags.WRITE
GROWS: Final = Flags.WRITE | Flags.DENYOOM

module = Module(
    "search",
    version="8.12.0",
    category="search",
    options=SearchOptions,
    types=[Suggestions],
    services=[Indexes, Dictionaries],
)


def counted(token: str, item: str) -> Arg:
    """The grammar of an optional ``TOKEN count item ...``."""
    return maybe(block(token.lower(), integer("count"), value(item, many=True), token=token))


def command[F: Callable[..., Any]](
    name: str, flags: Flags, *grammar: Arg, acl: str = "", **details: Any
) -> Callable[[F], F]:
    """Declare a command whose body reads its own arguments. As in Redis, no ACL category follows from its flags."""
    details.setdefault("since", "1.0.0")
    return module.command(
        name, flags=flags, grammar=grammar, raw=True, category="", acl=("search", *acl.split()), **details
    )
