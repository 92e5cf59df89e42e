"""The ``redis`` table that scripts use.

Each method becomes a C function in Lua and follows two rules. Errors go through ``_raise``, which always raises the
same exception and leaves the text in ``_raised`` for the sandbox, so that no Python object reaches a script. And memory
is checked before a value is passed to Lua (see ``memory``).
"""

from collections.abc import Callable
from functools import partial
from hashlib import sha1
from typing import Any, Final, NoReturn

from ..errors import ReplyError
from ..resp.numbers import format_double
from .convert import Converter, MakeTable, error_bytes, number_word, weight
from .memory import LuaMemory
from .port import ScriptPort
from .rewriting import UnsafeFunction, rewrite

CONSTANTS: Final[dict[bytes, int]] = {
    b"LOG_DEBUG": 0,
    b"LOG_VERBOSE": 1,
    b"LOG_NOTICE": 2,
    b"LOG_WARNING": 3,
    b"REPL_NONE": 0,
    b"REPL_AOF": 1,
    b"REPL_SLAVE": 2,
    b"REPL_REPLICA": 2,
    b"REPL_ALL": 3,
}

#: The table's members for EVAL, and those that are not available to functions.
NAMES: Final = (
    b"call", b"pcall", b"error_reply", b"status_reply", b"sha1hex", b"log", b"setresp", b"set_repl",
    b"replicate_commands", b"breakpoint", b"debug", b"acl_check_cmd",
)  # fmt: skip
EVAL_ONLY: Final = (b"replicate_commands", b"breakpoint", b"debug")
#: Callbacks used only by the sandbox.
_OWN: Final = (
    b"take", b"poll", b"speaks_resp3", b"format_double", b"memfind", b"rewrite", b"register_function",
    b"check_time_soon", b"no_memory", b"is_counted",
)  # fmt: skip
#: These callbacks check Lua's memory themselves, or take none of it. All others are called only if there is room.
_UNCHECKED: Final = (
    b"call", b"pcall", b"take", b"is_counted", b"poll", b"speaks_resp3", b"memfind", b"check_time_soon", b"no_memory",
)  # fmt: skip

#: Strings up to this size always fit (``memory.RESERVE``).
_SMALL: Final = 16384

_NOT_WORDS: Final = ReplyError("ERR Lua redis lib command arguments must be strings or integers")
_NO_WORDS: Final = ReplyError("ERR Please specify at least one argument for this redis lib call")
#: No command has made these errors, so they are counted only if they become the script's reply.
_BAD_ARGUMENTS: Final = (_NOT_WORDS, _NO_WORDS)
#: Passing this text to Lua takes no memory, because ``sandbox.lua`` has the same string.
NO_MEMORY: Final = ReplyError("ERR not enough memory: the script needs more than lua-memory-limit allows")


class Raised(Exception):
    """The exception for all API errors. Each interpreter has one instance."""


