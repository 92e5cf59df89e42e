"""Scripts and functions as plans: Lua runs at the coordinator, and each ``redis.call`` becomes steps.

Whether a script keeps to one node is known only at its end, and the engine's ordinary interpreter cannot suspend a
script that needs another shard. So a script runs as a transaction, but as it would in Redis: while all its keys are on
this node nothing else runs, and its effects are logged together. It lets other clients run only after
``busy-reply-threshold``, or once it has keys elsewhere.

A script that has always kept to one slot begins *alone*: its calls run at once, in the fast path where possible, and
are only noted in a journal. If it has to wait after all, the journal becomes the locks and the logged steps that it
would have had by then (``Transaction.catch_up``).

If the client of such a script is on the same node, the script bypasses this module, and runs in the ordinary
interpreter with a journal. If it then needs another shard, it is stopped and run again as after a crash
(``Job.take_over``).
"""

from collections import OrderedDict
from typing import Any, Final

from ....errors import OutOfMemory, ReplyError
from ....keyspace.slots import key_slot
from ....resp.encoder import encode, encode_error
from ....resp.numbers import parse_int
from ....resp.replies import OK
from ....resp.reply_parser import parse_reply
from ....scripting.failure import ScriptError
from ....scripting.shebang import ScriptFlags
from ....state.scripting.confinement import can_be_taken_over
from ....state.scripting.running import Running
from ....state.session import Session
from ....state.sharding.ways import covers_one_shard, is_excluded, is_one_step
from ....utf8 import to_bytes, to_text
from .coordinator import Failed, Phase, Transaction
from .host import Host, Waits
from .interpreter_pool import InterpreterPool
from .interpreters import Interpreter, ScriptNeed
from .messages import Source, Words
from .plans import Call, StepPlan, delete_listed, run_command
from .steps import Steps

#: A script runs without the script lock after it has kept to its declared keys this often.
_TRUSTED_AFTER: Final = 16
_REMEMBERED_MAX: Final = 4096
_NO_WRITES: Final = int(ScriptFlags.NO_WRITES)
#: How long a script runs before other clients are served.
_SLICE_SECONDS: Final = 0.01
_CROSS_SLOT: Final = ReplyError("ERR Script attempted to access keys that do not hash to the same slot")
_OUT_OF_MEMORY: Final = "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'"


