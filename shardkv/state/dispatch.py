"""Runs a command that has passed the gates: calls its function, counts it, propagates it and serves blocked clients.

This is Redis's ``call``. The compiled equivalent is ``invoke`` in ``engine/fast_path/core_parts/python_commands.pxi``.
"""

from collections.abc import Callable
from typing import Any

from ..config import Config
from ..declaration.parsing import Body
from ..declaration.spec import Command
from ..errors import ReplyError
from ..keyspace.database import Database
from ..scripting.failure import ScriptError
from .batch_time import BatchTime
from .call import Call, switch_call
from .command_lookup import Names
from .observers.blocking import BlockedClients
from .observers.monitors import Monitors
from .observers.push_messages import Messages
from .ports import NestedCalls
from .readiness import Readiness
from .replication.propagation import Propagation
from .session import Session
from .sharding.routing import Routes
from .statistics.instruments import EXACT_SECONDS, Instruments
from .statistics.stats import Stats


class Commands:
    """Finds, routes and runs the commands of one engine."""

    def __init__(
        self,
        config: Config,
        call: Call,
        readiness: Readiness,
        time: BatchTime,
        names: Names,
        stats: Stats,
        propagation: Propagation,
        messages: Messages,
        monitors: Monitors,
        instruments: Instruments,
        waiting: BlockedClients,
        routes: Routes,
    ) -> None:
        self._config = config
        self._call = call
        self._readiness = readiness
        self._time = time
        self._stats = stats
        self._propagation = propagation
        self._messages = messages
        self._monitors = monitors
        self._instruments = instruments
        self._waiting = waiting
        self.names = names
        self.routes = routes
        self.look_up = names.look_up
        #: the routing check before a command; ``Engine.join_cluster`` wraps it with the proxy
        self.route: Callable[[Session, Command, list[bytes]], Any] = routes.admit
        self.nested_calls: Callable[[], NestedCalls | None] = lambda: None  #: replaced when a fast path is attached
        self.check_memory: Callable[[], None] = lambda: None  #: replaced by ``MemoryLimit.check``
        self.replies_at_once = False  #: the caller needs the reply now, so a long command is not run in slices
        self._behind = False  #: a command took so long that the batch time is out of date

    def call(self, session: Session, command: Command, words: list[bytes]) -> Any:
        """Run a command, propagate its effects and serve the clients that it has unblocked. Returns its reply."""
        ctx = self._call
        ctx.begin_request(session)
        self._call.client = session
        session.last_command = command.name
        reply = self._import(ctx, command, words) if session.imports else self._invoke(ctx, command, words)
        if ctx.dirty or self._propagation.pending:
            self._propagation.send_effects(ctx, words)
        if self._behind:
            self._behind = False
            self._time.catch_up()
        if self._waiting.ready:
            self._waiting.serve()
        if session.db.tally.accounting.due:
            self.check_memory()
        return reply

    def _import(self, ctx: Call, command: Command, words: list[bytes]) -> Any:
        """Run a command for an importing client, for which no key counts as expired."""
        if not self._config.import_mode or self._readiness.is_replica or not self._time.horizon:
            return self._invoke(ctx, command, words)
        self._time.set_horizon(1)
        try:
            return self._invoke(ctx, command, words)
        finally:
            self._time.set_horizon(self._time.now)

    def _invoke(self, ctx: Call, command: Command, words: list[bytes], run: Body | None = None) -> Any:
        """Call the command's function, and record its statistics."""
        ctx.command = command
        ctx.words = words
        session = ctx.session
        session.commands += 1
        stats = self._stats.by_command[command.name]
        instruments, monitors = self._instruments, self._monitors
        scripted = command.runs_script
        if scripted:
            ctx.in_script = True
            if monitors.sessions:
                monitors.show(session, command, words)
        started = self._time.stopwatch()
        try:
            reply = (run or command.run)(ctx, words)
        except ReplyError as error:
            reply = error.as_reply()
        finally:
            if scripted:
                ctx.in_script = False
        seconds = self._time.stopwatch() - started
        ctx.db.tally.accounting.note_peak()
        if isinstance(reply, ReplyError):
            stats.failed += 1
            if type(reply) is not ScriptError or not reply.counted:
                self._stats.count_error(reply.code)
        if session.blocked is None or ctx.inside:
            stats.calls += 1
            self._stats.commands += 1
            microseconds = seconds * 1e6
            stats.microseconds += microseconds
            if instruments.tracks_durations:
                stats.durations.add(microseconds)
            if seconds >= instruments.slow_seconds:
                instruments.record_slow_command(session, command, words, seconds)
        else:
            session.blocked.spent = seconds  # counted when the client is unblocked
        if seconds >= EXACT_SECONDS:
            self._behind = True
        if monitors.sessions and not scripted:
            monitors.show(session, command, words)
        if session.tracking is not None:
            self._messages.remember_read(session, command, words)
        return reply

    def run_inside(self, words: list[bytes]) -> Any:
        """Run a request inside the running command. Returns the unencoded reply."""
        command = self.look_up(words)
        if command is None:
            return self.names.unknown(words)
        return self.call_inside(command, words)

    def call_inside(self, command: Command, words: list[bytes], run: Body | None = None) -> Any:
        """``run_inside`` for a command that has been looked up and checked. ``run`` replaces its function."""
        ctx = self._call
        outer_command, outer_words, outer_dirty = ctx.command, ctx.words, ctx.dirty
        outer_effects = ctx.begin_nested()
        ctx.inside += 1
        reply = self._invoke(ctx, command, words, run)
        ctx.inside -= 1
        if ctx.dirty and (command.is_write or ctx.effects is not None):
            self._propagation.add_effects(ctx, words)
        ctx.command, ctx.words = outer_command, outer_words
        ctx.end_nested(outer_dirty, outer_effects)
        return reply

    def apart(self, database: Database, words: list[bytes], body: Callable[[], Any]) -> Any:
        """Run ``body`` outside any client's request as if it were ``words``, and propagate its effects. Returns its
        result or its ReplyError."""
        self._time.begin(self._time.now)
        ctx = self._call
        session = Session(id=0, db=database, created=self._time.now)
        saved = switch_call(ctx, session, database, self.names.table[words[0].decode().lower()], words)
        result: Any
        try:
            result = body()
        except ReplyError as error:
            result = error.as_reply()
        if ctx.dirty or self._propagation.pending:
            self._propagation.send_effects(ctx, words)
        ctx.restore(saved)
        if self._waiting.ready:
            self._waiting.serve()
        if database.accounting.due:
            self.check_memory()
        return result