class Api:
    """The functions of one interpreter. ``port`` is the node; ``resp3`` what the script has set."""

    def __init__(self, port: ScriptPort, table: MakeTable, memory: LuaMemory) -> None:
        self.connect(port)
        self.resp3 = False
        self.raised = Raised()
        self._convert = Converter(table).to_lua
        self._table = table
        self._memory = memory
        self._text = b""
        self._is_counted = False  #: whether INFO errorstats already includes the error with that text

    def connect(self, port: ScriptPort) -> None:
        """Send the calls of scripts to this engine."""
        self.port, self._call = port, port.call

    def disconnect(self) -> None:
        """Drop all references to the engine."""
        del self.port, self._call
        self.raised.__traceback__ = self.raised.__context__ = None

    # ---- errors

    def _raise(self, error: ReplyError, *, is_counted: bool = False) -> NoReturn:
        self._text, self._is_counted = error_bytes(error), is_counted
        self.raised.__traceback__ = None
        raise self.raised

    def no_memory(self) -> NoReturn:
        """Raise the error for exceeding the memory limit."""
        self._raise(NO_MEMORY)

    def take(self, exception: BaseException) -> bytes:
        """The text that a script gets in place of an exception."""
        text = self._text if exception is self.raised else error_bytes(ReplyError(f"ERR internal error: {exception!r}"))
        return text if self._memory.has_room(len(text)) else error_bytes(NO_MEMORY)

    def is_counted(self, exception: BaseException) -> bool:
        """Whether an exception stands for the error of a command, which was counted when the command made it."""
        return exception is self.raised and self._is_counted

    # ---- commands

    def call(self, *words: Any) -> Any:
        """redis.call: an error is raised."""
        if not self._memory.has_room(0):
            self._raise(NO_MEMORY)
        reply = self._perform(words)
        kind = type(reply)
        if kind is int:
            return reply
        if kind is bytes:
            if len(reply) > _SMALL and not self._memory.has_room(len(reply)):
                self._raise(NO_MEMORY)
            return reply
        if reply is None:
            return None if self.resp3 else False
        if isinstance(reply, ReplyError):
            self._raise(reply, is_counted=reply not in _BAD_ARGUMENTS)
        return self._given(reply)

    def pcall(self, *words: Any) -> Any:
        """redis.pcall: an error is a table."""
        if not self._memory.has_room(0):
            self._raise(NO_MEMORY)
        reply = self._perform(words)
        if type(reply) is int:
            return reply
        if type(reply) is ReplyError and reply in _BAD_ARGUMENTS:
            return self._table({b"err": error_bytes(reply)})
        return self._given(reply)

    def _given(self, reply: Any) -> Any:
        if not self._memory.has_room(weight(reply)):
            self._raise(NO_MEMORY)
        return self._convert(reply, self.resp3)

    def _perform(self, words: tuple[Any, ...]) -> Any:
        for word in words:
            if type(word) is not bytes:
                fixed = self._words(words)
                return fixed if isinstance(fixed, ReplyError) else self._call(fixed)
        if not words:
            return _NO_WORDS
        return self._call(list(words))

    def _words(self, words: tuple[Any, ...]) -> list[bytes] | ReplyError:
        """The words of a command, with numbers written out."""
        fixed: list[bytes] = []
        for word in words:
            if isinstance(word, bytes):
                fixed.append(word)
            elif isinstance(word, int | float) and not isinstance(word, bool):
                fixed.append(number_word(word))
            else:
                return _NOT_WORDS
        return fixed

    def acl_check_cmd(self, *words: Any) -> bool:
        """redis.acl_check_cmd: whether the caller may run this."""
        if not words:
            self._raise(_NO_WORDS)
        fixed = self._words(words)
        if isinstance(fixed, ReplyError):
            self._raise(fixed)
        try:
            return self.port.may_call(fixed)
        except ReplyError as error:
            self._raise(error)

    # ---- replies

    def error_reply(self, *texts: Any) -> Any:
        """redis.error_reply: a table that becomes an error."""
        if len(texts) != 1 or not isinstance(texts[0], bytes):
            return self._table({b"err": b"ERR wrong number or type of arguments"})
        text = texts[0].removesuffix(b"\r\n")
        self._need(len(text))
        if b" " not in text:
            # A single word is the message, not an error code.
            return self._table({b"err": b"ERR " + text.removeprefix(b"-")})
        return self._table({b"err": text.removeprefix(b"-")})

    def status_reply(self, *texts: Any) -> Any:
        """redis.status_reply: a table that becomes a status."""
        if len(texts) != 1 or not isinstance(texts[0], bytes):
            return self._table({b"err": b"ERR wrong number or type of arguments"})
        return self._table({b"ok": texts[0]})

    def setresp(self, *versions: Any) -> None:
        """redis.setresp: the protocol in which replies come to the script."""
        if len(versions) != 1:
            self._raise(ReplyError("ERR redis.setresp() requires one argument."))
        version = _integer(versions[0])
        if version not in (2, 3):
            self._raise(ReplyError("ERR RESP version must be 2 or 3."))
        self.resp3 = version == 3
        self.port.set_protocol(self.resp3)

    # ---- the rest

    def sha1hex(self, *texts: Any) -> bytes:
        """redis.sha1hex: 40 hexadecimal digits."""
        if len(texts) != 1:
            self._raise(ReplyError("ERR wrong number of arguments"))
        text = texts[0]
        if isinstance(text, int | float) and not isinstance(text, bool):
            text = lua_text(text)
        return sha1(text if isinstance(text, bytes) else b"").hexdigest().encode()

    def log(self, *parts: Any) -> None:
        """redis.log: a line in the node's log."""
        if len(parts) < 2:
            self._raise(ReplyError("ERR redis.log() requires two arguments or more."))
        level, *rest = parts
        if not isinstance(level, int | float) or isinstance(level, bool):
            self._raise(ReplyError("ERR First argument must be a number (log level)."))
        if not -1 < level < 4:
            self._raise(ReplyError("ERR Invalid log level."))
        words = [part if isinstance(part, bytes) else lua_text(part) for part in rest if _is_text(part)]
        self.port.log(int(level), b" ".join(words))

    def set_repl(self, *flags: Any) -> None:
        """redis.set_repl: sets where later writes are propagated."""
        if len(flags) != 1:
            self._raise(ReplyError("ERR redis.set_repl() requires one argument."))
        value = _integer(flags[0])
        if value & ~3:
            self._raise(ReplyError("ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE."))
        self.port.set_audience(value)

    def replicate_commands(self, *ignored: Any) -> bool:
        """redis.replicate_commands: effects replication is always on."""
        return True

    def breakpoint(self, *ignored: Any) -> bool:
        """redis.breakpoint: whether there was a debugger to stop at."""
        return False

    def debug(self, *values: Any) -> None:
        """redis.debug: prints to the debugger, if one is attached."""

    def register_function(self, *given: Any) -> None:
        """redis.register_function(name, callback), or one table of named arguments."""
        try:
            if len(given) == 1:
                self.port.register(*_named_arguments(given[0]))
            else:
                self.port.register(*_positional_arguments(given))
        except ReplyError as error:
            self._raise(error)

    # ---- what the sandbox itself needs

    def check_time_soon(self) -> None:
        """Check the time limit after the fast path has returned a lot of data."""
        self.port.check_time_soon()

    def poll(self) -> bytes | None:
        """Whether the script may go on."""
        return self.port.check_interruption()

    def speaks_resp3(self) -> bool:
        """Whether the script has chosen RESP3."""
        return self.resp3

    def format_double(self, number: float) -> bytes:
        """A double as replies show it."""
        return format_double(float(number))

    def memfind(self, text: bytes, wanted: bytes, begin: int) -> int | None:
        """Where ``wanted`` begins in ``text`` at or after ``begin`` (from 1): in linear time, which C's is not."""
        at = text.find(wanted, begin - 1)
        return at + 1 if at >= 0 else None

    def rewrite(self, dump: bytes) -> tuple[bytes | None, bytes | None]:
        """The bytecode to run in place of this one, if any (see ``rewriting``), and the reason if it is refused."""
        try:
            rewritten = rewrite(dump)
        except UnsafeFunction as reason:
            return None, str(reason).encode()
        self._need(len(rewritten or b""))
        return rewritten, None

    def functions(self) -> dict[bytes, Callable[..., Any]]:
        """All callbacks for the sandbox, by name."""
        methods = {name: getattr(self, name.decode()) for name in (*NAMES, *_OWN)}
        return {name: each if name in _UNCHECKED else partial(self._checked, each) for name, each in methods.items()}

    def _checked(self, callback: Callable[..., Any], *arguments: Any) -> Any:
        self._need(0)
        return callback(*arguments)

    def _need(self, size: int) -> None:
        """Raise unless Lua has room for this many bytes and for a few small values."""
        if not self._memory.has_room(size):
            self._raise(NO_MEMORY)


