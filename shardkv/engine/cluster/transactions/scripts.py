"""Scripts and functions as plans: Lua runs at the coordinator, and each ``redis.call`` becomes steps.

A script first runs on the node's own stack. Once it has to wait, for another shard or because it takes long, it is
stopped and run again on a stack of its own, where it can be suspended. The commands that it has called already get
their earlier replies, so each runs once.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING, Any, Final

from ....errors import OutOfMemory, ReplyError
from ....keyspace.slots import key_slot
from ....resp.encoder import encode, encode_error
from ....resp.numbers import parse_int
from ....resp.replies import OK
from ....resp.reply_parser import parse_reply
from ....scripting.shebang import ScriptFlags
from ....state.scripting.running import Running
from ....state.session import Session
from ....state.sharding.routing import EXCLUDED, ONE_SLOT
from .coordinator import Failed, Transaction
from .host import Deposed, Host, Waits
from .interpreters import Interpreter, Stop
from .messages import Source, Words
from .plans import Call, Plan, plan_of
from .steps import Steps

if TYPE_CHECKING:
    from ....state.ports import Fiber

#: A script runs without the token after it has kept to its declared keys this often.
_TRUSTED_AFTER: Final = 16
_REMEMBERED_MAX: Final = 4096
_IDLE_MAX: Final = 8
#: How long a script runs before other clients are served.
_SLICE_SECONDS: Final = 0.01
_CROSS_SLOT: Final = ReplyError("ERR Script attempted to access keys that do not hash to the same slot")
_OUT_OF_MEMORY: Final = "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'"


class Scripts:
    """The interpreters of one node, and what it has learned about each script."""

    def __init__(self, host: Host, steps: Steps) -> None:
        self._host = host
        self._steps = steps
        self._idle: dict[bool, list[Interpreter]] = {False: [], True: []}  #: by whether they run functions
        self._fibers: list[Fiber] = []
        self._runs: OrderedDict[str, int] = OrderedDict()  #: how often each kept to its keys; -1 once it has not

    def needs_token(self, name: str) -> bool:
        """Whether a script may lock keys of other slots on demand."""
        return self._runs.get(name, 0) < _TRUSTED_AFTER

    def plan(self, transaction: Transaction, call: Call, source: Source) -> Plan:
        """Run EVAL, FCALL or one of their variants."""
        host, functions = self._host, call.command.name.startswith("fcall")
        session = Session(id=0, db=host.ctx.db, created=0, user=self._steps.user_of(transaction.request.user))
        idle, interpreter, fiber = self._idle[functions], None, None
        transaction.script_since = host.ctx.time.now
        try:
            interpreter = idle.pop() if idle else Interpreter(host.ctx, functions=functions)
            run = _Run(transaction, call, source, session, interpreter)
            try:
                result = run.at_once()
            except Stop:
                fiber = self._fibers.pop() if self._fibers else host.peers.fiber()
                result = yield from run.in_slices(fiber)
            return result[1] if type(result) is tuple else encode(result, call.resp3)
        except ReplyError as error:
            return encode_error(error.text)
        finally:
            transaction.script_since = None
            self._learn(source.name, transaction.roamed)
            self._put_back(interpreter, fiber)

    def _learn(self, name: str, roamed: bool) -> None:
        runs = self._runs.pop(name, 0)
        self._runs[name] = -1 if roamed or runs < 0 else runs + 1
        if len(self._runs) > _REMEMBERED_MAX:
            self._runs.popitem(last=False)

    def _put_back(self, interpreter: Interpreter | None, fiber: Fiber | None) -> None:
        if interpreter is not None:
            while interpreter.lines:
                self._host.ctx.world.log(*interpreter.lines.pop(0))
            if len(self._idle[interpreter.functions]) < _IDLE_MAX:
                self._idle[interpreter.functions].append(interpreter)
        if fiber is not None and len(self._fibers) < _IDLE_MAX:
            self._fibers.append(fiber)
        elif fiber is not None:
            fiber.close()


class _Run:
    """One call of a script."""

    def __init__(
        self, transaction: Transaction, call: Call, source: Source, session: Session, interpreter: Interpreter
    ) -> None:
        self._transaction = transaction
        self._ctx = ctx = transaction.host.ctx
        self._call = call
        self._source = source
        self._interpreter = interpreter
        self._db = call.db
        flags = ScriptFlags(source.flags)
        self._running = Running(source.name, call.words, session, 0.0, flags, call.command.name.endswith("_ro"))
        self._running.starved = transaction.starved and not flags & ScriptFlags.ALLOW_OOM
        self._replies: list[Any] = []  #: to its commands so far
        self._unfinished: Waits[Any] | None = None  #: the command that had to wait
        self._error: Exception | None = None  #: what ended that command instead
        self._slice_ends = ctx.time.stopwatch() + _SLICE_SECONDS
        interpreter.may_call = lambda words: ctx.scripts.permits(session, words)
        if not flags & ScriptFlags.COMPATIBLE:
            self._check_flags(flags)

    def _check_flags(self, flags: ScriptFlags) -> None:
        """A script with a shebang line is refused before it starts."""
        if flags & ScriptFlags.NO_WRITES:
            self._running.read_only = True
        elif self._transaction.refusal:
            raise ReplyError(self._transaction.refusal.decode("utf-8", "surrogateescape"))
        elif self._running.read_only:
            raise ReplyError("ERR Can not execute a script with write flag using *_ro command.")
        elif self._running.starved:
            raise ReplyError(_OUT_OF_MEMORY)

    def _lua(self, call: Any, pause: Any) -> Any:
        seed = int.from_bytes(self._transaction.id) * 2654435761 % 2**31
        return self._interpreter.run(self._source, self._call.words, self._call.resp3, seed, call, pause)

    # ---- on the node's stack

    def at_once(self) -> Any:
        """Run the script without waiting. Raises Stop if that is not possible."""
        try:
            return self._lua(self._call_at_once, self._stop_if_slow)
        except Stop:
            if self._error is not None:
                raise self._error from None
            raise

    def _call_at_once(self, words: Words) -> Any:
        self._stop_if_slow()
        command = self._command(words)
        try:
            next(command)
        except StopIteration as done:
            self._replies.append(done.value)
            return done.value
        except Exception as error:  # it must not pass through Lua
            self._error = error
        self._unfinished = command
        raise Stop

    def _stop_if_slow(self) -> None:
        if self._ctx.time.stopwatch() > self._slice_ends:
            raise Stop

    # ---- on a stack of its own

    def in_slices(self, fiber: Fiber) -> Waits[Any]:
        """Run the script again after ``at_once`` was stopped."""
        if self._unfinished is not None:
            yield  # as the command has done
            self._replies.append((yield from self._unfinished))
        earlier = iter(self._replies)

        def call(words: Words) -> Any:
            reply = next(earlier, earlier)
            return suspend(words) if reply is earlier else reply

        def suspend(words: Words | None = None) -> Any:
            reply = fiber.suspend(words)
            if reply is Stop:
                raise Stop
            return reply

        try:
            fiber.start(lambda: self._lua(call, suspend))
            while not fiber.done:
                yield from self._take_turns()
                fiber.resume(None if fiber.value is None else (yield from self._command(fiber.value)))
            return fiber.value
        finally:
            while not fiber.done:
                try:
                    fiber.resume(Stop)
                except Stop:
                    pass

    def _take_turns(self) -> Waits[None]:
        transaction, stopwatch = self._transaction, self._ctx.time.stopwatch
        if stopwatch() > self._slice_ends:
            yield from transaction.host.sleep(0)
            if transaction.host.term != transaction.term:
                raise Deposed
            self._slice_ends = stopwatch() + _SLICE_SECONDS
        if transaction.killed:
            kind = "FUNCTION" if self._interpreter.functions else "SCRIPT"
            raise Failed(encode_error(f"ERR Script killed by user with {kind} KILL..."))

    # ---- redis.call

    def _command(self, words: Words) -> Waits[Any]:
        """Run a command of the script. Returns its reply as a value."""
        transaction, running = self._transaction, self._running
        command = self._ctx.scripts.vet(running, words)
        if isinstance(command, ReplyError):
            return command
        if command.name == "select":
            return self._select(words[1])
        call = Call(command, self._db, self._interpreter.resp3, words)
        keys = call.keys
        if command.name in EXCLUDED or (command.name in ONE_SLOT and len(set(map(key_slot, keys))) > 1):
            return _CROSS_SLOT
        for key in keys:
            if key not in transaction.places:
                yield from transaction.demand(keys)
                break
        if command.is_write:
            if transaction.refusal:
                return ReplyError(transaction.refusal.decode("utf-8", "surrogateescape"))
            starved = transaction.starved and not running.flags & ScriptFlags.ALLOW_OOM
            if starved and command.denies_oom and not running.wrote:
                return OutOfMemory()
            running.wrote = True
        return parse_reply((yield from plan_of(transaction, call)))

    def _select(self, word: bytes) -> Any:
        try:
            self._db = self._ctx.keys.databases.open(parse_int(word)).index
        except ReplyError as error:
            return error.as_reply()
        return OK
