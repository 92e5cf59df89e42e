"""Scripts and functions: EVAL, FCALL, SCRIPT and FUNCTION.

As in Redis, scripts and libraries have separate interpreters, each created on first use. A flush keeps the interpreter:
it drops the compiled code and resets the settings of cjson. A script is propagated as its effects.
"""

from typing import TYPE_CHECKING, Any, Final

from ...config import Config
from ...errors import NotAnInteger, ReplyError
from ...keyspace.slots import key_slot
from ...resp.numbers import parse_int
from ...resp.replies import Encoded
from ...scripting import sandbox_class
from ...scripting.cache import Script, sha_of
from ...scripting.functions import Function, Library, Registry
from ...scripting.shebang import ScriptFlags, checked_name, library_name, named_flags, script_flags
from ...utf8 import to_text
from ..batch_time import BatchTime
from ..call import Call
from ..dispatch import Commands
from ..keys.databases import Databases
from ..keys.maxmemory import MemoryLimit
from ..ports import NestedCalls
from ..readiness import NO_REPLICAS, READ_ONLY, Readiness
from ..replication.propagation import EVERYBODY, Propagation
from ..session import Session
from ..sharding.sharding import Sharding
from ..statistics.stats import Stats
from ..versions import script_versions
from ..world import World
from .calls import ScriptCalls
from .checks import ScriptChecks
from .debugging import ScriptDebugging
from .running import Running, RunningFunction
from .store import ScriptStore
from .timeouts import Overtime

if TYPE_CHECKING:
    from ...declaration.spec import Command
    from ...scripting.host import Sandbox

_NO_SCRIPT: Final = ReplyError("NOSCRIPT No matching script. Please use EVAL.")
_MASTER_DOWN: Final = ReplyError("MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.")
_OUT_OF_MEMORY: Final = ReplyError(
    "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'"
)
_UNCOMPILED: Final = "ERR Error compiling script (new function): "
_LEVELS: Final = ("debug", "verbose", "notice", "warning")
_SHA_LENGTH: Final = 40
#: Scripts with these flags may access any slot that this node serves.
_ANY_SLOT: Final = ScriptFlags.COMPATIBLE | ScriptFlags.ALLOW_CROSS_SLOT_KEYS
_FEW: Final = {b"%d" % count: count for count in range(10)}
#: About what the record of a library or of a function takes.
_DESCRIPTION_BYTES: Final = 230


