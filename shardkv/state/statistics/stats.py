"""Counters of the whole engine, for INFO."""

from collections import defaultdict, deque
from dataclasses import dataclass, field
from typing import Final

from ...declaration.spec import CommandStats
from ...extensions import SharedField
from ...observation.wait_histogram import WaitHistogram
from ...resp.info_text import one_word
from ...utf8 import to_text

#: INFO keeps this many samples of each rate, one every 100 ms, as Redis does.
SAMPLES: Final = 16
#: The time for which one sample stands.
SAMPLE_SECONDS: Final = 0.1
#: The most distinct error codes that are counted.
ERROR_CODES_MAX: Final = 128
#: An error whose first word is longer counts as ERR, as in Redis.
_CODE_MAX: Final = 30


class Rate:
    """A running rate per second over the last ``SAMPLES`` measurements."""

    __slots__ = ("_sampled_at", "_samples", "_value")

    def __init__(self) -> None:
        self._sampled_at = 0.0
        self._value = 0
        self._samples: deque[float] = deque(maxlen=SAMPLES)

    def sample(self, now: float, value: int, was_idle: bool = False) -> None:
        """Add a sample from the counter's ``value`` at the time ``now``, in seconds. After a pause it also stands for
        the samples that were left out, unless the node ``was_idle`` during those."""
        passed = now - self._sampled_at
        if self._sampled_at and passed > 0:
            count = max(1, min(SAMPLES, round(passed / SAMPLE_SECONDS)))
            if was_idle and count > 1:
                self._samples.extend([0.0] * (count - 1))
                count, passed = 1, SAMPLE_SECONDS
            self._samples.extend([(value - self._value) / passed] * count)
        self._sampled_at = now
        self._value = value

    def is_outdated(self, now: float) -> bool:
        """Whether samples have been taken, and the next one is overdue."""
        return 0 < self._sampled_at < now - 2 * SAMPLE_SECONDS

    @property
    def per_second(self) -> float:
        """The mean of the samples."""
        return sum(self._samples) / len(self._samples) if self._samples else 0.0


@dataclass(slots=True)
class Stats:
    """The counters of INFO stats, since the start or CONFIG RESETSTAT."""

    hits: SharedField[int] = 0
    misses: SharedField[int] = 0
    commands: SharedField[int] = 0
    connections: int = 0
    rejected_connections: int = 0
    expired: int = 0
    expired_fields: int = 0
    expired_stale_percent: float = 0.0
    expire_cycle_cpu_ms: float = 0.0
    expire_time_cap_reached: int = 0
    evicted: int = 0
    defrag_hits: int = 0
    defrag_misses: int = 0
    defrag_key_hits: int = 0
    defrag_key_misses: int = 0
    defrag_ms: int = 0
    bytes_in: SharedField[int] = 0
    bytes_out: SharedField[int] = 0
    protocol_faults: int = 0
    unexpected_errors: int = 0
    error_replies: int = 0
    output_limit_disconnections: int = 0
    query_limit_disconnections: int = 0
    evicted_clients: int = 0
    replication_bytes_in: SharedField[int] = 0
    replication_bytes_out: SharedField[int] = 0
    reads: SharedField[int] = 0
    writes: SharedField[int] = 0
    threaded_reads: SharedField[int] = 0
    threaded_writes: SharedField[int] = 0
    by_command: defaultdict[str, CommandStats] = field(default_factory=lambda: defaultdict(CommandStats))
    errors: dict[str, int] = field(default_factory=dict)
    commands_rate: Rate = field(default_factory=Rate)
    input_rate: Rate = field(default_factory=Rate)
    output_rate: Rate = field(default_factory=Rate)
    replication_input_rate: Rate = field(default_factory=Rate)
    replication_output_rate: Rate = field(default_factory=Rate)
    #: For each command, how many calls entered the slow log, and the sum and the maximum of their milliseconds.
    slow_commands: dict[str, tuple[int, float, float]] = field(default_factory=dict)
    quorum_waits: WaitHistogram = field(default_factory=WaitHistogram)

    def count_slow_command(self, name: str, milliseconds: float) -> None:
        """Count a call that enters the slow log."""
        count, total, longest = self.slow_commands.get(name, (0, 0.0, 0.0))
        self.slow_commands[name] = count + 1, total + milliseconds, max(longest, milliseconds)

    def reset(self) -> None:
        """Reset in place, because the fast path keeps a reference to this object."""
        for counted in self.by_command.values():
            counted.calls = counted.rejected = counted.failed = 0
            counted.microseconds = 0.0
            counted.durations.reset()
        self.quorum_waits.reset()
        fresh = Stats(by_command=self.by_command, quorum_waits=self.quorum_waits)
        for name in self.__slots__:
            setattr(self, name, getattr(fresh, name))

    def count_error(self, code: str) -> None:
        """Count an error reply by its code."""
        self.error_replies += 1
        if code not in self.errors:
            code = one_word(code).replace(":", "_") if len(code) <= _CODE_MAX else "ERR"
        if code in self.errors or len(self.errors) < ERROR_CODES_MAX:
            self.errors[code] = self.errors.get(code, 0) + 1

    def count_if_error(self, reply: bytes) -> bytes:
        """Count an encoded reply that this node has made, if it is an error. Returns the reply."""
        if reply.startswith(b"-"):
            self.count_error(to_text(reply[1:].split(maxsplit=1)[0]))
        return reply

    def count_script_errors(self, codes: bytes) -> None:
        """Count the errors in a script's return value, whose codes ``Sandbox.run`` lists."""
        for code in codes.split(b" "):
            if code:
                self.count_error(to_text(code))

    @property
    def has_rates(self) -> bool:
        """Whether any rate is above zero."""
        rates = self.input_rate, self.output_rate, self.replication_input_rate, self.replication_output_rate
        return any(rate.per_second for rate in (self.commands_rate, *rates))

    def sample(self, now: float) -> None:
        """Add a sample to each rate. An idle node takes no samples, but takes one soon after its first request."""
        was_idle = not self.has_rates
        self.commands_rate.sample(now, self.commands, was_idle)
        self.input_rate.sample(now, self.bytes_in, was_idle)
        self.output_rate.sample(now, self.bytes_out, was_idle)
        self.replication_input_rate.sample(now, self.replication_bytes_in, was_idle)
        self.replication_output_rate.sample(now, self.replication_bytes_out, was_idle)
