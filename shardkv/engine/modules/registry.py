"""The modules that one engine has loaded."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from ...acl.rules import RuleFault
from ...config import Config
from ...declaration.table import CommandTable
from ...errors import ReplyError
from ...module import Module
from ...utf8 import to_bytes, to_text
from ...values.stored import CORE_TYPES
from .resolver import ModuleError, anchored, built_in, forget, resolve
from .tables import parse_arguments, tables_with


class Modules:
    """``use`` is called with the command table before it replaces the current one, and may raise ModuleError."""

    __slots__ = ("_config", "_paths", "on_change", "tables")

    def __init__(self, config: Config) -> None:
        self._config = config
        self.on_change: Callable[[CommandTable], None] = lambda table: None
        #: the modules that are not built in, with the names that they were loaded by
        self._paths = {module: name for name, *_ in config.loadmodule if (module := resolve(name)) not in built_in()}
        self.tables = tables_with(*self._paths)
        config.become(self.tables.config)

    def listing(self) -> list[dict[bytes, Any]]:
        """The modules as MODULE LIST and HELLO show them."""
        return [
            {
                b"name": name.encode(),
                b"ver": module.version_number,
                b"path": to_bytes(self._paths.get(module, "")),
                b"args": [],
            }
            for name, module in self.tables.modules.items()
        ]

    @property
    def added(self) -> list[str]:
        """The names of the modules that are not built in."""
        return [module.name for module in self._paths]

    def has_type(self, name: str) -> bool:
        """Whether TYPE can reply with this name, given in lower case."""
        return name in CORE_TYPES or name in map(str.lower, self.tables.types)

    def service_classes(self, name: str) -> Iterable[type]:
        """The persistent services that a loaded module declares."""
        return self.tables.modules[name].services

    def load(self, name: str, arguments: Sequence[str]) -> str:
        """MODULE LOAD. Returns the module's name. Raises ReplyError, and then nothing has changed."""
        path = anchored(name)
        try:
            module = resolve(path)
            self.add(module, path, arguments)
        except ModuleError as error:
            if path not in self._paths.values():
                forget(path)
            raise ReplyError(f"ERR Error loading the extension. '{name}': {error}") from None
        return module.name

    def add(self, module: Module, path: str = "", arguments: Sequence[str] = ()) -> None:
        """Load a module that is already imported. Raises ModuleError."""
        if module.name in self.tables.modules:
            raise ModuleError(f"a module named '{module.name}' is loaded already")
        options = parse_arguments(module, arguments)
        self._switch(self._paths | {module: path})
        for option, value in options.items():
            self._config.give(option, value)

    def unload(self, name: str) -> None:
        """MODULE UNLOAD. Raises ReplyError."""
        module = self.tables.modules.get(name)
        try:
            if module is None:
                raise ModuleError("no such module with that name")
            if module.types or module.services:
                raise ModuleError("the module exports one or more module-side data types, can't unload")
            if module not in self._paths:
                raise ModuleError("the module is built in")
            path = self._paths[module]
            self._switch({other: path for other, path in self._paths.items() if other is not module})
        except ModuleError as error:
            raise ReplyError(f"ERR Error unloading module: {error}") from None
        forget(path)

    def _switch(self, paths: dict[Module, str]) -> None:
        tables = tables_with(*paths)
        try:
            self.on_change(tables.commands)
        except RuleFault as fault:
            raise ModuleError(f"a user has the ACL rule '{to_text(fault.word)}', which needs the module") from None
        self._paths, self.tables = paths, tables
        self._config.become(tables.config)
        self._config.assign(Config.loadmodule, tuple((path,) for path in paths.values() if path))
