"""Lua interpreters for the scripts of transactions. A script that waits for a shard keeps one to itself.

Lua 5.1 cannot yield across ``pcall``, so each interpreter runs in a greenlet. It switches out for every command, and
the engine only ever runs on the node's own stack.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NoReturn

from greenlet import getcurrent, greenlet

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


def _work(caller: greenlet) -> NoReturn:
    """Call each function that is switched in. In between it refers to nothing, so it keeps no engine alive."""
    while True:
        caller.switch()()


class Interpreter:
    """Implements ``shardkv.scripting.port.ScriptPort``."""

    def __init__(self, ctx: Context, *, functions: bool) -> None:
        self._config = ctx.config
        self.functions = functions
        self.resp3 = False  #: the script's protocol
        self.lines: list[tuple[str, str]] = []  #: for the log
        self.may_call: Callable[[Words], bool] = lambda words: False
        self.suspended = False  #: a script waits for ``resume`` or ``stop``
        self._greenlet = greenlet()  #: kept between scripts, since a new one costs more than a short script
        self._switch_out = getcurrent().switch
        self._loading = self._stopped = False
        self._result: Any = None
        self._compiled: dict[bytes, Any] = {}  #: a script's function, or a library's functions by name
        self._registered: dict[str, Any] = {}
        limit = ctx.config.lua_memory_limit
        self._sandbox = sandbox_class()(self, functions=functions, limit=limit, versions=script_versions())

    def start(self, source: Source, words: Words, resp3: bool, seed: int) -> Words:
        """Run a request's script until it ends or is ``suspended``: for a command, whose words are returned, or, with
        no words, after a few milliseconds. Raises ReplyError."""
        if not self._greenlet:  # there is none yet, or an error has ended it
            self._greenlet = greenlet(_work)
            self._greenlet.switch(getcurrent())
        return self.resume(partial(self._run, source, words, resp3, seed))

    def resume(self, reply: Any) -> Words:
        """Go on as in ``start``, with the reply to the command."""
        self.suspended = False
        words: Words = self._greenlet.switch(reply)
        return words

    def stop(self) -> None:
        """End a suspended script at once."""
        if self.suspended:
            self._stopped = True
            self.resume(None)

    def take_result(self) -> Any:
        """What ``Sandbox.run`` has returned."""
        result, self._result = self._result, None
        return result

    def _run(self, source: Source, words: Words, resp3: bool, seed: int) -> None:
        sandbox = self._sandbox
        if sandbox.limit != self._config.lua_memory_limit:
            sandbox.set_limit(self._config.lua_memory_limit)
        self.resp3, self._stopped, self._loading = False, False, True
        function = self._function(source)
        if b"random" in source.code:  # a recovery has to draw the same numbers
            sandbox.run(sandbox.compile(b"math.randomseed(%d)" % seed, b"@user_script", "ERR "), "", [], 0, False)
        self._loading = False
        self._result = sandbox.run(function, source.name, words[3:], int(words[2]), resp3)

    def _suspend(self, words: Words) -> Any:
        if self._loading or self._stopped:
            return _STOPPED
        self.suspended = True
        return self._switch_out(words)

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
        reply = self._suspend(words)
        if not self._stopped:
            return reply
        self._sandbox.urge()
        return _STOPPED

    def look(self) -> bytes | None:
        """See ``ScriptPort``."""
        self._suspend([])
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
        """The caller of ``resume`` does."""

    def set_audience(self, flags: int) -> None:
        """All writes of a transaction are propagated, since its recovery relies on them."""
