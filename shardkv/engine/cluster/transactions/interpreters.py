"""Lua interpreters for the scripts of transactions. A script that waits for a shard keeps one to itself.

Lua 5.1 cannot yield across ``pcall``, so each interpreter runs in a greenlet. It switches out for every command that
the fast path does not answer, so the rest of the engine only ever runs on the node's own stack.

A recovery runs a script again, and it has to make the same calls. So whatever it can learn besides its request and the
replies of its commands is fixed or logged: its random numbers follow from the transaction's ID, and the state of its
library and the readings of ``os.clock`` are *inputs* (``Transaction.log_input``).
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NoReturn

from greenlet import getcurrent, greenlet

from ....errors import ReplyError
from ....scripting import sandbox_class
from ....scripting.shebang import library_name, script_flags
from ....state.versions import script_versions
from ....utf8 import to_text
from .messages import Source, Words

if TYPE_CHECKING:
    from ....scripting.library_state import LibraryState
    from ....state.context import Context
    from ....state.ports import NestedCalls
    from ....state.scripting.running import Running

#: How many compiled scripts or libraries an interpreter keeps.
_COMPILED_MAX: Final = 256
_LEVELS: Final = ("debug", "verbose", "notice", "warning")
_STOPPED: Final = ReplyError("ERR the script was stopped")
#: The input that stands for a library's state if that cannot be saved, but is used all the same.
_UNSAVED: Final = b"?"
#: What a suspended script waits for. Words ask for a command's reply, bytes are an input to log, and an empty list only
#: lets other clients run.
type ScriptNeed = Words | bytes


@dataclass(slots=True)
class _Library:
    chunk: Any
    callbacks: dict[str, Any]
    state: LibraryState


def _run_greenlet(caller: greenlet) -> NoReturn:
    """Call each function that is switched in. Between calls the greenlet refers to nothing, so it keeps no engine
    alive."""
    while True:
        caller.switch()()


class Interpreter:
    """Implements ``shardkv.scripting.port.ScriptPort``."""

    def __init__(self, ctx: Context, *, functions: bool) -> None:
        self._config = ctx.config
        self.functions = functions
        self.resp3 = False  #: the script's protocol
        self.log_lines: list[tuple[str, str]] = []  #: the level and text of each ``redis.log``
        self.may_call: Callable[[Words], bool] = lambda words: False
        #: Whether a library keeps a state that cannot be saved. Otherwise such a library is loaded anew for each call.
        self.keeps_state = False
        self.suspended = False  #: a script waits for ``resume`` or ``stop``
        self._greenlet = greenlet()  #: reused, because a new greenlet costs more than a short script
        self._switch_out = getcurrent().switch
        self._loading = self._stopped = False
        self._result: Any = None
        self._compiled: dict[bytes, Any] = {}  #: each script's function or ``_Library``, by its code
        self._registered: dict[str, Any] = {}
        self._clock_readings = self._next_logged_reading = 0  #: both count the running script's calls of ``os.clock``
        self._clock = self._clock_offset = 0.0
        self._fast_path = ctx.commands.nested_calls()
        limit = ctx.config.lua_memory_limit
        self._sandbox = sandbox_class()(
            self, functions=functions, limit=limit, versions=script_versions(), read_clock=self._read_clock
        )

    def start(self, source: Source, words: Words, resp3: bool, seed: int) -> ScriptNeed:
        """Run a request's script until it ends or is ``suspended``, after a few milliseconds at the latest. Raises
        ReplyError."""
        if not self._greenlet:  # The greenlet has not started yet, or an error has ended it.
            self._greenlet = greenlet(_run_greenlet)
            self._greenlet.switch(getcurrent())
        return self.resume(partial(self._run, source, words, resp3, seed))

    def resume(self, reply: Any) -> ScriptNeed:
        """Give a suspended script what it has waited for, and run it until it ends or is suspended again."""
        self.suspended = False
        need: ScriptNeed = self._greenlet.switch(reply)
        return need

    def stop(self) -> None:
        """End a suspended script at once."""
        if self.suspended:
            self._stopped = True
            self.resume(None)

    def open_fast_path(self, run: Running, journal: list[tuple[Words, bytes]]) -> None:
        """Let the fast path answer the calls that it can, and note them in ``journal``."""
        if self._fast_path is not None:
            self._fast_path.journal = journal
            self._fast_path.begin(run, True, run.read_only, run.starved)

    def close_fast_path(self) -> None:
        """Stop using the fast path, so that the script is suspended for each call."""
        if self._fast_path is not None and self._fast_path.journal is not None:
            self._fast_path.journal = None
            self._fast_path.end()

    def take_result(self) -> Any:
        """Return and forget the result of ``Sandbox.run``."""
        result, self._result = self._result, None
        return result

    def _run(self, source: Source, words: Words, resp3: bool, seed: int) -> None:
        sandbox = self._sandbox
        if sandbox.limit != self._config.lua_memory_limit:
            sandbox.set_limit(self._config.lua_memory_limit)
        self.resp3, self._stopped, self._loading = False, False, True
        self._clock_readings, self._next_logged_reading, self._clock_offset = 0, 0, 0.0
        function = self._prepare_function(source) if self.functions else self._compile_script(source.code)
        if b"random" in source.code:  # a recovery has to draw the same numbers
            sandbox.run(sandbox.compile(b"math.randomseed(%d)" % seed, b"@user_script", "ERR "), "", [], 0, False)
        self._loading = False
        if not self._stopped:
            self._result = sandbox.run(function, source.name, words[3:], int(words[2]), resp3)

    def _suspend(self, need: ScriptNeed) -> Any:
        if self._loading or self._stopped:
            return _STOPPED
        self.suspended = True
        return self._switch_out(need)

    def _exchange_input(self, value: bytes) -> bytes:
        """Have an input logged and return it. In a recovery, return the input that was logged before."""
        if self._stopped:
            return value
        self.suspended = True
        logged: bytes | None = self._switch_out(value)
        return value if logged is None else logged

    def _read_clock(self, own: float) -> float:
        """Answer ``os.clock``. A script may call that in a loop, so ever fewer readings are logged as inputs, and the
        others repeat the last logged one. After a recovery the clock continues from that of the former coordinator."""
        self._clock_readings += 1
        if self._clock_readings > self._next_logged_reading:
            self._next_logged_reading = self._clock_readings + (self._clock_readings >> 5)
            self._clock = float(self._exchange_input(b"%r" % (own + self._clock_offset)))
            self._clock_offset = self._clock - own
        return self._clock

    def _cache(self, code: bytes, compiled: Any) -> Any:
        if len(self._compiled) >= _COMPILED_MAX:
            self._compiled.clear()
        self._compiled[code] = compiled
        return compiled

    def _compile_script(self, code: bytes) -> Any:
        known = self._compiled.get(code)
        return known or self._cache(code, self._sandbox.compile(script_flags(code)[1], b"@user_script", "ERR "))

    def _prepare_function(self, source: Source) -> Any:
        """Return a function's callback, after logging its library's state as an input. The first run restores that
        state just as a recovery does, because the order of a Lua table depends on how it was built."""
        code = source.code
        library: _Library = self._compiled.get(code) or self._load_library(
            code, self._sandbox.compile(library_name(code)[1], b"@user_function", "ERR ")
        )
        own = library.state.save()
        state = self._exchange_input(own if own is not None else _UNSAVED if self.keeps_state else b"")
        if not state and own != b"":
            library = self._load_library(code, library.chunk)
        elif state and state != _UNSAVED:
            library.state.restore(state)
        return library.callbacks[source.name]

    def _load_library(self, code: bytes, chunk: Any) -> _Library:
        callbacks = self._registered = {}
        self._sandbox.load_library(chunk)
        library = _Library(chunk, callbacks, self._sandbox.state_of(callbacks.values()))
        self._cache(code, library)
        return library

    # ---- ScriptPort

    def call(self, words: Words) -> Any:
        """Suspend the script until the reply to a ``redis.call`` is there, and return it."""
        reply = self._suspend(words)
        if not self._stopped:
            return reply
        self._sandbox.urge()
        return _STOPPED

    def check_interruption(self) -> bytes | None:
        """Give other clients a chance to run. Returns an error text if the script must stop."""
        self._suspend([])
        return _STOPPED.text.encode() if self._stopped else None

    def set_protocol(self, resp3: bool) -> None:
        """Set the protocol of the replies that the script gets (``redis.setresp``)."""
        self.resp3 = resp3
        if self._fast_path is not None:
            self._fast_path.allow_handlers(self._fast_path.journal is not None and not resp3)

    def log(self, level: int, text: bytes) -> None:
        self.log_lines.append((_LEVELS[level], to_text(text)))

    def register(self, name: bytes, callback: Any, description: bytes | None, flags: list[bytes]) -> None:
        self._registered[to_text(name)] = callback

    def compiled_calls(self) -> NestedCalls | None:
        return self._fast_path

    def check_time_soon(self) -> None:
        self._sandbox.urge()

    def set_audience(self, flags: int) -> None:
        """Ignore ``redis.set_repl``. All writes of a transaction are propagated, because its recovery relies on
        them."""
