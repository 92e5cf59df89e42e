"""Compiles and runs untrusted scripts in a sandboxed Lua interpreter.

``sandbox.lua``, ``patterns.lua`` and ``platforms.lua`` are the scripts' environment. This module owns the interpreter
and passes values in and out. It handles three risks:

- The allocator enforces ``lua-memory-limit``, but no allocation may fail while Python has control (see ``memory``).
- No Python object should reach a script. If one did, all its attributes would be blocked.
- A script's garbage is collected after it ends, if there is a lot.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, Final

from lupa import lua51
from lupa.lua51 import LuaError, LuaMemoryError, LuaRuntime

from ..errors import ReplyError
from ..resp.replies import OK
from ..utf8 import to_bytes, to_text
from .api import CONSTANTS, EVAL_ONLY, NAMES, NO_MEMORY, Api, Raised
from .arguments import SATURATED
from .cache import Script
from .debugger import Debugger
from .failure import ScriptError
from .functions import Function
from .libraries import install
from .library_state import LibraryState
from .lua_sources import compiled as compiled_file
from .memory import LuaMemory
from .port import ScriptPort

#: So many keys or arguments are passed quickly even if Lua gives them the same hash.
FEW_WORDS: Final = 200
#: Garbage under this is left to Lua's own collector.
COLLECT_ABOVE: Final = 16 * 1024 * 1024
#: Lua's stack and its table of strings do not shrink at once. An interpreter that keeps more bytes is not used again.
LEFT_OVER_MAX: Final = 8 * 1024
#: Stack slots that nested tables in a reply may take (Lua's C stack, less what one more value needs).
DEPTH_MAX: Final = 7996

_INT64: Final = 2**63
_CHUNK: Final = b"=sandbox"
_NO_ROOM_TO_COMPILE: Final = "ERR not enough memory to compile the script"


def do_nothing() -> None:
    """In place of ``Sandbox.urge``."""


def no_attributes(obj: object, name: object, is_setting: bool) -> object:
    """The attribute filter that blocks all access from Lua to Python objects."""
    raise AttributeError("not from Lua")


class Sandbox:
    """One interpreter. ``functions``: it runs function libraries rather than EVAL. ``limit``: bytes, 0 for none.
    ``read_clock`` turns the result of ``os.clock`` into the one that a script gets."""

    def __init__(
        self,
        port: ScriptPort,
        *,
        functions: bool,
        limit: int,
        versions: dict[bytes, bytes | int],
        read_clock: Callable[[float], float] | None = None,
    ) -> None:
        self._lua = LuaRuntime(
            encoding=None,
            attribute_filter=no_attributes,
            register_eval=False,
            register_builtins=False,
            unpack_returned_tuples=True,
            max_memory=0,
        )
        self._memory = LuaMemory(self._lua)
        self.limit = 0
        self._collect_above = COLLECT_ABOVE
        self.api = Api(port, self._lua.table_from, self._memory)
        names = [name for name in NAMES if not (functions and name in EVAL_ONLY)]
        self.compiled_calls = port.compiled_calls()
        quicken = (
            None if self.compiled_calls is None else self.compiled_calls.make_call_wrapper(self._lua, lua51.__file__)
        )
        if quicken is None:
            self.compiled_calls = None
        compiled = None if self.compiled_calls is None else self.compiled_calls.load_libraries(self._lua)
        self._make_table = None if compiled is None else compiled[b"own"][b"make_table"]
        self._libraries = install(self._lua, self._memory, self.api.no_memory, compiled)
        options = self._lua.table_from(
            {
                b"depth": DEPTH_MAX,
                b"functions": functions,
                b"constants": self._lua.table_from(CONSTANTS | versions),
                b"api": self._lua.table_from(names),
                b"patterns": self._load("patterns.lua") if compiled is None else None,
                b"platforms": self._load("platforms.lua"),
                b"quicken": quicken,
                b"compiled": compiled,
                b"libraries": self._libraries.tables,
            }
        )
        callbacks = self.api.functions() | {b"poll": self._poll}
        own = self._callbacks(callbacks | ({b"read_clock": read_clock} if read_clock else {}))
        parts = self._load("sandbox.lua")(own, options)
        self._compile, self._run, self._load_library, self._urge, self._attach, self._new_handle = parts[:-1]
        self._make_state = parts[-1](self._load("library_state.lua")) if functions else None
        self._memory.collect_garbage()
        self._initial_memory = self.memory
        self.set_limit(limit)

    def _load(self, name: str) -> Any:
        return compiled_file(self._lua, name, _CHUNK)

    def _callbacks(self, functions: dict[bytes, Callable[..., Any]]) -> Any:
        return self._lua.table_from({name: self._memory.callback(each) for name, each in functions.items()})

    def attach(self, debugger: Debugger) -> None:
        """From now on this interpreter belongs to a debugging session."""
        self._attach(self._load("debugger.lua"), self._callbacks(debugger.functions()))
        self.urge = do_nothing  # type: ignore[method-assign]  # no other client is waiting, and the debugger owns the hook

    def release(self) -> bool:
        """Leave an engine that has dropped its scripts. Returns whether the interpreter is like a new one again, so
        that ``api.connect`` may give it to another engine. Scripts can change nothing else: see ``sandbox.lua``."""
        self.api.disconnect()
        self._libraries.generator.reset()
        self.flush()
        return self.compiled_calls is None and self.memory <= self._initial_memory + LEFT_OVER_MAX

    # ---- memory

    def set_limit(self, limit: int) -> None:
        """``lua-memory-limit``: bytes beside the interpreter's own, 0 for no limit."""
        self.limit = limit
        self._memory.set_limit(limit)
        if self.compiled_calls is not None:
            self.compiled_calls.set_ceiling(self._memory.ceiling)

    @property
    def memory(self) -> int:
        """Bytes that the interpreter holds."""
        return self._lua.get_memory_used(total=True) or 0

    def _poll(self) -> bytes | None:
        """None, or the error that stops the running script."""
        error = self.api.poll()
        if error is not None:
            self._memory.grant_grace()
        return error

    def collect(self) -> None:
        """Run a full garbage collection, which frees unreferenced compiled code."""
        self._memory.collect_garbage()
        self._collect_above = max(COLLECT_ABOVE, 2 * self._lua.get_memory_used())

    def flush(self) -> None:
        """After all scripts or libraries have been dropped: undo their settings of cjson, and free their code."""
        with self._memory:
            self._libraries.json.reset_settings()
        self.collect()

    def tidy_up(self) -> None:
        """After a script: restore the limit that ``_poll`` may have raised, and collect garbage if there is a lot."""
        self._memory.end_grace()
        if self._lua.get_memory_used() > self._collect_above:
            self.collect()

    # ---- code

    def compile(self, code: bytes, name: bytes, complaint: str) -> Any:
        """Compile source to a function. ``name`` is the chunk name, with Lua's prefix. Raises ReplyError with
        ``complaint`` and Lua's message.
        """
        try:
            with self._memory:
                if not self._memory.has_room(20 * len(code)):
                    raise ReplyError(_NO_ROOM_TO_COMPILE)
                self._memory.keep_references(1)
                result = self._compile(code, name)
        except LuaError as error:
            self._memory.collect_garbage()
            raise ReplyError(f"{complaint}{error}") from None
        except Raised:
            raise ReplyError(_NO_ROOM_TO_COMPILE) from None
        if isinstance(result, tuple):
            raise ReplyError(complaint + to_text(result[1]))
        return result

    def give_handle(self, code: Script | Function) -> int:
        """Set and return the number by which the fast path calls this code; 0 if Lua is out of memory."""
        with suppress(LuaError):
            code.handle = self._new_handle(code.function if isinstance(code, Script) else code.callback)
        return code.handle

    def load_library(self, function: Any) -> None:
        """Run a library's code. Raises ReplyError if it fails."""
        try:
            message = self._load_library(function)
        except LuaError as error:
            message = to_bytes(str(error))
        if message is not None:
            self.tidy_up()
            raise ReplyError("ERR Error registering functions: " + to_text(message))

    def state_of(self, callbacks: Iterable[Any]) -> LibraryState:
        """The state of a library that has just been loaded, and has registered these. Raises ReplyError."""
        return LibraryState(self._make_state, callbacks, self._memory)

    def run(self, function: Any, name: str, words: list[bytes], keys: int, resp3: bool) -> Any:
        """Run a function with keys and arguments, and return its reply.

        Plain values (bytes, int, None, OK) are returned unchanged. A table is returned as ``(True, encoded reply,
        codes)``, where ``codes`` lists its error codes separated by spaces (empty for an error that is already counted)
        or is None. A failure is returned as a ``ScriptError``. ``resp3`` is the client's protocol.
        """
        self.api.resp3 = False
        size = 2 * sum(map(len, words)) + 64 * len(words)
        if not self._memory.has_room(size):
            return ScriptError("ERR not enough memory for the keys and arguments of the script")
        try:
            its_keys, its_arguments = self._table_of(words[:keys]), self._table_of(words[keys:])
            self._memory.restore()
            result = self._run(function, resp3, its_keys, its_arguments)
            del its_keys, its_arguments  # so that ``outcome`` can collect them
        except LuaError as error:
            return self.aborted(NO_MEMORY.text.removeprefix("ERR ") if type(error) is LuaMemoryError else str(error))
        kind = type(result)
        if kind is bytes or (kind is int and result != SATURATED) or result is None:
            return result
        return self.outcome(name, result)

    def _table_of(self, words: list[bytes]) -> Any:
        if len(words) <= FEW_WORDS or self.compiled_calls is None or self._make_table is None:
            return self._lua.table_from(words)
        return self.compiled_calls.make_string_table(self._make_table, words)

    def aborted(self, message: str) -> ScriptError:
        """The reply for an error that Lua raised outside of the script's own code."""
        self._memory.collect_garbage()
        self._memory.end_grace()
        return ScriptError(f"ERR {message}")

    def outcome(self, name: str, result: Any) -> Any:
        """Convert a result other than a string, an integer or nil, as ``run`` describes."""
        self.tidy_up()
        if result is True:
            return OK
        if type(result) is float or type(result) is int:
            return truncated(float(result))
        if result[1] is not None:
            return result
        return _failure(name, result[2:])

    def urge(self) -> None:
        """Make the running script check its time limit now, after slow work that no hook could see.

        This runs as a chunk, because hooks are per coroutine and a chunk runs on the current one.
        """
        self._lua.execute(b"local urge = ... urge()", self._urge)


def truncated(number: float) -> int:
    """Truncate a number for an integer reply. Values outside 64 bits become the minimum integer."""
    return int(number) if -_INT64 <= number < _INT64 else -_INT64


def _failure(name: str, facts: tuple[Any, ...]) -> ScriptError:
    """The error that ended a script, with its location. A redirection gets none, because clients parse its text."""
    text: bytes = facts[0]
    source, line, counted = (*facts[1:], None, None, None)[:3]
    shown = to_text(text)
    if isinstance(source, bytes) and isinstance(line, bytes) and not (counted and text.startswith(b"MOVED ")):
        shown += f" script: {name}, on {to_text(source)}:{line.decode()}."
    return ScriptError(shown, counted=bool(counted))
