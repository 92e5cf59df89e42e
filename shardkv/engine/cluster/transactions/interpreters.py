"""Lua interpreters for the scripts of transactions. A script that waits for a shard keeps one to itself."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from ....errors import ReplyError
from ....scripting import sandbox_class
from ....scripting.shebang import library_name, script_flags
from ....state.versions import script_versions
from .messages import Source, Words

if TYPE_CHECKING:
    from ....state.context import Context

#: How many compiled scripts or libraries an interpreter keeps.
_COMPILED_MAX: Final = 256
_LEVELS: Final = ("debug", "verbose", "notice", "warning")
_STOPPED: Final = ReplyError("ERR the script was stopped")


class Stop(Exception):
    """Raised by the callbacks of ``Interpreter.run`` to end the script at once."""


class Interpreter:
    """Implements ``shardkv.scripting.port.ScriptPort``. It uses the engine only through the callbacks of ``run``, since
    that may be called on another stack."""

    def __init__(self, ctx: Context, *, functions: bool) -> None:
        self._config = ctx.config
        self.functions = functions
        self.resp3 = False  #: the script's protocol
        self.lines: list[tuple[str, str]] = []  #: for the log
        self.may_call: Callable[[Words], bool] = lambda words: False
        self._call: Callable[[Words], Any] = lambda words: _STOPPED
        self._pause: Callable[[], None] = lambda: None
        self._stopped = False
        self._compiled: dict[bytes, Any] = {}  #: a script's function, or a library's functions by name
        self._registered: dict[str, Any] = {}
        limit = ctx.config.lua_memory_limit
        self._sandbox = sandbox_class()(self, functions=functions, limit=limit, versions=script_versions())

    def run(
        self,
        source: Source,
        words: Words,
        resp3: bool,
        seed: int,
        call: Callable[[Words], Any],
        pause: Callable[[], None],
    ) -> Any:
        """Run a request's script. ``call`` answers its commands, and ``pause`` is called every few milliseconds.
        Returns what ``Sandbox.run`` does. Raises Stop and ReplyError."""
        sandbox = self._sandbox
        if sandbox.limit != self._config.lua_memory_limit:
            sandbox.set_limit(self._config.lua_memory_limit)
        self.resp3 = self._stopped = False
        self._call, self._pause = (lambda words: _STOPPED), (lambda: None)
        function = self._function(source)
        if b"random" in source.code:  # a recovery has to draw the same numbers
            sandbox.run(sandbox.compile(b"math.randomseed(%d)" % seed, b"@user_script", "ERR "), "", [], 0, False)
        self._call, self._pause = call, pause
        result = sandbox.run(function, source.name, words[3:], int(words[2]), resp3)
        if self._stopped:
            raise Stop
        return result

    def _function(self, source: Source) -> Any:
        compiled = self._compiled.get(source.code)
        if compiled is None:
            if len(self._compiled) >= _COMPILED_MAX:
                self._compiled.clear()
            if self.functions:
                compiled = self._registered = {}
                library = self._sandbox.compile(library_name(source.code)[1], b"@user_function", "ERR ")
                self._sandbox.load_library(library)
            else:
                compiled = self._sandbox.compile(script_flags(source.code)[1], b"@user_script", "ERR ")
            self._compiled[source.code] = compiled
        return compiled[source.name] if self.functions else compiled

    # ---- ScriptPort

    def call(self, words: Words) -> Any:
        """See ``ScriptPort``, as for those that follow."""
        if not self._stopped:
            try:
                return self._call(words)
            except Stop:
                self._stopped = True
        self._sandbox.urge()
        return _STOPPED

    def look(self) -> bytes | None:
        """See ``ScriptPort``."""
        if not self._stopped:
            try:
                self._pause()
            except Stop:
                self._stopped = True
        return _STOPPED.text.encode() if self._stopped else None

    def speak(self, resp3: bool) -> None:
        self.resp3 = resp3

    def log(self, level: int, text: bytes) -> None:
        self.lines.append((_LEVELS[level], text.decode("utf-8", "surrogateescape")))

    def register(self, name: bytes, callback: Any, description: bytes | None, flags: list[bytes]) -> None:
        self._registered[name.decode("utf-8", "surrogateescape")] = callback

    def fast_path(self) -> None:
        """Each command has to become a step."""

    def mind_the_time(self) -> None:
        """The callbacks do."""

    def set_audience(self, flags: int) -> None:
        """All writes of a transaction are propagated, since its recovery relies on them."""
