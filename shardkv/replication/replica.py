"""A replica's link to its primary: the handshake, the transfer of a snapshot, and the stream that follows.

Theory of operation
-------------------
``ReplicaLink`` receives the events of successive connections (``connected``, ``received``, ``lost``, ``tick``) and
returns effects (``replica_effects.py``), in order. It uses neither sockets nor keys. The states::

    CONNECT ----dial----> CONNECTING --connected--> PING --> AUTH..CAPA (pipelined) --> PSYNC
       ^                                                                                 |
       |                                            +CONTINUE ----------------------> CONNECTED
       |                                            +FULLRESYNC --> HEADER --> TRANSFER --> LOADING --loaded--^
       +---------------- lost, refused, silent for too long: from any state ------------------+

A snapshot is passed to the loader as ``Chunk`` effects followed by ``Transferred``. Once it is loaded, the caller calls
``loaded``. The stream then follows as ``Streamed``, unparsed.

A refused handshake is retried with a delay that doubles up to a limit. After unusable data (``fail``) the delay
doubles up to ``FAILURE_DELAY_MAX``. An established link that breaks is reconnected at once. Input is untrusted: lines,
lengths and marks have limits, and a violation closes the link.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from ..extensions import SharedField
from ..resp.request_bytes import pack_request
from .replica_effects import (
    Chunk,
    Continued,
    Dial,
    Effect,
    FailoverRefused,
    FullSync,
    Hangup,
    Incoming,
    Note,
    Online,
    Send,
    Streamed,
    Transferred,
)

#: The initial and maximum retry delay, in seconds.
PAUSE: Final = 1.0
PAUSE_MAX: Final = 8.0
#: The maximum delay after unusable data, since each retry costs the primary a snapshot. A link that stays up this long
#: resets the delay.
FAILURE_DELAY_MAX: Final = 60.0
#: Seconds between acknowledgements, and between keepalives during loading.
ACK_SECONDS: Final = 1.0
#: The maximum length of a handshake reply.
LINE_MAX: Final = 4096
MARK_SIZE: Final = 40
#: The version announced to a Valkey primary. Without one it uses a format that lacks hash field expiry, and refuses to
#: sync if any field has one. With this one it also sends a path hash, so that the replica can name the key.
ANNOUNCED_VERSION: Final = b"9.2.0"
#: Announced to a shardkv primary: Redis's format for field expiry is supported too.
READS: Final = b"rdb-12"
#: Announces support for Redis 8.8's data and commands. Only ``releases.OLDEST_PEER`` reads it.
READS_EXTENDED: Final = b"rdb-14"
#: The same for Redis 8.12. A primary refuses a replica that announces ``READS`` without it.
READS_8_12: Final = b"rdb-17"
#: Precedes the id of the cluster node that the replica means to follow. Another one may have its address now.
FOLLOWS: Final = b"follows-"
#: Announces that the replica wants only the rest of the stream, which a replica without a primary can give too.
TAIL_ONLY: Final = b"tail-only"
#: No snapshot is larger than this.
SIZE_MAX: Final = 1 << 50


class State(Enum):
    """The state of a link."""

    CONNECT = auto()
    CONNECTING = auto()
    PING = auto()
    GREETING = auto()  #: awaiting the replies to AUTH and REPLCONF
    PSYNC = auto()
    HEADER = auto()
    TRANSFER = auto()
    LOADING = auto()
    CONNECTED = auto()

    @property
    def word(self) -> str:
        """The state's name in ROLE."""
        return _WORDS[self]

    @property
    def syncing(self) -> bool:
        """Whether a full sync is in progress."""
        return self in (State.HEADER, State.TRANSFER, State.LOADING)


_WORDS: Final = {
    State.CONNECT: "connect",
    State.CONNECTING: "connecting",
    State.PING: "handshake",
    State.GREETING: "handshake",
    State.PSYNC: "handshake",
    State.HEADER: "sync",
    State.TRANSFER: "sync",
    State.LOADING: "sync",
    State.CONNECTED: "connected",
}


