"""The slow log, the logs of large requests and replies, the latency monitor and hot keys.

On the hot path these cost two comparisons: of the duration with ``slow_seconds``, and of the reply's size with
``large_reply``. The fast path times short commands in groups, unless a threshold is below ``EXACT_SECONDS``. A
threshold below ``ALONE_SECONDS`` sends every request through the gates. A large request arrives in several reads, and
its client leaves the fast path until the request is complete.
"""

from collections.abc import Callable, Sequence
from math import inf
from typing import TYPE_CHECKING, Final

from ...config import Config
from ...declaration.flags import Flags
from ...declaration.redaction import redacted
from ...declaration.spec import Command
from ...observation.commandlog import CommandLog
from ...observation.latency import LatencyMonitor
from ...observation.slow_log_senders import SlowNotice
from ...resp.encoder import encode
from ...resp.replies import Reply
from ...resp.sizes import request_size
from ..batch_time import BatchTime
from ..call import Call
from ..command_lookup import Names
from ..readiness import CheckReason, Readiness
from ..session import Blocked, Session
from ..world import World
from .hot_key_tracker import HotKeyTracker
from .stats import Stats

if TYPE_CHECKING:
    from random import Random


#: A handler of the fast path takes less than this.
EXACT_SECONDS: Final = 0.001
#: A Python command that takes this long is timed by itself instead of with its neighbours.
ALONE_SECONDS: Final = 10e-6
#: A command that takes this long can outlast a lease.
LONG_SECONDS: Final = 0.1
#: A request below this size may arrive in one read, so ``begin_large_request`` does not see it.
ONE_READ_BYTES: Final = 32 * 1024


