"""``Module``: the declaration of a module's commands, types, services and options."""

import re
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from inspect import iscoroutinefunction, unwrap
from typing import Any, Final

from ..config.schema import Table
from ..declaration.flags import Flags, KeySpec, KeyUse
from ..declaration.grammar import Arg, key_specs_of
from ..declaration.spec import Command, make_command
from ..state.context import Context
from ..state.modules.service import Service
from ..state.modules.steps import AskShards, Steps
from .isolation import Run, isolated, supervised
from .signature import grammar_of
from .value import Value

#: The version of the interface in ``shardkv.module``.
API: Final = 1

_NAME: Final = re.compile(r"[\w.-]+", re.ASCII)
_FAST: Final = ("O(1)", "O(log N)", "O(log(N))")
_WRITING: Final = KeyUse.RW | KeyUse.OW | KeyUse.RM
_CATEGORIES: Final = (
    (Flags.WRITE, "write"),
    (Flags.READONLY, "read"),
    (Flags.ADMIN, "admin"),
    (Flags.ADMIN, "dangerous"),
    (Flags.BLOCKING, "blocking"),
)


class Module:
    """A module. Declaring one registers nothing: an engine that loads it adds it to its own tables."""

    def __init__(
        self,
        name: str,
        version: str = "1.0.0",
        *,
        api: int = 1,
        category: str | None = None,
        types: Iterable[type[Value]] = (),
        services: Iterable[type[Service]] = (),
        options: type[Table] | None = None,
    ) -> None:
        """``api``: the interface version that the module was written for. ``category``: the ACL category of its
        commands, by default its name; with ``""`` they are in no category at all. ``types`` and ``services`` are needed
        only for classes that the files of its commands neither define nor import."""
        if api > API:
            raise ValueError(f"it needs version {api} of the module interface, and this shardkv has version {API}")
        numbers = re.match(r"(\d+)(?:\.(\d+))?(?:\.(\d+))?", version)
        if numbers is None:
            raise ValueError(f"the version {version!r} must have the form 1.2.3")
        major, minor, patch = map(int, numbers.groups("0"))
        self.name = _checked_name(name)
        self.version = version
        self.version_number = major * 10_000 + minor * 100 + patch  #: as MODULE LIST shows it
        self.category = name.lower() if category is None else category
        self.options = options
        self.commands: dict[str, Command] = {}
        self._classes: list[type] = [*types, *services]
        self._files: dict[str, dict[str, Any]] = {}  #: the globals of third-party files that declare commands

    @property
    def types(self) -> list[type[Value]]:
        """The data types of the module."""
        return self._subclasses(Value)

    @property
    def services(self) -> list[type[Service]]:
        """Those services of the module that are stored in snapshots."""
        return self._subclasses(Service)

    def _subclasses[C: (Value, Service)](self, base: type[C]) -> list[type[C]]:
        seen = (*self._classes, *(found for names in self._files.values() for found in names.values()))
        classes = (found for found in seen if isinstance(found, type) and issubclass(found, base))
        return [found for found in dict.fromkeys(classes) if vars(found).get("type_name")]

    def command[F: Callable[..., Any]](
        self,
        name: str,
        *,
        complexity: str = "O(1)",
        since: str | None = None,
        flags: Flags | None = None,
        category: str | None = None,
        acl: Sequence[str] = (),
        spread: Callable[[list[bytes], list[Any]], Any] | None = None,
        internal: bool = False,
        grammar: Sequence[Arg] | None = None,
        raw: bool = False,
        keys: Sequence[KeySpec] | None = None,
        **details: Any,
    ) -> Callable[[F], F]:
        """Declare a command; its arguments, keys and flags follow from the function's signature.

        ``spread(arguments, replies)`` makes it run on every shard of a cluster and merges the replies. An ``internal``
        command is for other nodes: COMMAND does not list it, and ACL rules treat it as the command that has its name
        without the underscore. ``grammar``, ``raw``, ``keys`` and ``details``
        (``arity``, ``find_keys``, ``tips`` ...) are those of the core's declarations.
        """

        def declare(body: F) -> F:
            args = tuple(grammar or ()) if raw or grammar is not None else _grammar(name, body)
            specs = key_specs_of(args, 1) if keys is None else keys
            used = (_flags(specs, complexity) if flags is None else flags) | Flags.MODULE
            make = partial(
                make_command,
                body=body,
                grammar=args,
                flags=used,
                group="module",
                since=since or self.version,
                complexity=complexity,
                keys=specs,
                acl=(*_categories(self.category if category is None else category, used), *acl),
                raw=raw,
                **details,
            )
            command = make(name=_checked_name(name))
            if spread is not None:
                self._add(make(name=f"_{name}"), internal=True)
                command.run = _spreading(f"_{name}".encode(), spread)
            self._add(command, internal=internal)
            return body

        return declare

    def _add(self, command: Command, *, internal: bool) -> None:
        if command.name in self.commands:
            raise ValueError(f"the command '{command.name}' is declared twice")
        body = unwrap(command.body)
        if body.__module__.startswith("shardkv."):
            guard = isolated
        else:
            guard = supervised
            self._files[body.__module__] = getattr(body, "__globals__", {})
        command.guard = guard
        if internal:
            twins = [
                other.name for other in self.commands.values() if other.body is command.body and not other.internal
            ]
            command.stands_for = lambda words: twins or [command.name.removeprefix("_")]
        command.module, command.internal, command.run = self.name, internal, guard(command.run)
        # Stack dumps of the watchdog and of profilers then name the command.
        command.run.__code__ = command.run.__code__.replace(co_name=f"<command {command.name}>")
        self.commands[command.name] = command


def _checked_name(name: str) -> str:
    if not _NAME.fullmatch(name):
        raise ValueError(f"the name {name!r} may only contain ASCII letters, digits, '.', '-' and '_'")
    return name


def _grammar(name: str, body: Callable[..., Any]) -> tuple[Arg, ...]:
    if iscoroutinefunction(body):
        raise TypeError(f"{name}: a command is an ordinary function, not a coroutine")
    try:
        return grammar_of(body)
    except TypeError as error:
        raise TypeError(f"{name}: {error}") from None


def _flags(keys: Sequence[KeySpec], complexity: str) -> Flags:
    flags = Flags.WRITE | Flags.DENYOOM if any(spec.use & _WRITING for spec in keys) else Flags.READONLY
    return flags | Flags.FAST if complexity in _FAST else flags


def _categories(own: str, flags: Flags) -> list[str]:
    if not own:
        return []
    return [own, "fast" if Flags.FAST in flags else "slow", *(name for flag, name in _CATEGORIES if flag in flags)]


def _spreading(shard_command: bytes, merge: Callable[[list[bytes], list[Any]], Any]) -> Run:
    def steps(arguments: list[bytes]) -> Steps:
        return merge(arguments, (yield AskShards([shard_command, *arguments])))

    def run(ctx: Context, words: list[bytes]) -> Any:
        return ctx.run_steps(steps(words[1:]))

    return run
