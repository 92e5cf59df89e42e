"""What a set of modules adds to an engine: commands, types, services and options."""

from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Any

from ...acl.users import Users
from ...commands import TABLE
from ...commands.server.aof_history import AOF_HISTORY
from ...commands.server.comparison import COMPARE
from ...config import Config, ConfigFault
from ...config.kinds import BadValue
from ...config.schema import Line, Option
from ...declaration.spec import Command
from ...declaration.table import CommandTable
from ...module import Module, Service, Value
from ..cluster.adopting import MERGE
from ..cluster.definition_commands import DEFINITIONS, SET_DEFINITIONS
from ..cluster.sender_command import SENDER
from ..cluster.sentinel import SENTINEL
from ..cluster.transactions.command import FREEZE, TXN
from .redis_libraries import as_options, counterpart, is_skipped
from .resolver import ModuleError, anchored, built_in, resolve
from .shard_command import SHARD, SHARD_PAUSE


class Tables:
    """The tables for these modules. Raises ModuleError if two of them use the same name for anything."""

    def __init__(self, modules: tuple[Module, ...]) -> None:
        self.modules: dict[str, Module] = {}
        self.types: dict[str, type[Value]] = {}
        self.services: dict[str, type[Service]] = {}
        of_cluster = SHARD, SHARD_PAUSE, DEFINITIONS, SET_DEFINITIONS, MERGE, SENDER, TXN
        internal = *of_cluster, SENTINEL, FREEZE, COMPARE, AOF_HISTORY
        commands: dict[str, Command] = TABLE | {each.name: each for each in internal}
        options = dict(Config.names)
        for module in modules:
            _add(self.modules, "module", [(module.name, module)])
            _add(commands, "command", module.commands.items())
            _add(self.types, "type", ((kind.type_name, kind) for kind in module.types))
            _add(self.services, "service", ((kind.type_name, kind) for kind in module.services))
            _add(options, "option", module.options.names.items() if module.options else ())
        self.commands = CommandTable(commands)
        bases = dict.fromkeys(module.options for module in modules if module.options)
        self.config: type[Config] = type(
            "Config", (Config, *bases), {"module_types": self.types, "opaque_types": False}
        )


def _add(table: dict[str, Any], what: str, entries: Iterable[tuple[str, Any]]) -> None:
    for name, entry in entries:
        if table.setdefault(name, entry) is not entry:
            raise ModuleError(f"a {what} named '{name}' exists already")


@lru_cache(maxsize=32)
def tables_with(*modules: Module) -> Tables:
    """The tables for the built-in modules and these. Raises ModuleError."""
    return Tables((*built_in(), *modules))


def tables_of(config: Config) -> Tables:
    """The tables for the modules that a configuration names. Raises ModuleError."""
    return tables_with(*(resolve(name) for name, *_ in config.loadmodule))


def users_of(config: Config) -> Users:
    """The users before any line that declares some: the default one, with ``requirepass`` as its password."""
    users = Users(tables_of(config).commands.catalog, lambda: config.acl_pubsub_default == "allchannels")
    users.set_default_password(config.requirepass)
    return users


def load_config(lines: Sequence[Line] = ()) -> Config:
    """The configuration of a node: the modules that ``lines`` name are imported first, since they bring options.
    Raises ConfigFault."""
    modules: list[Module] = []
    arguments: dict[Option[Any], Any] = {}
    for line in lines:
        if line.words[0].lower() == "loadmodule" and len(line.words) > 1 and not is_skipped(line.words[1]):
            try:
                modules.append(resolve(anchored(line.words[1])))
                tables_with(*modules)
                words: Sequence[str] = line.words[2:]
                if counterpart(line.words[1]) and modules[-1].options:
                    words = as_options(words, modules[-1].options.options)
                arguments |= parse_arguments(modules[-1], words)
            except ModuleError as error:
                raise ConfigFault(line.source, line.number, line.text, f"cannot load the module: {error}") from None
    config = tables_with(*modules).config()
    for option, value in arguments.items():
        config.give(option, value)
    config.load(lines)
    config.assign(Config.loadmodule, tuple((anchored(name),) for name, *_ in config.loadmodule if not is_skipped(name)))
    return config


def parse_arguments(module: Module, words: Sequence[str]) -> dict[Option[Any], Any]:
    """The arguments of a module are pairs of one of its options and a value. Raises ModuleError."""
    known = module.options.names if module.options else {}
    parsed: dict[Option[Any], Any] = {}
    for at in range(0, len(words), 2):
        option = known.get(words[at].lower())
        if option is None:
            raise ModuleError(f"it has no option '{words[at]}'")
        if at + 1 == len(words):
            raise ModuleError(f"its option '{option.name}' needs a value")
        try:
            parsed[option] = option.parse(words[at + 1].split(" ") if option.kind.many else [words[at + 1]])
        except BadValue as bad:
            raise ModuleError(f"its option '{option.name}' is invalid: {bad.reason}") from None
    return parsed