class Instruments:
    """The command logs, the latency monitor and the hot keys of one engine."""

    __slots__ = (
        "_call",
        "_config",
        "_latency_ms",
        "_names",
        "_readiness",
        "_reply_log_bytes",
        "_request_log_bytes",
        "_rng",
        "_slow_us",
        "_stats",
        "_time",
        "_world",
        "hot_keys",
        "large_replies",
        "large_reply",
        "large_requests",
        "latency",
        "long_output",
        "on_long_command",
        "slow_log",
        "slow_seconds",
        "tracks_durations",
    )

    def __init__(
        self,
        config: Config,
        world: World,
        rng: Random,
        call: Call,
        readiness: Readiness,
        time: BatchTime,
        names: Names,
        stats: Stats,
    ) -> None:
        self._config = config
        self._world = world
        self._rng = rng
        self._call = call
        self._readiness = readiness
        self._time = time
        self._names = names
        self._stats = stats
        self.slow_log = CommandLog()
        self.large_requests = CommandLog()
        self.large_replies = CommandLog()
        self.latency = LatencyMonitor()
        self.slow_seconds = inf  #: the lowest duration threshold, in seconds
        self.large_reply = inf  #: the lowest threshold for one reply, in bytes
        self.long_output = inf  #: the lowest threshold for a client's pending output, in bytes
        #: This callback gets each command that takes at least ``LONG_SECONDS``, with its seconds.
        self.on_long_command: Callable[[Session, Command, float], None] = lambda *_: None
        self.tracks_durations = True  #: the option ``latency-tracking``
        self.hot_keys = HotKeyTracker(world, self.configure)
        self._request_log_bytes = self._reply_log_bytes = inf
        self._slow_us = inf
        self._latency_ms = inf

    @property
    def measures_each_request(self) -> bool:
        """Whether the threshold for large requests is so low that every request's size must be measured."""
        return self._request_log_bytes < ONE_READ_BYTES

    @property
    def watches_latency(self) -> bool:
        """Whether the latency monitor is on."""
        return self._latency_ms < inf

    def configure(self) -> None:
        """Apply the current options."""
        config = self._config
        slower, threshold = config.slowlog_log_slower_than, config.latency_monitor_threshold
        self._slow_us = slower if slower >= 0 else inf
        self._latency_ms = threshold or inf
        self.slow_seconds = min(self._slow_us / 1e6, self._latency_ms / 1e3, LONG_SECONDS)
        request, reply = config.commandlog_request_larger_than, config.commandlog_reply_larger_than
        self._request_log_bytes = request if request >= 0 else inf
        self.large_reply = self._reply_log_bytes = reply if reply >= 0 else inf
        classes = config.client_output_buffer_limit
        self.long_output = min(self.large_reply, classes["normal"][0] or inf, classes["pubsub"][0] or inf)
        self.tracks_durations = config.latency_tracking
        if self.hot_keys.active:
            self.slow_seconds = self.large_reply = 0.0
        self._readiness.require_checks(
            CheckReason.INSTRUMENTED, self.slow_seconds < ALONE_SECONDS or self.measures_each_request
        )
        self._readiness.update_fast_path()

    def _add_to_hot_keys(self, command: Command, words: Sequence[bytes], amount: float, *, net: bool) -> None:
        """Add microseconds or bytes to HOTKEYS. A script counts as a whole, a transaction command by command."""
        running = self.hot_keys.running(self._time.now)
        if running is None or self._call.in_script or command.name == "exec" or command.parent == "hotkeys":
            return
        started = self._time.stopwatch()
        keys = [words[position] for position in command.key_positions(list(words))]
        running.add(running.net if net else running.cpu, keys, amount, self._rng)
        running.overhead += self._time.stopwatch() - started

    # ---- slow commands

    def record_slow_command(self, session: Session, command: Command, words: Sequence[bytes], seconds: float) -> None:
        """Report a command that took at least ``slow_seconds`` to the slow log, the latency monitor and HOTKEYS."""
        self.log_if_slow(session, command, words, seconds)
        self.record_latency("fast-command" if command.flags & Flags.FAST else "command", seconds)
        if seconds >= LONG_SECONDS and not self._call.inside:
            self.on_long_command(session, command, seconds)

    def record_blocked_command(self, session: Session, blocked: Blocked) -> None:
        """Count a blocked command when it is served or times out."""
        stats = self._stats.by_command[blocked.command.name]
        stats.calls += 1
        self._stats.commands += 1
        microseconds = blocked.spent * 1e6
        stats.microseconds += microseconds
        if self.tracks_durations:
            stats.durations.add(microseconds)
        self.log_if_slow(session, blocked.command, blocked.words, blocked.spent)

    def log_if_slow(self, session: Session, command: Command, words: Sequence[bytes], seconds: float) -> None:
        """Add a command's duration to HOTKEYS, and to the slow log if it exceeds the threshold."""
        microseconds = int(seconds * 1e6)
        if self.hot_keys.active:
            self._add_to_hot_keys(command, words, seconds * 1e6, net=False)
        if microseconds >= self._slow_us and not command.flags & Flags.SKIP_SLOWLOG:
            self._stats.count_slow_command(command.name, microseconds / 1000)
            self._add_entry(self.slow_log, session, command, words, microseconds, self._config.slowlog_max_len)

    def record_latency(self, event: str, seconds: float, replicas: Sequence[str] = ()) -> None:
        """Record a latency event if it exceeds the threshold. ``replicas`` are the node IDs of those that caused it."""
        milliseconds = int(seconds * 1e3)
        if milliseconds >= self._latency_ms:
            self.latency.add(event, self._time.now // 1000, milliseconds, replicas)

    def end_wait(self, session: Session) -> None:
        """Record how long a postponed request has waited. It is about to run again, or its client has left."""
        if session.wait_event:
            self.record_latency(session.wait_event, self._time.stopwatch() - session.wait_began)
            session.wait_event = ""

    def _add_entry(
        self, log: CommandLog, session: Session, command: Command, words: Sequence[bytes], amount: int, max_entries: int
    ) -> None:
        if command.flags & Flags.SKIP_SLOWLOG:
            return
        address, name = ("?:0", b"") if self._call.in_script else (session.address, session.name)
        limits = self._config.slowlog_entry_max_argc, self._config.slowlog_entry_max_string_len
        at = self._time.now // 1000
        entry = log.note(redacted(command.name, words), amount, at, address, name, max_entries, limits)
        if session.names_senders and log is self.slow_log and max_entries and not self._call.in_script:
            session.out.append(SlowNotice.of(entry, words).as_push())
            self._world.wake(session)

    # ---- large requests and replies

    def begin_large_request(self, session: Session, pending: int) -> None:
        """Mark a client whose incomplete request, of ``pending`` bytes so far, may turn out large enough to be
        logged."""
        if not session.bulky and pending + ONE_READ_BYTES >= self._request_log_bytes:
            session.bulky = True
            session.refresh()

    def end_large_request(self, session: Session) -> None:
        """Remove the mark of ``begin_large_request``, because the client's request is complete."""
        session.bulky = False
        session.refresh()

    def log_large_request(self, session: Session, words: Sequence[bytes]) -> None:
        """Log a finished request if it is large."""
        size = request_size(words)
        command = self._names.look_up(list(words[:2]))
        if size >= self._request_log_bytes and command is not None:
            max_entries = self._config.commandlog_large_request_max_len
            self._add_entry(self.large_requests, session, command, words, size, max_entries)

    def log_large_reply(
        self,
        session: Session,
        words: Sequence[bytes],
        reply: Reply,
        size: int,
        queue: Sequence[tuple[Command, list[bytes]]] | None = None,
    ) -> None:
        """Log a reply of ``size`` bytes if it is large. For EXEC, each command of ``queue`` is checked separately."""
        if size < self.large_reply:
            return
        if queue and isinstance(reply, list):
            for (queued_command, queued), part in zip(queue, reply, strict=False):
                self._record_one_reply(session, queued_command, queued, len(encode(part, session.resp3)))
            return
        command = self._names.look_up(list(words[:2]))
        if command is not None:
            self._record_one_reply(session, command, words, size)

    def _record_one_reply(self, session: Session, command: Command, words: Sequence[bytes], size: int) -> None:
        if self.hot_keys.active:
            self._add_to_hot_keys(command, words, request_size(words) + size, net=True)
        if size >= self._reply_log_bytes:
            max_entries = self._config.commandlog_large_reply_max_len
            self._add_entry(self.large_replies, session, command, words, size, max_entries)