@dataclass(frozen=True, slots=True)
class Settings:
    """The options that matter to a link. ``timeout`` in seconds; empty texts and 0: not set."""

    timeout: float
    user: bytes
    password: bytes
    announce_ip: bytes
    announce_port: int
    primary: bytes = b""  #: its id in a cluster
    tail_only: bool = False  #: a full sync is refused
    pauses: tuple[float, float] = (PAUSE, PAUSE_MAX)  #: the first and the longest delay before a retry


class ReplicaLink:
    """One replica's link. All times are seconds of a clock that never jumps back."""

    __slots__ = ("__dict__", "last_io", "streamed")  # the compiled rounds write them by their offsets

    def __init__(self, settings: Settings, now: float, *, failover: bool = False) -> None:
        """``failover``: ask the other end to become a primary first."""
        self.settings = settings
        self._failover = failover
        self.state = State.CONNECT
        self.transfer_size: int | None = None  #: bytes of the snapshot that is coming, None: not known
        self.transfer_read = 0
        self.last_io: SharedField[float] = now  #: when the primary was last heard
        self.streamed: SharedField[float | None] = None  #: when its stream was last heard
        self.online_once = False
        self.down_since: float | None = None  #: None if it is up or has never been up
        self.up_since: float | None = None  #: None if it is down
        self.attempts = 0  #: connection attempts since the link was last up
        self.attempts_in_all = 0
        self._was_down = 0.0  #: total seconds of earlier outages
        self._offer: tuple[str, int] | None = None
        self._retry_at = now
        self._pause = settings.pauses[0]
        self._failure_delay = PAUSE
        self._stable_since = now
        self._logged_failure = ""  #: the ongoing failure that was last logged
        self._buffer = b""
        self._expected: list[str] = []  #: handshake commands that await replies
        self._mark = b""
        self._ack_sent_at = now  #: when the last acknowledgement or keepalive was sent

    @property
    def deadline(self) -> float:
        """When ``tick`` is due."""
        match self.state:
            case State.CONNECT:
                return self._retry_at
            case State.LOADING | State.CONNECTED:
                return min(self._ack_sent_at + ACK_SECONDS, self._silent_at)
            case _:
                return self._silent_at

    @property
    def _silent_at(self) -> float:
        return self.last_io + self.settings.timeout

    def seconds_down(self, now: float) -> float:
        """For how long the link has been down since it was first up."""
        return self._was_down + (0.0 if self.down_since is None else now - self.down_since)

    # ---- events

    def tick(
        self, now: float, offset: int, offer: tuple[str, int] | None, aof_offset: int | None = None
    ) -> list[Effect]:
        """Handle the deadline. ``offset``: the applied offset. ``aof_offset``: the offset fsynced to the AOF.
        ``offer``: the id and offset for the next connection's PSYNC, or None for a full sync."""
        if self.state is State.CONNECT:
            if now < self._retry_at:
                return []
            self.state = State.CONNECTING
            self.last_io = now
            self._offer = offer
            self.attempts += 1
            self.attempts_in_all += 1
            return [Dial()]
        if self.state is not State.LOADING and now >= self._silent_at:
            return self._disconnect(now, _SILENT[self.state])
        if self.state in (State.LOADING, State.CONNECTED) and now >= self._ack_sent_at + ACK_SECONDS:
            self._ack_sent_at = now
            return [Send(b"\n" if self.state is State.LOADING else acknowledgement(offset, aof_offset))]
        return []

    def connected(self, now: float) -> list[Effect]:
        """The connection is established."""
        self._buffer = b""
        self.state = State.PING
        self.last_io = now
        return [
            Note("verbose", "Non blocking connect for SYNC fired the event."),
            Send(pack_request((b"PING",))),
        ]

    @property
    def streams(self) -> bool:
        """Whether all incoming data is the replication stream."""
        return self.state is State.CONNECTED

    def heard(self, now: float) -> None:
        """Record that stream data arrived and was applied directly."""
        self.last_io = self.streamed = now

    def received(self, data: bytes, now: float) -> list[Effect]:
        """Bytes from the primary."""
        if self.streams:
            self.heard(now)
            return [Streamed(data)]
        self.last_io = now
        self._buffer += data
        effects: list[Effect] = []
        while (step := self._step(now)) is not None:
            effects += step
        return effects

    def lost(self, now: float, reason: str) -> list[Effect]:
        """The connection closed or could not be established."""
        if self.state is State.CONNECT:
            return []
        return [effect for effect in self._disconnect(now, reason) if not isinstance(effect, Hangup)]

    def loaded(self, now: float, offset: int) -> list[Effect]:
        """The snapshot is loaded; the stream continues at ``offset``."""
        assert self.state is State.LOADING
        return [Note("notice", "MASTER <-> REPLICA sync: Finished with success"), *self._go_online(now, offset)]

    def fail(self, now: float, reason: str) -> list[Effect]:
        """What the primary has sent could not be used."""
        if self.state is State.CONNECTED and now - self._stable_since >= FAILURE_DELAY_MAX:
            self._failure_delay = PAUSE
        effects = self._disconnect(now, reason)
        self._retry_at = now + self._failure_delay
        self._failure_delay = min(self._failure_delay * 2, FAILURE_DELAY_MAX)
        return effects

    def restart(self, now: float) -> None:
        """The caller closes the connection, which is stuck. The next one is made at once."""
        self.lost(now, "")
        self._retry_at, self._pause = now, self.settings.pauses[0]

    def cancel(self) -> list[Effect]:
        """Close the link permanently."""
        was, self.state = self.state, State.CONNECT
        return [] if was is State.CONNECT else [Hangup()]

    # ---- internals

    def _step(self, now: float) -> list[Effect] | None:
        """The effects of the next part of the buffer; None if more data is needed."""
        match self.state:
            case State.PING | State.GREETING | State.PSYNC | State.HEADER:
                return self._line(now)
            case State.TRANSFER:
                return self._transfer()
            case State.CONNECTED if self._buffer:
                data, self._buffer = self._buffer, b""
                return [Streamed(data)]
            case _:
                return None  # LOADING: the stream waits in the buffer

    def _line(self, now: float) -> list[Effect] | None:
        end = self._buffer.find(b"\n", 0, LINE_MAX)
        if end < 0:
            if len(self._buffer) >= LINE_MAX:
                return self._disconnect(now, "the primary's reply line is too long: " + _shown(self._buffer[:64]))
            return None
        line, self._buffer = self._buffer[:end].removesuffix(b"\r"), self._buffer[end + 1 :]
        match self.state:
            case State.PING:
                return self._ping_answered(line, now)
            case State.GREETING:
                return self._greeting_answered(line, now)
            case State.PSYNC:
                return self._psync_answered(line, now) if line else []
            case _:
                return self._header(line, now) if line else []

    def _ping_answered(self, line: bytes, now: float) -> list[Effect]:
        if not line.startswith((b"+", b"-NOAUTH", b"-NOPERM", b"-ERR operation not permitted")):
            return self._disconnect(now, f"Error reply to PING from master: '{_shown(line)}'")
        settings = self.settings
        requests: list[tuple[str, tuple[bytes, ...]]] = []
        if settings.password:
            words = (settings.user, settings.password) if settings.user else (settings.password,)
            requests.append(("AUTH", (b"AUTH", *words)))
        requests.append(("REPLCONF listening-port", (b"REPLCONF", b"listening-port", b"%d" % settings.announce_port)))
        if settings.announce_ip:
            requests.append(("REPLCONF ip-address", (b"REPLCONF", b"ip-address", settings.announce_ip)))
        follows = [FOLLOWS + settings.primary] if settings.primary else []
        named = (b"eof", b"psync2", READS, READS_EXTENDED, READS_8_12, *follows, *[TAIL_ONLY] * settings.tail_only)
        abilities = [word for ability in named for word in (b"capa", ability)]
        requests.append(("REPLCONF capa", (b"REPLCONF", *abilities)))
        requests.append(("REPLCONF version", (b"REPLCONF", b"version", ANNOUNCED_VERSION)))
        self._expected = [name for name, _ in requests]
        self.state = State.GREETING
        return [
            Note("verbose", "Master replied to PING, replication can continue..."),
            Send(b"".join(pack_request(words) for _, words in requests)),
        ]

    def _greeting_answered(self, line: bytes, now: float) -> list[Effect]:
        name = self._expected.pop(0)
        effects: list[Effect] = []
        if line.startswith(b"-"):
            if name == "AUTH":
                return self._disconnect(now, f"Unable to AUTH to MASTER: {_shown(line)}")
            effects.append(Note("verbose", f"(Non critical) Master does not understand {name}: {_shown(line)}"))
        elif not line.startswith(b"+"):
            return self._disconnect(now, f"Unexpected reply to {name}: '{_shown(line)}'")
        if self._expected:
            return effects
        self.state = State.PSYNC
        return [*effects, *self._send_psync()]

    def _send_psync(self) -> list[Effect]:
        if self._offer is None:
            return [
                Note("verbose", "Partial resynchronization not possible (no cached master)"),
                Send(pack_request((b"PSYNC", b"?", b"-1"))),
            ]
        replication_id, offset = self._offer
        more = (b"FAILOVER",) if self._failover else ()
        return [
            Note("notice", f"Trying a partial resynchronization (request {replication_id}:{offset + 1})."),
            Send(pack_request((b"PSYNC", replication_id.encode(), b"%d" % (offset + 1), *more))),
        ]

    def _psync_answered(self, line: bytes, now: float) -> list[Effect]:
        words = line.split()
        if self._failover and line.startswith(b"-"):
            return [FailoverRefused(_shown(line)), *self._disconnect(now, f"The failover was refused: {_shown(line)}")]
        if self.settings.tail_only and not line.startswith(b"+CONTINUE"):
            return self._disconnect(now, f"The last writes cannot be fetched: {_shown(line)}")
        if line.startswith(b"+"):
            self._failover = False
        if words and words[0] == b"+FULLRESYNC":
            if len(words) != 3 or not _is_id(words[1]) or not words[2].isdigit() or len(words[2]) > 18:
                return self._disconnect(now, "Master replied with wrong +FULLRESYNC syntax: " + _shown(line))
            self.state = State.HEADER
            replication_id, offset = words[1].decode(), int(words[2])
            return [
                Note("notice", f"Full resync from master: {replication_id}:{offset}"),
                FullSync(replication_id, offset),
            ]
        if words and words[0] == b"+CONTINUE":
            if self._offer is None or (len(words) > 1 and not _is_id(words[1])):
                return self._disconnect(now, "Master replied with an unexpected +CONTINUE: " + _shown(line))
            replication_id = words[1].decode() if len(words) > 1 else self._offer[0]
            return [
                Note("notice", "Successful partial resynchronization with master."),
                Continued(replication_id),
                *self._go_online(now, self._offer[1]),
            ]
        if line.startswith((b"-NOMASTERLINK", b"-LOADING", b"-MASTERDOWN")):
            return self._disconnect(
                now, f"Master is currently unable to PSYNC but should be in the future: {_shown(line)}"
            )
        if line.startswith(b"-ERR unknown command"):
            # A primary before 2.8 replies to SYNC with just the snapshot, and has no partial resync.
            self.state = State.HEADER
            return [
                Note("notice", f"Master does not support PSYNC ({_shown(line)}): retrying with SYNC"),
                FullSync("", 0),
                Send(pack_request((b"SYNC",))),
            ]
        return self._disconnect(now, f"Unexpected reply to PSYNC from master: {_shown(line)}")

    def _header(self, line: bytes, now: float) -> list[Effect]:
        if line.startswith(b"-"):
            return self._disconnect(now, f"MASTER aborted replication with an error: {_shown(line[1:])}")
        if line.startswith(b"$EOF:") and len(line) == 5 + MARK_SIZE:
            self._mark, size = line[5:], None
            note = "MASTER <-> REPLICA sync: receiving streamed RDB from master with EOF"
        elif line.startswith(b"$") and line[1:].isdigit() and int(line[1:]) <= SIZE_MAX:
            size = int(line[1:])
            note = f"MASTER <-> REPLICA sync: receiving {size} bytes from master"
        else:
            return self._disconnect(
                now,
                f"Bad protocol from MASTER, the first byte is not '$' (we received '{_shown(line[:64])}'), "
                "are you sure the host and port are right?",
            )
        self.transfer_size, self.transfer_read = size, 0
        self.state = State.TRANSFER
        return [Note("notice", note), Incoming(size)]

    def _transfer(self) -> list[Effect] | None:
        data = self._buffer
        if self.transfer_size is not None:
            end = self.transfer_size - self.transfer_read
            if len(data) < end:
                return self._take(data, b"") if data else None
            return self._complete(data[:end], data[end:])
        end = data.find(self._mark)
        if end >= 0:
            return self._complete(data[:end], data[end + MARK_SIZE :])
        safe = len(data) - MARK_SIZE + 1  # the end mark may start after this position
        return self._take(data[:safe], data[safe:]) if safe > 0 else None

    def _take(self, data: bytes, rest: bytes) -> list[Effect]:
        self._buffer = rest
        self.transfer_read += len(data)
        return [Chunk(data)]

    def _complete(self, data: bytes, rest: bytes) -> list[Effect]:
        effects: list[Effect] = list(self._take(data, rest)) if data else []
        self._buffer = rest
        self.state = State.LOADING
        return [*effects, Transferred()]

    def _go_online(self, now: float, offset: int) -> list[Effect]:
        self.state = State.CONNECTED
        self.online_once = True
        self._was_down = self.seconds_down(now)
        self.down_since, self.up_since = None, now
        self.last_io = self.streamed = self._ack_sent_at = self._stable_since = now
        self._pause = self.settings.pauses[0]
        self._logged_failure = ""
        data, self._buffer = self._buffer, b""
        effects: list[Effect] = [Online(), Send(acknowledgement(offset))]
        return [*effects, Streamed(data)] if data else effects

    def _disconnect(self, now: float, reason: str) -> list[Effect]:
        """Close the connection. Reconnect at once if the link was up, otherwise after a delay."""
        was_up = self.state is State.CONNECTED
        if was_up or (self.down_since is None and self.online_once):
            self.down_since = now
        if was_up:
            self.up_since, self.attempts = None, 0
        self.state = State.CONNECT
        self._buffer = b""
        if was_up:
            self._retry_at = now
        else:
            self._retry_at = now + self._pause
            self._pause = min(self._pause * 2, self.settings.pauses[1])
        effects: list[Effect] = [Hangup()]
        if reason != self._logged_failure:
            effects.append(Note("warning", reason))
        self._logged_failure = "" if was_up else reason
        return effects


