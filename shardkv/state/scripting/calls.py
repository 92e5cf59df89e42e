"""``redis.call``: checks and runs a command inside a script."""

from math import inf
from typing import Any, Final, Protocol

from ...config import Config
from ...declaration.spec import Command
from ...errors import ReplyError
from ...keyspace.slots import key_slot
from ...resp.encoder import encode
from ..batch_time import BatchTime
from ..call import Call
from ..clients.access_control import Access
from ..dispatch import Commands
from ..session import Session
from ..sharding.ways import is_excluded, is_one_step
from ..statistics.stats import Stats
from .checks import ScriptChecks
from .running import Running


class Interpreter(Protocol):
    """A Lua interpreter that can be made to check its time limit."""

    compiled_calls: Any  #: its ``FastPathNestedCalls``, None where no data plane is compiled

    def urge(self) -> None:
        """Check the time limit as soon as possible."""


#: How long a busy script runs before other clients are served again; the same as SLICE in ``sandbox.lua``.
LOOK_SECONDS: Final = 0.005

_NOT_NOW: Final = ReplyError("ERR Commands can only be called while a script is running")
NEEDS_TRANSACTION: Final = ReplyError("ERR The script goes on as a transaction")
_UNKNOWN: Final = ReplyError("ERR Unknown Redis command called from script")
_MISCOUNTED: Final = ReplyError("ERR Wrong number of args calling Redis command from script")


class ScriptCalls:
    """The engine's side of the ``redis`` table. ``running`` is None between scripts."""

    def __init__(
        self,
        config: Config,
        call: Call,
        time: BatchTime,
        stats: Stats,
        access: Access,
        commands: Commands,
        checks: ScriptChecks,
    ) -> None:
        self._config = config
        self._call = call
        self._time = time
        self._stats = stats
        self._access = access
        self._commands = commands
        self._checks = checks
        self.running: Running | None = None
        self.interpreter: Interpreter | None = None  #: the interpreter that is running
        self.looked = -inf  #: when other clients were last served during a script
        self.last_refusal: ReplyError | None = None  #: the error of the last refused command

    def begin(self, run: Running, interpreter: Interpreter) -> None:
        """A script begins to run."""
        self.running = run
        self.interpreter = interpreter
        self._call.script_resp3 = False
        if interpreter.compiled_calls is not None:
            interpreter.compiled_calls.begin(run, run.direct, run.read_only, run.starved)

    def set_protocol(self, resp3: bool) -> None:
        """The protocol in which the script is answered; the fast path answers scripts in RESP2 only."""
        self._call.script_resp3 = resp3
        run = self.running
        if run is not None and self.interpreter is not None and self.interpreter.compiled_calls is not None:
            self.interpreter.compiled_calls.allow_handlers(run.direct and not resp3)

    def end(self) -> None:
        """The script has ended."""
        self.running = self._call.script_resp3 = None
        if self.interpreter is not None and self.interpreter.compiled_calls is not None:
            self.interpreter.compiled_calls.end()

    def mark_stale(self) -> None:
        """Other clients were served during the script, so the fast path's cached state is invalid."""
        self.looked = self._time.stopwatch()
        if self.interpreter is not None and self.interpreter.compiled_calls is not None:
            self.interpreter.compiled_calls.mark_stale()

    def check_time_soon(self) -> None:
        """Check the time limit after a command, since Lua's instruction hook does not count those."""
        run = self.running
        threshold = self._config.busy_reply_threshold
        if run is None or not threshold:
            return
        now = self._time.stopwatch()
        if (now - run.started) * 1000 > threshold and now >= self.looked + LOOK_SECONDS:
            assert self.interpreter is not None
            self.interpreter.urge()

    def call(self, words: list[bytes]) -> Any:
        """Run a command for the running script; its reply, a ReplyError instance for an error."""
        run = self.running
        if run is None:
            return _NOT_NOW
        if run.needs_transaction:
            return NEEDS_TRANSACTION
        command = self._commands.look_up(words)
        if command is None:
            return self._refused(None, _UNKNOWN)
        if not command.fewest <= len(words) <= command.most:
            return self._refused(command, _MISCOUNTED)
        if run.journal is not None and not _stays(run, command, words):
            self.stop_for_transaction(run)
            return NEEDS_TRANSACTION
        for check in self._checks.minimal if run.free else self._checks.all:
            refusal = check(run, command, words)
            if refusal is not None:
                return self._refused(command, refusal)
        if command.is_write:
            run.wrote = True
        reply = self._commands.call_inside(command, words)
        if run.journal is not None and command.name != "select":
            run.journal.append((words, encode(reply, bool(self._call.script_resp3))))
        self.check_time_soon()
        return reply

    def stop_for_transaction(self, run: Running) -> None:
        """Stop a script that began without a transaction, so that one can take over. The script may catch the error,
        but gets no more replies."""
        assert self.interpreter is not None
        run.needs_transaction, run.direct = True, False
        if self.interpreter.compiled_calls is not None:
            self.interpreter.compiled_calls.allow_handlers(False)
        self.interpreter.urge()

    def vet(self, run: Running, words: list[bytes]) -> Command | ReplyError:
        """The command that a script calls, or why it may not, by the checks that hold on every shard."""
        command, checks = self._commands.look_up(words), self._checks
        if command is None:
            return self._refused(None, _UNKNOWN)
        if not command.fewest <= len(words) <= command.most:
            return self._refused(command, _MISCOUNTED)
        for check in (checks.allowed_here, checks.permitted, checks.read_only):
            if (refusal := check(run, command, words)) is not None:
                return self._refused(command, refusal)
        return command

    def may_call(self, words: list[bytes]) -> bool:
        """Whether the caller may run a command. Raises ReplyError for an unknown one."""
        run = self.running
        assert run is not None
        return self.permits(run.session, words)

    def permits(self, session: Session, words: list[bytes]) -> bool:
        """``may_call`` for any client."""
        command = self._commands.look_up(words)
        if command is None:
            raise ReplyError("ERR Invalid command passed to redis.acl_check_cmd()")
        user = session.user
        return user is None or self._access.refusal(user, command, words) is None

    def _refused(self, command: Command | None, refusal: ReplyError) -> ReplyError:
        """Count a refused command."""
        self.last_refusal = refusal
        if command is not None:
            self._stats.by_command[command.name].rejected += 1
        self._stats.count_error(refusal.code)
        return refusal


def _stays(run: Running, command: Command, words: list[bytes]) -> bool:
    """Whether a call needs only the slot of the script's keys, and a transaction would log it as it is."""
    positions = command.key_positions(words)
    if run.starved or not is_one_step(command, words) or (positions and is_excluded(command, words)):
        return False
    return all(key_slot(words[at]) == run.slot for at in positions)
