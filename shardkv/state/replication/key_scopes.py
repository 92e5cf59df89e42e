"""Which keys a request can change, and which keys its reply can reveal (``held_replies.py``).

A command's *scope* is the range of its words that contains all of those keys. It may contain other words too, which
only makes a reply wait for more than it has to. A command without a scope (None) can concern any key. That is the
answer for every command that no rule here knows.
"""

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from ...declaration.flags import Flags
from ...declaration.spec import Command

type LookUp = Callable[[list[bytes]], Command | None]


class Scope(NamedTuple):
    """The words from ``first`` to ``last``, which counts from the end if it is negative."""

    first: int
    last: int
    step: int

    def of(self, words: list[bytes]) -> list[bytes]:
        """These words of a request."""
        return words[self.first : self.last + 1 or None : self.step]


_NO_KEYS: Final = Scope(1, 0, 1)
_ALL_ARGUMENTS: Final = Scope(1, -1, 1)

#: The core, and the built-in modules whose commands use only the keys that they name. A time series also writes and
#: reads the series that its compaction rules connect it with, and an index reads its documents.
_SELF_CONTAINED: Final = frozenset({"", "ReJSON", "bf", "vectorset"})
#: Reads that can reveal other keys: by a pattern, in a script, or as the compaction rules of a time series.
_READ_FURTHER: Final = frozenset({"sort_ro", "eval_ro", "evalsha_ro", "fcall_ro", "dump", "memory|usage"})
#: Commands whose replies do not depend on the data.
_REVEAL_NOTHING: Final = frozenset(
    {"ping", "echo", "time", "auth", "hello", "select", "readonly", "readwrite", "asking", "quit"}
    | {"multi", "discard", "watch", "unwatch", "replconf", "psync", "cluster|failover"}
    | {"client|id", "client|getname", "client|setname", "client|setinfo", "client|capa"}
)
#: Commands of the replication stream that change no key.
_CHANGE_NOTHING: Final = frozenset({"ping", "select", "multi", "exec", "publish", "spublish"})


def _named_keys(command: Command) -> Scope | None:
    if not command.keys or command.roams or command.module not in _SELF_CONTAINED:
        return None
    return Scope(command.first, command.last, command.step) if command.simple_range else _ALL_ARGUMENTS


def changed_by(command: Command) -> Scope | None:
    """The keys that a command of the replication stream can change."""
    if command.name in _CHANGE_NOTHING:
        return _NO_KEYS
    return _named_keys(command) if command.is_write or command.name == "pfcount" else None


def revealed_by(command: Command) -> Scope | None:
    """The keys on which the reply to a client's command can depend."""
    if command.name in _REVEAL_NOTHING:
        return _NO_KEYS
    return _named_keys(command) if Flags.READONLY in command.flags and command.name not in _READ_FURTHER else None


def keys_in(
    requests: Iterable[list[bytes]], look_up: LookUp, scope_of: Callable[[Command], Scope | None]
) -> list[bytes] | None:
    """The words in the scopes of these requests; None if one of them has no scope."""
    keys: list[bytes] = []
    for words in requests:
        command = look_up(words)
        scope = None if command is None else scope_of(command)
        if scope is None:
            return None
        keys += scope.of(words)
    return keys