_SILENT: Final = {
    State.CONNECTING: "Timeout connecting to the MASTER...",
    State.PING: "Timeout connecting to the MASTER...",
    State.GREETING: "Timeout connecting to the MASTER...",
    State.PSYNC: "Timeout connecting to the MASTER...",
    State.HEADER: "Timeout receiving bulk data from MASTER... If the problem persists try to set the 'repl-timeout' "
    "parameter in redis.conf to a larger value.",
    State.TRANSFER: "Timeout receiving bulk data from MASTER... If the problem persists try to set the 'repl-timeout' "
    "parameter in redis.conf to a larger value.",
    State.CONNECTED: "MASTER timeout: no data nor PING received...",
}


def acknowledgement(offset: int, aof_offset: int | None = None) -> bytes:
    """REPLCONF ACK with the applied offset and the offset fsynced to the AOF (``aof_offset``)."""
    words: Sequence[bytes] = (b"REPLCONF", b"ACK", b"%d" % offset)
    if aof_offset is not None:
        words = (*words, b"FACK", b"%d" % aof_offset)
    return pack_request(tuple(words))


def _is_id(word: bytes) -> bool:
    return len(word) == 40 and word.isalnum()


def _shown(data: bytes) -> str:
    return data[:200].decode("ascii", "backslashreplace")