class Scripts:
    """The interpreters of one node, and what it has learned about each script."""

    def __init__(self, host: Host, steps: Steps) -> None:
        self._host = host
        self._steps = steps
        self._unrestricted_session = Session(id=0, db=host.ctx.keys.databases.open(0), created=0)
        self._pools = {functions: InterpreterPool(host, functions=functions) for functions in (False, True)}
        #: How often each script has kept to its declared keys or their slot; -1 once it has not.
        self._confined_runs: OrderedDict[str, int] = OrderedDict()
        self._writers: set[str] = set()  #: the scripts that have ever written

    def needs_script_lock(self, name: str) -> bool:
        """Whether a script may lock keys on demand, other than in the one slot of its declared keys."""
        return self._confined_runs.get(name, 0) < _TRUSTED_AFTER

    def only_reads(self, command: str, source: Source) -> bool:
        """Whether a script cannot write, or never has. The past does not count for a function, because a wrong guess
        starts it twice, which its library's state would show."""
        if command.endswith("_ro") or source.flags & _NO_WRITES:
            return True
        return command != "fcall" and source.name in self._confined_runs and source.name not in self._writers

    def may_run_alone(self, transaction: Transaction) -> bool:
        """Whether a transaction is a single script of its home slot, on a node where nothing could make it wait."""
        host, request = self._host, transaction.request
        if transaction.slot != transaction.home or request.is_exec or len(request.commands) != 1:
            return False
        is_free = (
            host.writable
            and host.ctx.readiness.skips_checks
            and not (host.locks.holds or host.locks.queue or host.locks.keys)
        )
        return is_free and self._pools[request.commands[0][0].startswith("fcall")].has_idle

    def plan(self, transaction: Transaction, call: Call, source: Source) -> StepPlan:
        """Run EVAL, FCALL or one of their variants."""
        host, pool, interpreter = self._host, self._pools[call.command.name.startswith("fcall")], None
        user = self._steps.user_of(transaction.request.user)
        session = self._unrestricted_session if user is None else Session(id=0, db=host.ctx.db, created=0, user=user)
        try:
            interpreter = yield from pool.take()
            transaction.check_not_deposed()
            transaction.script_since = host.ctx.time.now
            interpreter.keeps_state = transaction.slot >= 0 and self._confined_runs.get(source.name, 0) >= 0
            result = yield from _ScriptRun(transaction, call, source, session, interpreter, self._steps).run()
            return self._reply_of(result, call.resp3)
        except ReplyError as error:
            return self._reply_of(error.as_reply(), call.resp3)
        finally:
            transaction.script_since = None
            if interpreter is not None:
                self._record_behaviour(source.name, transaction)
                pool.put_back(interpreter)
                while interpreter.log_lines:
                    host.ctx.world.log(*interpreter.log_lines.pop(0))

    def _reply_of(self, result: Any, resp3: bool) -> bytes:
        """Encode what ``Sandbox.run`` returns, and count the errors that no command has counted."""
        stats = self._host.ctx.statistics.stats
        if type(result) is tuple:
            reply: bytes = result[1]
            stats.count_script_errors(result[2] or b"")
            return reply
        if isinstance(result, ReplyError) and not (type(result) is ScriptError and result.counted):
            stats.count_error(result.code)
        return encode(result, resp3)

    def _record_behaviour(self, name: str, transaction: Transaction) -> None:
        if transaction.wants_to_write:
            self._writers.add(name)
        runs = self._confined_runs.pop(name, 0)
        self._confined_runs[name] = -1 if transaction.roamed or runs < 0 else runs + 1
        script = self._host.ctx.scripts.cache.by_sha(to_bytes(name))
        if script is not None and self._confined_runs[name] < 0:
            script.keeps_to_slot = False
        elif script is not None and script.keeps_to_slot is None and not self.needs_script_lock(name):
            script.keeps_to_slot = can_be_taken_over(script.body)
        if len(self._confined_runs) > _REMEMBERED_MAX:
            self._writers.discard(self._confined_runs.popitem(last=False)[0])


