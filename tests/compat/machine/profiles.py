"""Which commands are drawn against which server, and which are not, with the reason."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

import shardkv.commands  # noqa: F401  (fills the table)
from shardkv.commands import TABLE
from shardkv.declaration.spec import Command
from tests.compat.versions import VECTOR_SETS, changes
from tests.support.oracle import Redis, Redis88, Valkey, Version, redis_servers
from tests.support.processes import Server

from .before_8_8 import BEFORE_8_8
from .cases import Difference
from .differences import OURS, REDIS
from .valkey import VALKEY

#: Commands that are never drawn, by name or by container.
LEFT_OUT: Final[Mapping[str, str]] = {
    "auth": "needs users; tests/compat/test_server_oracle.py",
    "hello": "answers with the server's own name and version",
    "quit": "ends the connection",
    "client|id": "each server counts for itself",
    "client|info": "addresses and times of each server",
    "client|list": "addresses and times of each server",
    "client|kill": "ends connections; tests/spec/test_client_commands.py",
    "client|pause": "pauses all clients",
    "client|unpause": "goes with CLIENT PAUSE",
    "client|reply": "suppresses the replies that are compared",
    "client|capa": "Valkey's; tests/spec/test_client_abilities.py",
    "client|import-source": "as CLIENT CAPA",
    "client|help": "help texts are in our own words",
    "cluster": "another mode; tests/wire/cluster/test_cluster.py",
    "asking": "another mode",
    "readonly": "another mode",
    "readwrite": "another mode",
    "config": "would change the servers under the machine; tests/compat/test_config_set.py",
    "debug": "subcommands of each server's own; the machine uses DIGEST",
    "command": "tests/compat/test_command_table.py holds the table; documents are in our own words",
    "lolwut": "art",
    "time": "the clock",
    "info": "each server's own numbers",
    "shutdown": "ends the server",
    "pfselftest": "takes seconds",
    "object|help": "help texts are in our own words",
    "object|freq": "needs an LFU policy",
    "pubsub|help": "help texts are in our own words",
    "xgroup|help": "help texts are in our own words",
    "xinfo|help": "help texts are in our own words",
    "wait": "needs replicas",
    "waitaof": "needs replicas",
    "eval": "needs scripts that mean something",
    "eval_ro": "needs scripts that mean something",
    "evalsha": "needs scripts that mean something",
    "evalsha_ro": "needs scripts that mean something",
    "script": "needs scripts that mean something",
    "fcall": "needs functions",
    "fcall_ro": "needs functions",
    "function": "needs functions",
    "restore": "payloads are made by DUMP only; tests of persist",
    "dump": "the version of the format differs",
    "replicaof": "another mode",
    "slaveof": "another mode",
    "monitor": "each server's own addresses",
    "sync": "another protocol",
    "psync": "another protocol",
    "save": "writes files",
    "bgsave": "writes files",
    "bgrewriteaof": "writes files",
    "lastsave": "the clock",
    "slowlog": "the clock",
    "commandlog": "the clock, and help texts in our own words",
    "latency": "the clock",
    "memory": "each server's own numbers",
    "acl": "users are compared by their own tests",
    "failover": "another mode",
    "clusterscan": "another mode",
    **dict.fromkeys(VECTOR_SETS, "graphs are random; tests/compat/test_vector_sets_oracle.py"),
    "himport|help": "help texts are in our own words",
    "hotkeys": "each server's own numbers",
    "backup": "writes files",
    "trimslots": "another mode",
    "role": "each server's own numbers",
    "replconf": "another protocol",
    "module": "ours are written in Python; tests/modules",
    "migrate": "needs two servers",
}

LEFT_OUT_OF_VALKEY: Final[Mapping[str, str]] = {
    "object|refcount": "Valkey shares no integers",
    "xdelex": "Redis's alone",
    "xackdel": "Redis's alone",
    "digest": "Redis's alone",
    "delex": "Redis's alone",
    **dict.fromkeys(
        (name for name, command in TABLE.items() if command.since.startswith(("8.6", "8.8", "8.10", "8.12"))),
        "Redis's alone",
    ),
}

_REFERENCES: Final = frozenset({"KEEPREF", "DELREF", "ACKED"})
#: Options that a redis-server before this version does not know.
LATER_OPTIONS: Final[Mapping[Version, Mapping[str, frozenset[str]]]] = {
    (8, 10): dict.fromkeys(("xread", "xreadgroup"), frozenset({"MAXCOUNT", "MAXSIZE"})),
    (8, 8): dict.fromkeys(("zunion", "zinter", "zunionstore", "zinterstore"), frozenset({"COUNT"})),
    (8, 6): {"xadd": frozenset({"IDMP", "IDMPAUTO"})},
    (8, 4): {"set": frozenset({"IFEQ", "IFNE", "IFDEQ", "IFDNE"}), "xreadgroup": frozenset({"CLAIM"})},
    (8, 2): {"xadd": _REFERENCES, "xtrim": _REFERENCES},
    (7, 4): {"hscan": frozenset({"NOVALUES"})},
    (7, 2): {"zrank": frozenset({"WITHSCORE"}), "zrevrank": frozenset({"WITHSCORE"})},
}


@dataclass(frozen=True, slots=True)
class Profile:
    """A server to be compared with, what is asked of it, and where it may differ."""

    name: str
    server: type[Server]
    commands: tuple[Command, ...]
    differences: tuple[Difference, ...]
    without: Mapping[str, frozenset[str]] = field(default_factory=dict)
    more_events: str = ""  #: letters of ``notify-keyspace-events`` that not every server has


def drawn() -> list[Command]:
    """The commands of the table that can be drawn, in an order that a seed can count on."""
    found = [
        command
        for command in TABLE.values()
        if not command.subcommands and command.name not in LEFT_OUT and (command.parent or "") not in LEFT_OUT
    ]
    return sorted(found, key=lambda command: (command.parent or "", command.name))


def _age(command: Command) -> tuple[int, ...]:
    return tuple(int(part) for part in command.since.split("."))


def _options_after(version: Version) -> dict[str, frozenset[str]]:
    """The options that came after a version, by command."""
    found = {"move": frozenset({"REPLACE"})}  # Only Valkey 9.2 has it.
    for since, later in LATER_OPTIONS.items():
        if version < since:
            found |= {name: options.union(found.get(name, ())) for name, options in later.items()}
    return found


def redis_profile(kind: type[Redis] = Redis, version: Version = ()) -> Profile:
    """Everything that this redis-server knows."""
    version = version or kind.version()
    commands = tuple(command for command in drawn() if _age(command) <= version)
    without = _options_after(version)
    followed = REDIS if version < (7, 4) else ()
    name = "redis" if kind is Redis else "redis-" + ".".join(map(str, version))
    return Profile(name, kind, commands, (*followed, *changes(version), *OURS), without, "ocSTIV" * (version >= (8, 8)))


def valkey_profile() -> Profile:
    """The families that changed after 7.0, with all of their commands."""
    groups = {command.group for command in drawn() if _age(command) >= (7, 2)}
    groups |= {"hash", "string", "set", "list", "sorted-set", "stream", "generic", "transactions"}
    commands = tuple(
        command for command in drawn() if command.group in groups and command.name not in LEFT_OUT_OF_VALKEY
    )
    without = _options_after((8, 0)) | {"set": frozenset({"IFNE", "IFDEQ", "IFDNE"})}
    return Profile("valkey", Valkey, commands, (*VALKEY, *BEFORE_8_8, *OURS), without)


def redis88_profile() -> Profile:
    """Redis 8.8, the newest that can be run."""
    return redis_profile(Redis88, (8, 8, 0))  # it is installed only when it is first started


def redis_profiles() -> list[Profile]:
    """One profile per available version of redis-server."""
    return [redis_profile(kind) for kind in redis_servers().values()]
