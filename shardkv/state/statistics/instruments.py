"""The slow log, the logs of large requests and replies, the latency monitor and hot keys.

On the hot path they cost two comparisons: the duration with ``slow``, and the reply's size with ``large_reply``. The
fast path times short commands in groups, unless a threshold is below ``EXACT_SECONDS``; one below ``ALONE_SECONDS``
raises a reason for checks. A large request takes several reads, and its client is not plain until it is complete
(``expect``).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import inf
from typing import TYPE_CHECKING, Final

from ...config import Config
from ...declaration.flags import Flags
from ...declaration.redaction import redacted
from ...declaration.spec import Command
from ...observation.commandlog import CommandLog
from ...observation.latency import LatencyMonitor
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


#: A path of the fast path takes less than this.
EXACT_SECONDS: Final = 0.001
#: A Python command that takes this long is timed by itself instead of with its neighbours.
ALONE_SECONDS: Final = 10e-6
#: A command that takes this long can outlast a lease.
LONG_SECONDS: Final = 0.1
#: A smaller request may arrive in one read, so ``expect`` does not see it.
READ_AT_ONCE: Final = 32 * 1024


class Instruments:
    """The logs of one engine."""

    __slots__ = (
        "_call",
        "_config",
        "_large_reply",
        "_large_request",
        "_latency_ms",
        "_names",
        "_readiness",
        "_rng",
        "_slow_us",
        "_stats",
        "_time",
        "hot_keys",
        "large_replies",
        "large_reply",
        "large_requests",
        "latency",
        "long_output",
        "on_long_command",
        "slow",
        "slow_log",
        "tracks",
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
        self.slow = inf  #: the lowest duration threshold, in seconds
        self.large_reply = inf  #: the lowest threshold for one reply, in bytes
        self.long_output = inf  #: the lowest threshold for a client's pending output, in bytes
        #: is called with the seconds of each command that takes at least ``LONG_SECONDS``
        self.on_long_command: Callable[[Session, Command, float], None] = lambda *_: None
        self.tracks = True  #: durations are counted
        self.hot_keys = HotKeyTracker(world, self.configure)
        self._large_request = self._large_reply = inf
        self._slow_us = inf
        self._latency_ms = inf

    @property
    def weighs_each(self) -> bool:
        """Whether the threshold is so low that every request must be measured."""
        return self._large_request < READ_AT_ONCE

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
        self.slow = min(self._slow_us / 1e6, self._latency_ms / 1e3, LONG_SECONDS)
        request, reply = config.commandlog_request_larger_than, config.commandlog_reply_larger_than
        self._large_request = request if request >= 0 else inf
        self.large_reply = self._large_reply = reply if reply >= 0 else inf
        classes = config.client_output_buffer_limit
        self.long_output = min(self.large_reply, classes["normal"][0] or inf, classes["pubsub"][0] or inf)
        self.tracks = config.latency_tracking
        if self.hot_keys.active:
            self.slow = self.large_reply = 0.0
        self._readiness.require_checks(CheckReason.INSTRUMENTED, self.slow < ALONE_SECONDS or self.weighs_each)
        self._readiness.update_fast_path()

    def _count_for_keys(self, command: Command, words: Sequence[bytes], amount: float, *, net: bool) -> None:
        """Add microseconds or bytes to HOTKEYS. A script counts as a whole, a transaction command by command."""
        running = self.hot_keys.running(self._time.now)
        if running is None or self._call.in_script or command.name == "exec" or command.parent == "hotkeys":
            return
        started = self._time.stopwatch()
        keys = [words[position] for position in command.key_positions(list(words))]
        running.add(running.net if net else running.cpu, keys, amount, self._rng)
        running.overhead += self._time.stopwatch() - started

    # ---- slow commands

    def took(self, session: Session, command: Command, words: Sequence[bytes], seconds: float) -> None:
        """A command took at least ``slow``."""
        self.note_slow(session, command, words, seconds)
        self.held_up("fast-command" if command.flags & Flags.FAST else "command", seconds)
        if seconds >= LONG_SECONDS and not self._call.inside:
            self.on_long_command(session, command, seconds)

    def waited(self, session: Session, blocked: Blocked) -> None:
        """Count a blocked command when it is served or times out."""
        stats = self._stats.by_command[blocked.command.name]
        stats.calls += 1
        self._stats.commands += 1
        microseconds = blocked.spent * 1e6
        stats.microseconds += microseconds
        if self.tracks:
            stats.durations.add(microseconds)
        self.note_slow(session, blocked.command, blocked.words, blocked.spent)

    def note_slow(self, session: Session, command: Command, words: Sequence[bytes], seconds: float) -> None:
        """Add a command to the slow log if its execution time exceeds the threshold."""
        microseconds = int(seconds * 1e6)
        if self.hot_keys.active:
            self._count_for_keys(command, words, seconds * 1e6, net=False)
        if microseconds >= self._slow_us and not command.flags & Flags.SKIP_SLOWLOG:
            self._stats.slow_command(command.name, microseconds / 1000)
            self._note(self.slow_log, session, command, words, microseconds, self._config.slowlog_max_len)

    def held_up(self, event: str, seconds: float) -> None:
        """Record a latency event if it exceeds the threshold."""
        milliseconds = int(seconds * 1e3)
        if milliseconds >= self._latency_ms:
            self.latency.add(event, self._time.now // 1000, milliseconds)

    def _note(
        self, log: CommandLog, session: Session, command: Command, words: Sequence[bytes], amount: int, most: int
    ) -> None:
        if command.flags & Flags.SKIP_SLOWLOG:
            return
        address, name = ("?:0", b"") if self._call.in_script else (session.address, session.name)
        limits = self._config.slowlog_entry_max_argc, self._config.slowlog_entry_max_string_len
        log.note(redacted(command.name, words), amount, self._time.now // 1000, address, name, most, limits)

    # ---- large requests and replies

    def expect(self, session: Session, pending: int) -> None:
        """A client has ``pending`` bytes of an incomplete request."""
        if not session.bulky and pending + READ_AT_ONCE >= self._large_request:
            session.bulky = True
            session.refresh()

    def came(self, session: Session) -> None:
        """A client's incomplete request is now complete."""
        session.bulky = False
        session.refresh()

    def asked(self, session: Session, words: Sequence[bytes]) -> None:
        """Log a finished request if it is large."""
        size = request_size(words)
        command = self._names.look_up(list(words[:2]))
        if size >= self._large_request and command is not None:
            most = self._config.commandlog_large_request_max_len
            self._note(self.large_requests, session, command, words, size, most)

    def answered(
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
            for (part_of, queued), part in zip(queue, reply, strict=False):
                self._note_reply(session, part_of, queued, len(encode(part, session.resp3)))
            return
        command = self._names.look_up(list(words[:2]))
        if command is not None:
            self._note_reply(session, command, words, size)

    def _note_reply(self, session: Session, command: Command, words: Sequence[bytes], size: int) -> None:
        if self.hot_keys.active:
            self._count_for_keys(command, words, request_size(words) + size, net=True)
        if size >= self._large_reply:
            most = self._config.commandlog_large_reply_max_len
            self._note(self.large_replies, session, command, words, size, most)
