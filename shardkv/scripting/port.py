"""The engine interface behind the ``redis`` table."""

from typing import Any, Protocol


class CompiledCalls(Protocol):
    """The compiled fast path for redis.call, which bypasses Python."""

    def make_call_wrapper(self, runtime: Any, library: str) -> Any:
        """The Lua function that wraps redis.call with the fast path; None if unavailable."""

    def load_libraries(self, runtime: Any) -> Any:
        """A Lua table of the compiled functions by library and name; None if unavailable. The library ``own`` has
        ``compile_json(cjson, settings, null)``, ``pace(hook)``, which wraps the instruction hook, and
        perhaps ``make_table``."""

    def make_string_table(self, make: Any, strings: list[bytes]) -> Any:
        """A Lua table of these strings, in linear time even if their hashes are equal. ``make`` is ``make_table``."""

    def set_ceiling(self, ceiling: float) -> None:
        """Set the memory usage below which small values need no check."""


class ScriptPort(Protocol):
    """The engine as a running script sees it."""

    def compiled_calls(self) -> CompiledCalls | None:
        """A compiled fast path for a new interpreter, if available."""

    def check_time_soon(self) -> None:
        """Check the time limit after the script has received a lot of data."""

    def set_protocol(self, resp3: bool) -> None:
        """Set the script's protocol. The fast path supports only RESP2."""

    def call(self, words: list[bytes]) -> Any:
        """Run a command; its reply as a plain value, a ReplyError instance for an error."""

    def may_call(self, words: list[bytes]) -> bool:
        """Whether the caller's ACL allows a command. Raises ReplyError for an unknown command."""

    def check_interruption(self) -> bytes | None:
        """Called periodically while a script runs. Returns None, or an error that ends the script."""

    def log(self, level: int, text: bytes) -> None:
        """A line for the node's log. ``level``: 0 debug to 3 warning."""

    def set_audience(self, flags: int) -> None:
        """Set where later writes are propagated: 1 for the AOF, 2 for replicas, or both."""

    def register(self, name: bytes, callback: Any, description: bytes | None, flags: list[bytes]) -> None:
        """Register a function of the library being loaded. Raises ReplyError."""
