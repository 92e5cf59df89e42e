"""Splits a replication stream into changes, each with its end offset and keys. No I/O."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from shardkv.acl.selector import WRITE
from shardkv.declaration.rights import keys_of
from shardkv.declaration.spec import Command
from shardkv.engine.modules.tables import tables_with
from shardkv.resp.parser import RequestParser
from shardkv.resp.request_bytes import pack_request

from ..files.rdb_walk import readable
from ..module_data import DEFINITION_COMMANDS

#: A position in a stream: an offset, and the database that is selected there.
type Place = tuple[int, int]
#: A key with its database.
type Name = tuple[int, bytes]
#: A request with the database that it runs in.
type Step = tuple[int, list[bytes]]
#: Function libraries and search indexes have a ``Name`` too, with one of these in the place of the database.
LIBRARIES: Final = -1
INDEXES: Final = -2


class Treatment(Enum):
    """How a change gets to the target."""

    AS_IT_IS = auto()
    READ_ANEW = auto()  #: reread the keys: the command's inputs may have expired on the target
    EVERYWHERE = auto()  #: functions and search indexes: every node has them
    EMPTIES = auto()  #: deletes keys without naming them, as FLUSHALL does
    TOO_MUCH = auto()  #: SWAPDB, which cannot be followed


#: Commands that derive a key from others. An input may already have expired on the target.
_MADE_OF_OTHERS: Final = frozenset(
    b"BITOP COPY GEORADIUS GEORADIUSBYMEMBER GEOSEARCHSTORE PFMERGE SDIFFSTORE SINTERSTORE SORT SUNIONSTORE ZDIFFSTORE "
    b"ZINTERSTORE ZRANGESTORE ZUNIONSTORE EVAL EVALSHA FCALL".split()
)
#: Commands that only a primary may send.
_NOT_FOR_CLIENTS: Final = (b"BITCONVERT", b"BITROAROP")
_TREATMENTS: Final = {
    **dict.fromkeys((b"FUNCTION", *DEFINITION_COMMANDS), Treatment.EVERYWHERE),
    **dict.fromkeys((b"FLUSHALL", b"FLUSHDB", b"SFLUSH", b"TRIMSLOTS", b"CLUSTER"), Treatment.EMPTIES),
    b"SWAPDB": Treatment.TOO_MUCH,
} | dict.fromkeys((*_MADE_OF_OTHERS, *_NOT_FOR_CLIENTS), Treatment.READ_ANEW)
#: Commands that need no permission to write, but change the cached count or the encoding of a HyperLogLog.
_READS_THAT_WRITE: Final = (b"PFCOUNT", b"PFDEBUG")
#: Commands that change no data.
_NO_CHANGE: Final = frozenset((b"PING", b"REPLCONF", b"PUBLISH", b"SPUBLISH", b"SCRIPT"))


@dataclass(slots=True)
class Change:
    """One command of the stream, or one transaction.

    ``begin``: where it begins; ``end``: the offset of its last byte.
    """

    begin: Place
    end: int
    steps: list[Step]
    names: list[Name]
    treatment: Treatment = Treatment.AS_IT_IS


def shown(name: Name) -> str:
    """A key for a message."""
    return f"'{readable(name[1][:100])}'" + (f" of database {name[0]}" if name[0] else "")


def by_database(names: Iterable[Name]) -> dict[int, list[bytes]]:
    """The keys of these names."""
    keys: dict[int, list[bytes]] = {}
    for database, key in names:
        keys.setdefault(database, []).append(key)
    return keys


class UnsupportedChange(Exception):
    """The stream has a command that cannot be applied; ``str()`` is the reason."""


class Cutter:
    """Parses the stream after ``offset``, where ``database`` was selected."""

    def __init__(self, offset: int, database: int = 0) -> None:
        self.offset = offset  #: everything up to here has been parsed
        self.database = database  #: selected there
        self._parser = RequestParser()
        self._read = offset
        self._selected = database
        self._transaction: list[Step] | None = None

    def feed(self, data: bytes) -> list[Change]:
        """The changes that these bytes complete. Raises NotUnderstood."""
        changes: list[Change] = []
        for words in self._parser.feed(data):
            self._read += len(pack_request(tuple(words)))
            name = words[0]
            rule = _rules.get(name) or _rule(name)
            if rule.usual and self._transaction is None and len(words) > 1:
                step = self._selected, words
                begin = self.offset, self.database
                changes.append(Change(begin, self._read, [step], [(self._selected, words[1])]))
                self.offset = self._read
            else:
                self._take(rule, words, changes)
        if self._parser.fault is not None:
            raise UnsupportedChange(f"invalid replication stream from the source: {self._parser.fault}")
        return changes

    def _take(self, rule: Rule, words: list[bytes], changes: list[Change]) -> None:
        """Handle anything other than a simple change of one key."""
        name = rule.name
        if name == b"MULTI":
            self._transaction = []
            return
        if name == b"SELECT" and len(words) == 2 and words[1].isdigit():
            self._selected = int(words[1])
        elif name == b"EXEC":
            steps, self._transaction = self._transaction or [], None
            changes += self._changes(steps)
        elif name == b"CLUSTER" and b"".join(words[1:2]).upper() == b"SYNCSLOTS":
            pass  # Redis and Valkey tell their replicas how far a migration has come
        elif name in _NO_CHANGE:
            pass
        elif self._transaction is not None:
            self._transaction.append((self._selected, words))
        else:
            changes += self._changes([(self._selected, words)])
        if self._transaction is None:
            self.offset, self.database = self._read, self._selected

    def _changes(self, steps: list[Step]) -> list[Change]:
        """One change, or several if the parts of a transaction are handled differently."""
        found: list[Change] = []
        if len(steps) == 1:
            steps = parts_of(steps[0])
            if len(steps) > 1:
                return [Change((self.offset, self.database), self._read, [step], names_of(step)) for step in steps]
        for step in steps:
            treatment = _rule(step[1][0]).treatment
            names = [] if treatment is Treatment.EMPTIES else names_of(step)
            if found and found[-1].treatment is treatment is Treatment.AS_IT_IS:
                found[-1].steps.append(step)
                found[-1].names += names
            else:
                found.append(Change((self.offset, self.database), self._read, [step], names, treatment))
        return found


@dataclass(frozen=True, slots=True)
class Rule:
    """How to handle a command, cached per spelling of its name. ``usual``: it changes only the key in its first
    argument."""

    name: bytes  #: in capitals
    command: Command | None
    treatment: Treatment
    usual: bool


_commands: Final[dict[bytes, Command]] = {
    name.upper().encode(): command for name, command in tables_with().commands.items()
}
_rules: Final[dict[bytes, Rule]] = {}
_SPELLINGS_MAX: Final = 4096


def _rule(spelling: bytes) -> Rule:
    rule = _rules.get(spelling)
    if rule is None:
        name = spelling.upper()
        command = _commands.get(name)
        treatment = _TREATMENTS.get(name, Treatment.AS_IT_IS)
        usual = (
            treatment is Treatment.AS_IT_IS
            and command is not None
            and not command.subcommands
            and command.simple_range
            and (command.first, command.last) == (1, 1)
            and name not in _NO_CHANGE
            and name != b"MOVE"
        )
        rule = Rule(name, command, treatment, usual)
        if len(_rules) < _SPELLINGS_MAX:
            _rules[spelling] = rule
    return rule


def parts_of(step: Step) -> list[Step]:
    """Split a command into one per key, if that is equivalent."""
    database, words = step
    name = _rule(words[0]).name
    if name in (b"DEL", b"UNLINK"):
        return [(database, [words[0], key]) for key in words[1:]]
    if name == b"MSET":
        return [(database, [b"SET", *words[at : at + 2]]) for at in range(1, len(words), 2)]
    return [step]


def deleted_by(change: Change) -> list[Name]:
    """The keys that a change deletes with the commands that a slot migration uses too."""
    return [
        (database, key)
        for database, words in change.steps
        if words[0].upper() in (b"DEL", b"UNLINK")
        for key in words[1:]
    ]


def _in_other_database(words: list[bytes]) -> list[Name]:
    """The key that MOVE, or COPY with DB, writes."""
    name = _rule(words[0]).name
    if name == b"MOVE":
        return [(int(number), words[1]) for number in words[2:3] if number.isdigit()]
    if name == b"COPY":
        return [(int(number), words[2]) for number in words[3:] if number.isdigit()][-1:]
    return []


def _command_of(words: list[bytes]) -> Command | None:
    """The command or subcommand of a request, if it is known here."""
    command = _rule(words[0]).command
    if command is not None and command.subcommands and len(words) > 1:
        return command.subcommands.get(words[1].lower())
    return command


def written_by(step: Step) -> list[Name]:
    """The keys that a request may have changed."""
    database, words = step
    if _rule(words[0]).name in _READS_THAT_WRITE:
        return names_of(step)
    command = _command_of(words)
    written = [(database, words[at]) for at, need in keys_of(command, words) if need & WRITE] if command else []
    return written + _in_other_database(words)


def names_of(step: Step) -> list[Name]:
    """The keys of a request. Raises NotUnderstood for a command that is not known here."""
    database, words = step
    command = _command_of(words)
    if command is None or len(words) < command.fewest:
        text = b" ".join(words[:2])[:64].decode("utf-8", "backslashreplace")
        raise UnsupportedChange(f"the source replicated an unknown command: {text}")
    return [(database, words[at]) for at in command.key_positions(words)] + _in_other_database(words)