class Scripts:
    """The scripts of one engine. Implements ``shardkv.scripting.port.ScriptPort``."""

    def __init__(
        self,
        config: Config,
        world: World,
        call: Call,
        readiness: Readiness,
        time: BatchTime,
        stats: Stats,
        sharding: Sharding,
        propagation: Propagation,
        store: ScriptStore,
        commands: Commands,
        databases: Databases,
        memory: MemoryLimit,
        checks: ScriptChecks,
        calls: ScriptCalls,
        overtime: Overtime,
    ) -> None:
        self._config = config
        self._world = world
        self._call = call
        self._readiness = readiness
        self._time = time
        self._stats = stats
        self._sharding = sharding
        self._propagation = propagation
        self._commands = commands
        self._databases = databases
        self._memory = memory
        self._calls = calls
        self.store = store
        self.checks = checks
        self.overtime = overtime
        self.call = calls.call
        self.check_time_soon = calls.check_time_soon
        self.set_protocol = calls.set_protocol
        self.may_call = calls.may_call
        self.permits = calls.permits
        self.vet = calls.vet
        self.check_interruption = self.overtime.check_interruption
        self.debugging = ScriptDebugging(config, world, time.stopwatch, self, calls, self.run_alone)
        self.cache = store.cache
        self._for_eval: Sandbox | None = None
        self._for_functions: Sandbox | None = None
        #: An interpreter that an earlier engine has released, which saves EVAL the cost of a new one.
        self.spare_interpreter: Sandbox | None = None

    @property
    def running(self) -> Running | None:
        """The script that is running now."""
        return self._calls.running

    def running_seconds(self) -> float:
        """For how long it has been running."""
        return 0.0 if self.running is None else self._time.stopwatch() - self.running.started

    def _sandbox(self, *, functions: bool) -> Sandbox:
        limit = self._config.lua_memory_limit
        return sandbox_class()(self, functions=functions, limit=limit, versions=script_versions())

    @property
    def _evaluating(self) -> Sandbox:
        if self._for_eval is None:
            self._for_eval = self._take_spare() or self._sandbox(functions=False)
        return self._for_eval

    def _take_spare(self) -> Sandbox | None:
        sandbox, self.spare_interpreter = self.spare_interpreter, None
        if sandbox is None or self._readiness.fast_path is not None:  # a new interpreter would use the fast path
            return None
        sandbox.api.connect(self)
        sandbox.set_limit(self._config.lua_memory_limit)
        return sandbox

    def release_interpreter(self) -> Sandbox | None:
        """At the end of the engine: an interpreter for the next engine, if one can be made like a new one."""
        sandbox, self._for_eval = self._for_eval, None
        if sandbox is None:
            return self.spare_interpreter
        self.cache.clear()
        return sandbox if self.running is None and sandbox.release() else None

    @property
    def _functional(self) -> Sandbox:
        if self._for_functions is None:
            self._for_functions = self._sandbox(functions=True)
        return self._for_functions

    # ---- callbacks of a running script

    def compiled_calls(self) -> NestedCalls | None:
        """The fast path's entry point for a new interpreter, if there is a fast path."""
        return self._commands.nested_calls()

    def log(self, level: int, text: bytes) -> None:
        """redis.log."""
        self._world.log(_LEVELS[level], to_text(text))

    def set_audience(self, flags: int) -> None:
        """redis.set_repl."""
        self._propagation.set_audience(flags)
        self._propagation.diverges |= flags != EVERYBODY

    def register(self, name: bytes, callback: Any, description: bytes | None, flags: list[bytes]) -> None:
        """redis.register_function."""
        run = self.running
        if run is None or run.library is None:
            raise ReplyError("ERR redis.register_function can only be called on FUNCTION LOAD command")
        checked_name(to_text(name))
        try:
            named = named_flags(flags, "")
        except ReplyError:
            raise ReplyError("ERR unknown flag given") from None
        run.library.offer(Function(name, callback, description, named))

    # ---- EVAL

    def eval(self, ctx: Call, words: list[bytes], *, read_only: bool) -> Any:
        """EVAL and EVAL_RO."""
        if ctx.session.script_debug:
            return self.debugging.eval(ctx, words, read_only=read_only)
        keys = _key_count(words)
        script = self.cache.by_body(words[1])
        if script is None:
            script = self._add(words[1], kept=False)
        return self._run_script(ctx, script, words, keys, read_only)

    def eval_sha(self, ctx: Call, words: list[bytes], *, read_only: bool) -> Any:
        """EVALSHA and EVALSHA_RO."""
        if len(words[1]) != _SHA_LENGTH:
            raise _NO_SCRIPT
        if ctx.session.script_debug:
            raise ReplyError("ERR Please use EVAL instead of EVALSHA for debugging")
        keys = _key_count(words)
        script = self.cache.by_sha(words[1])
        if script is None:
            raise _NO_SCRIPT
        return self._run_script(ctx, script, words, keys, read_only)

    def _add(self, body: bytes, *, kept: bool) -> Script:
        """Compile a script that is not known yet. Raises ReplyError."""
        flags, code = script_flags(body)
        function = self._evaluating.compile(code, b"@user_script", _UNCOMPILED)
        script = Script(sha_of(body), body, flags, function, kept)
        self.cache.add(script)
        return script

    def _run_script(self, ctx: Call, script: Script, words: list[bytes], keys: int, read_only: bool) -> Any:
        run = Running(script.name, words, ctx.session, self._time.stopwatch(), script.flags, read_only)
        if not script.compatible or self._readiness.is_replica:
            self._prepare(run)
        if script.keeps_to_slot and not ctx.inside and self._sharding.could_take_over(ctx.session, words):
            run.journal = []
        reply = self._run(ctx, run, self._for_eval or self._evaluating, script.function, keys)
        return self.hand_over(ctx, script, run) if run.needs_transaction else reply

    def hand_over(self, ctx: Call, script: Script, run: Running) -> Any:
        """Have a transaction finish a script that needs another shard. Returns the reply, which is usually none yet."""
        assert self._sharding.take_over is not None
        assert run.journal is not None
        script.keeps_to_slot = ctx.in_script = False
        return self._sharding.take_over(run.session, ctx.command, run.words, run.journal)

    def run_alone(self, ctx: Call, words: list[bytes], sandbox: Sandbox, read_only: bool) -> Any:
        """Run a request's script in the given interpreter, without caching it."""
        keys = _key_count(words)
        flags, code = script_flags(words[1])
        function = sandbox.compile(code, b"@user_script", _UNCOMPILED)
        run = Running(sha_of(words[1]).decode(), words, ctx.session, self._time.stopwatch(), flags, read_only)
        self._prepare(run)
        return self._run(ctx, run, sandbox, function, keys)

    def load(self, body: bytes) -> bytes:
        """SCRIPT LOAD; the name. Raises ReplyError."""
        script = self.cache.by_body(body)
        if script is None:
            script = self._add(body, kept=True)
        else:
            self.cache.keep(script)
        return script.sha

    def knows(self, sha: bytes) -> bool:
        """SCRIPT EXISTS."""
        return self.cache.by_sha(sha) is not None

    def body(self, sha: bytes) -> bytes:
        """SCRIPT SHOW. Raises ReplyError."""
        script = self.cache.by_sha(sha)
        if script is None:
            raise _NO_SCRIPT
        return script.body

    def flush_scripts(self) -> None:
        """SCRIPT FLUSH."""
        self.cache.clear()
        if self._for_eval is not None:
            self._for_eval.flush()

    def source_of(self, command: Command, words: list[bytes]) -> tuple[str, bytes, int]:
        """The name, the code and the flags of what EVAL, EVALSHA or FCALL would run; for a function, the code of its
        library. Raises ReplyError as these commands do."""
        if command.name.startswith("fcall"):
            function, _ = self._function_of(words)
            libraries = self.store.registry.libraries.values()
            code = next(library.code for library in libraries if words[1].lower() in library.functions)
            return to_text(function.name), code, int(function.flags)
        by_sha = command.name.startswith("evalsha")
        if by_sha and len(words[1]) != _SHA_LENGTH:
            raise _NO_SCRIPT
        _key_count(words)
        script = self.cache.by_sha(words[1]) if by_sha else self.cache.by_body(words[1])
        if script is None and by_sha:
            raise _NO_SCRIPT
        script = script or self._add(words[1], kept=False)
        return script.name, script.body, int(script.flags)

    # ---- running

    def _run(self, ctx: Call, run: Running, sandbox: Sandbox, function: Any, keys: int) -> Any:
        """Run a script or function, and return its reply. Raises ReplyError."""
        session, selected = ctx.session, ctx.db.index
        if keys and not self._sharding.stands_alone(session):
            run.slot = key_slot(run.words[3])
        if sandbox.limit != self._config.lua_memory_limit:
            sandbox.set_limit(self._config.lua_memory_limit)
        skips_checks = session.on_fast_path and not session.readonly and self._readiness.skips_checks
        routed = self._sharding.routes(session)
        run.free = skips_checks and not routed and not session.restricted
        run.direct = session.on_fast_path and run.journal is None and (not routed or bool(run.flags & _ANY_SLOT))
        run.starved = self._memory.starved and not session.is_primary and not run.flags & ScriptFlags.ALLOW_OOM
        ctx.propagate_nothing()
        self._calls.begin(run, sandbox)
        try:
            reply = sandbox.run(function, run.name, run.words[3:], keys, session.resp3)
        finally:
            self._calls.end()
            if self._readiness.busy is not None:
                self.overtime.end()
            self._propagation.audience = EVERYBODY
            if ctx.db.index != selected:
                ctx.db = session.db = self._databases.open(selected)  # SELECT does not outlast the script
        return self.encoded_reply(ctx, reply) if type(reply) is tuple else reply

    def encoded_reply(self, ctx: Call, result: tuple[bool, bytes, bytes | None]) -> Encoded:
        """The reply for a table that the sandbox has encoded. Counts the errors in it."""
        _, data, codes = result
        if codes is not None:
            self._stats.by_command[ctx.command.name].failed += 1
            self._stats.count_script_errors(codes)
        return Encoded(data)

    def _prepare(self, run: Running) -> None:
        """Check whether a script with these flags may start. Raises ReplyError."""
        flags = run.flags
        if self.checks.is_stale() and not run.session.is_primary and not flags & ScriptFlags.ALLOW_STALE:
            raise _MASTER_DOWN
        if flags & ScriptFlags.COMPATIBLE:
            return
        if flags & ScriptFlags.NO_CLUSTER and not self._sharding.stands_alone(run.session):
            raise ReplyError("ERR Can not run script on cluster, 'no-cluster' flag is set.")
        if flags & ScriptFlags.NO_WRITES:
            run.read_only = True
            return
        if not run.session.is_primary:
            self._refuse_writes()
        if run.read_only:
            raise ReplyError("ERR Can not execute a script with write flag using *_ro command.")
        if self._memory.starved and not run.session.is_primary and not flags & ScriptFlags.ALLOW_OOM:
            raise _OUT_OF_MEMORY

    def _refuse_writes(self) -> None:
        """A script that may write is refused where a write would be. Raises ReplyError."""
        if self._readiness.disk_fault is not None:
            raise ReplyError(self._readiness.disk_fault)
        if self._readiness.lacks_replicas:
            raise ReplyError(NO_REPLICAS)
        if self._readiness.is_replica and self._config.replica_read_only:
            raise ReplyError(READ_ONLY)

    # ---- functions

    def call_function(self, ctx: Call, words: list[bytes], *, read_only: bool) -> Any:
        """FCALL and FCALL_RO."""
        function, keys = self._function_of(words)
        name = to_text(function.name)
        run = RunningFunction(name, words, ctx.session, self._time.stopwatch(), function.flags, read_only)
        self._prepare(run)
        return self._run(ctx, run, self._functional, function.callback, keys)

    def _function_of(self, words: list[bytes]) -> tuple[Function, int]:
        """The function of a request, and its number of keys. Raises ReplyError."""
        function = self.store.registry.functions.get(words[1].lower())
        if function is None:
            raise ReplyError("ERR Function not found")
        try:
            keys = parse_int(words[2])
        except NotAnInteger:
            raise ReplyError("ERR Bad number of keys provided") from None
        _check_keys(keys, words)
        return function, keys

    def load_library(
        self, code: bytes, *, replace: bool, registry: Registry | None = None, no_time_limit: bool = False
    ) -> bytes:
        """FUNCTION LOAD, into ``registry`` if given. Returns the library's
        name. Raises ReplyError, and then nothing has changed."""
        name, text = library_name(code)
        target = self.store.registry if registry is None else registry
        if not replace and name.encode() in target.libraries:
            shown = f"'{name}'" if registry is None else name  # Redis has a text of its own for FUNCTION RESTORE
            raise ReplyError(f"ERR Library {shown} already exists")
        library = Library(name.encode(), code)
        sandbox = self._functional
        function = sandbox.compile(text, b"@user_function", "ERR Error compiling function: ")
        session: Session = self._call.session
        run = RunningFunction(name, [], session, self._time.stopwatch(), ScriptFlags.NONE, read_only=True)
        run.library = library
        run.no_time_limit = no_time_limit
        self._calls.begin(run, sandbox)
        try:
            sandbox.load_library(function)
        finally:
            self._calls.end()
        if not library.functions:
            raise ReplyError("ERR No functions registered")
        target.add(library, replace=replace)
        return library.name

    def flush_functions(self) -> None:
        """FUNCTION FLUSH."""
        self.store.registry.clear()
        if self._for_functions is not None:
            self._for_functions.flush()

    def library_codes(self) -> list[bytes]:
        """The sources of all libraries, for snapshots and FUNCTION DUMP."""
        return [library.code for library in self.store.registry.libraries.values()]

    def restore_libraries(self, codes: list[bytes], *, flush: bool, replace: bool, no_time_limit: bool = False) -> None:
        """Load several libraries atomically. ``flush`` replaces all libraries, ``replace`` those with the same names.
        Raises ReplyError."""
        planned = Registry() if flush else self.store.registry.copy()
        for code in codes:
            self.load_library(code, replace=replace, registry=planned, no_time_limit=no_time_limit)
        self.store.registry = planned

    # ---- memory

    @property
    def eval_memory(self) -> int:
        """Bytes of EVAL's interpreter."""
        return 0 if self._for_eval is None else self._for_eval.memory

    @property
    def function_memory(self) -> int:
        """Bytes of the libraries' interpreter."""
        return 0 if self._for_functions is None else self._for_functions.memory

    def memory(self) -> int:
        """The bytes held by both interpreters, by the source texts, and by what describes each function."""
        registry = self.store.registry
        described = _DESCRIPTION_BYTES * (len(registry.libraries) + len(registry.functions))
        return self.eval_memory + self.function_memory + self.cache.bytes + registry.bytes + described


def _key_count(words: list[bytes]) -> int:
    """The number of keys in a request. Raises ReplyError."""
    keys = _FEW.get(words[2])
    if keys is None:
        keys = parse_int(words[2])
    if not 0 <= keys <= len(words) - 3:
        _check_keys(keys, words)
    return keys


def _check_keys(keys: int, words: list[bytes]) -> None:
    if keys > len(words) - 3:
        raise ReplyError("ERR Number of keys can't be greater than number of args")
    if keys < 0:
        raise ReplyError("ERR Number of keys can't be negative")