class _ScriptRun:
    """One call of a script."""

    def __init__(
        self,
        transaction: Transaction,
        call: Call,
        source: Source,
        session: Session,
        interpreter: Interpreter,
        steps: Steps,
    ) -> None:
        self._steps = steps
        self._journal: list[tuple[Words, bytes]] | None = None  #: the calls and replies while the script runs alone
        self._inputs: list[bytes] = []
        self._monitored: list[Call] = []
        self._transaction = transaction
        self._ctx = ctx = transaction.host.ctx
        self._call = call
        self._source = source
        self._interpreter = interpreter
        self._db = call.db
        flags = ScriptFlags(source.flags)
        self._running = Running(source.name, call.words, session, 0.0, flags, call.command.name.endswith("_ro"))
        self._running.starved = transaction.starved and not flags & ScriptFlags.ALLOW_OOM
        began = ctx.time.stopwatch()
        self._slice_ends, self._busy_at = began + _SLICE_SECONDS, began + ctx.config.busy_reply_threshold / 1000
        interpreter.may_call = lambda words: ctx.scripts.permits(session, words)
        if not flags & ScriptFlags.COMPATIBLE:
            self._check_flags(flags)

    def _check_flags(self, flags: ScriptFlags) -> None:
        """Raise ReplyError if the flags of a script's shebang line forbid it to start now."""
        if flags & ScriptFlags.NO_WRITES:
            self._running.read_only = True
        elif self._transaction.refusal:
            raise ReplyError(to_text(self._transaction.refusal))
        elif self._running.read_only:
            raise ReplyError("ERR Can not execute a script with write flag using *_ro command.")
        elif self._running.starved:
            raise ReplyError(_OUT_OF_MEMORY)

    def run(self) -> Waits[Any]:
        """Run the script to its end, and return the result of ``Sandbox.run``."""
        call, interpreter, transaction = self._call, self._interpreter, self._transaction
        seed = (int.from_bytes(transaction.id) + transaction.scripts_started * 1_000_003) * 2654435761 % 2**31
        transaction.scripts_started += transaction.varies_seeds
        try:
            if transaction.phase is Phase.ALONE:
                self._begin_alone()
            need = interpreter.start(self._source, call.words, call.resp3, seed)
            while interpreter.suspended:
                yield from self._let_others_run()
                need = interpreter.resume((yield from self._fulfil(need)))
            result = interpreter.take_result()
            yield from transaction.flush()
            for each in self._monitored:  # only now is it certain that the script does not start again
                self._ctx.observers.monitors.show_call(each.db, each.command, each.words)
            return result
        finally:
            self._end_alone()
            interpreter.stop()

    def _begin_alone(self) -> None:
        self._journal = []
        self._steps.begin(self._transaction.now, self._transaction.request.user)
        self._steps.select(self._db)
        self._interpreter.open_fast_path(self._running, self._journal)

    def _end_alone(self) -> None:
        if self._journal is not None:
            self._journal = None
            self._interpreter.close_fast_path()
            self._steps.end()
            if self._running.wrote:
                self._record_write()

    def _record_write(self) -> None:
        self._transaction.written[self._transaction.home] = None
        self._transaction.wants_to_write = True

    def _catch_up(self) -> None:
        """Stop running alone, and take the locks for the calls so far. Call this before anything that may wait."""
        if (journal := self._journal) is not None:
            self._end_alone()
            self._transaction.catch_up(journal, self._inputs)

    def _fulfil(self, need: ScriptNeed) -> Waits[Any]:
        """Return what the suspended script waits for."""
        if isinstance(need, bytes) and self._journal is not None:
            self._inputs.append(need)
            return need
        if isinstance(need, bytes):
            return (yield from self._transaction.log_input(need))
        return (yield from self._run_command(need)) if need else None

    def _let_others_run(self) -> Waits[None]:
        transaction, stopwatch = self._transaction, self._ctx.time.stopwatch
        if stopwatch() > self._slice_ends:
            if stopwatch() >= self._busy_at or not transaction.is_local:
                self._catch_up()
                yield from transaction.host.sleep(0)
                transaction.check_not_deposed()
            self._slice_ends = stopwatch() + _SLICE_SECONDS
        if transaction.killed:
            kind = "FUNCTION" if self._interpreter.functions else "SCRIPT"
            raise Failed(encode_error(f"ERR Script killed by user with {kind} KILL..."))

    # ---- redis.call

    def _run_command(self, words: Words) -> Waits[Any]:
        """Run a command of the script. Returns its reply as a value."""
        transaction, running = self._transaction, self._running
        command = self._ctx.scripts.vet(running, words)
        if isinstance(command, ReplyError):
            return command
        if command.name == "select":
            return self._select(words[1])
        if self._ctx.sharding.sharded and covers_one_shard(command, words):
            return ReplyError(f"ERR '{command.word}' inside a script would cover only one of the shards")
        call = Call(command, self._db, self._interpreter.resp3, words)
        if self._ctx.observers.monitors.sessions:
            self._monitored.append(call)
        keys = call.keys
        if keys and is_excluded(command, words):
            return _CROSS_SLOT
        if self._journal is not None:
            if is_one_step(command, words) and all(self._ctx.sharding.served[key_slot(key)] for key in keys):
                return self._call_alone(call, self._journal)
            self._catch_up()
        for key in keys:
            if key not in transaction.places:
                yield from transaction.demand(keys)
                break
        if command.is_write:
            if transaction.refusal:
                return ReplyError(to_text(transaction.refusal))
            starved = transaction.starved and not running.flags & ScriptFlags.ALLOW_OOM
            if starved and command.denies_oom and not running.wrote:
                return OutOfMemory()
            running.wrote = True
        return parse_reply((yield from (delete_listed(transaction, call) or run_command(transaction, call))))

    def _call_alone(self, call: Call, journal: list[tuple[Words, bytes]]) -> Any:
        self._running.wrote |= call.command.is_write
        if call.writes:
            self._record_write()
        journal.append((call.words, self._steps.run(call.make_step())))
        return parse_reply(journal[-1][1])

    def _select(self, word: bytes) -> Any:
        try:
            self._db = self._ctx.keys.databases.open(parse_int(word)).index
        except ReplyError as error:
            return error.as_reply()
        if self._journal is not None:
            self._steps.select(self._db)
        return OK
