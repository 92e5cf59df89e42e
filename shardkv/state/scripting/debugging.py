"""EVAL under the debugger.

The script runs in its own interpreter, which reports each ``redis.call``. With SCRIPT DEBUG YES it runs in a forked
child, and its changes are discarded. With SYNC it blocks the node, and its changes are kept.
"""

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from ...errors import ReplyError
from ...resp.encoder import encode
from ...resp.replies import NO_REPLY, Encoded
from ...scripting import sandbox_class
from ...scripting.debugger import Conversation, Debugger
from ...scripting.port import ScriptPort
from ..call import Call
from ..versions import script_versions

if TYPE_CHECKING:
    from ...config import Config
    from ...scripting.host import Sandbox
    from ..world import World
    from .calls import ScriptCalls

#: Seconds after which a script is stopped even if ``busy-reply-threshold`` is 0, which means never.
PATIENCE: Final = 5.0


class ScriptDebugging:
    """The debugging sessions of one engine."""

    def __init__(
        self,
        config: Config,
        world: World,
        stopwatch: Callable[[], float],
        port: ScriptPort,
        calls: ScriptCalls,
        run: Callable[[Call, list[bytes], Sandbox, bool], Any],
    ) -> None:
        self._config, self._world, self._stopwatch = config, world, stopwatch
        self._port, self._calls, self._run = port, calls, run

    def eval(self, ctx: Call, words: list[bytes], *, read_only: bool) -> Any:
        """EVAL. Returns NO_REPLY if a child serves the client. Raises ReplyError if the session cannot start."""
        if ctx.inside:
            raise ReplyError("ERR A script cannot be debugged inside of a transaction")
        session = ctx.session
        work = partial(self._session, ctx, words, read_only)
        try:
            reply = self._world.debug_script(session, work, forked=session.script_debug == "YES")
        except OSError as error:
            session.script_debug = ""
            raise ReplyError(f"ERR Fork() failed: can't run EVAL in debugging mode: {error.strerror}") from None
        # The client detects the end of the session by the closed connection.
        session.close_after_reply = True
        return NO_REPLY if reply is None else Encoded(reply)

    def _session(self, ctx: Call, words: list[bytes], read_only: bool, talk: Conversation) -> bytes:
        """Run the debugging session. Returns EVAL's encoded reply."""
        patience = self._config.busy_reply_threshold / 1000 or PATIENCE
        debugger = Debugger(words[1], talk, self._stopwatch, patience)
        port = _DebuggedPort(self._port, self._calls, debugger)
        debugger.call = port.call
        limit = self._config.lua_memory_limit
        sandbox = sandbox_class()(port, functions=False, limit=limit, versions=script_versions())
        sandbox.attach(debugger)
        reply: Any
        try:
            reply = self._run(ctx, words, sandbox, read_only)
        except ReplyError as error:
            reply = error.as_reply()
        debugger.end()
        return encode(reply, ctx.session.resp3)


class _DebuggedPort:
    """A ``ScriptPort`` that reports every command to the debugger."""

    def __init__(self, port: ScriptPort, calls: ScriptCalls, debugger: Debugger) -> None:
        self._port, self._calls, self._debugger = port, calls, debugger
        self._resp3 = False
        self.may_call = port.may_call
        self.log = port.log
        self.set_audience = port.set_audience
        self.register = port.register
        self.check_time_soon = port.check_time_soon

    def compiled_calls(self) -> None:
        """The fast path would bypass the debugger."""

    def set_protocol(self, resp3: bool) -> None:
        """The script has chosen a protocol."""
        self._resp3 = resp3
        self._port.set_protocol(resp3)

    def call(self, words: list[bytes]) -> Any:
        """Run a command and report it."""
        self._debugger.called(words)
        reply = self._port.call(words)
        refused = isinstance(reply, ReplyError) and reply is self._calls.last_refusal
        self._debugger.answered(reply, self._resp3, refused=refused)
        return reply

    def check_interruption(self) -> bytes | None:
        """The debugger has its own time limit, and serves no other clients."""
        return None