def _is_text(value: Any) -> bool:
    return isinstance(value, bytes | int | float) and not isinstance(value, bool)


def _integer(value: Any) -> int:
    """Convert a Lua value to a C integer; a non-number is 0."""
    if isinstance(value, bytes):
        try:
            value = float(value)
        except ValueError:
            return 0
    if isinstance(value, int | float) and value == value and abs(float(value)) < 2**63:
        return int(value)
    return 0


def lua_text(number: float) -> bytes:
    """A number as Lua's tostring gives it."""
    return b"%.14g" % number


def _name(value: Any) -> bytes | None:
    """Convert a value that Lua can use as a string."""
    if isinstance(value, bytes):
        return value
    return lua_text(value) if _is_text(value) else None


def _positional_arguments(given: tuple[Any, ...]) -> tuple[bytes, Any, None, list[bytes]]:
    if len(given) != 2:
        raise ReplyError("ERR wrong number of arguments to redis.register_function")
    name = _name(given[0])
    if name is None:
        raise ReplyError("ERR first argument to redis.register_function must be a string")
    if not is_function(given[1]):
        raise ReplyError("ERR second argument to redis.register_function must be a function")
    return name, given[1], None, []


def _named_arguments(table: Any) -> tuple[bytes, Any, bytes | None, list[bytes]]:
    if not hasattr(table, "items"):
        raise ReplyError(
            "ERR calling redis.register_function with a single argument is only applicable to Lua table "
            "(representing named arguments)."
        )
    name = callback = description = None
    flags: list[bytes] = []
    for key, value in table.items():
        if key == b"function_name":
            name = _name(value)
            if name is None:
                raise ReplyError("ERR function_name argument given to redis.register_function must be a string")
        elif key == b"description":
            description = _name(value)
            if description is None:
                raise ReplyError("ERR description argument given to redis.register_function must be a string")
        elif key == b"callback":
            if not is_function(value):
                raise ReplyError("ERR callback argument given to redis.register_function must be a function")
            callback = value
        elif key == b"flags":
            if not hasattr(value, "items"):
                raise ReplyError(
                    "ERR flags argument to redis.register_function must be a table representing function flags"
                )
            flags = [flag if isinstance(flag, bytes) else b"" for flag in value.values()]
        else:
            raise ReplyError("ERR unknown argument given to redis.register_function")
    if name is None:
        raise ReplyError("ERR redis.register_function must get a function name argument")
    if callback is None:
        raise ReplyError("ERR redis.register_function must get a callback argument")
    return name, callback, description, flags


def is_function(value: Any) -> bool:
    """Whether a value that came from Lua is a function."""
    return callable(value) and not hasattr(value, "items") and not isinstance(value, bytes | int | float)
