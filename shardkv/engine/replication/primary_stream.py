"""Applies a primary's replication stream on a replica.

A transaction is applied only once its EXEC has arrived, so the offset is always between commands or transactions.
Applied bytes are passed on unchanged to sub-replicas. Nothing is applied during CLIENT PAUSE.

An unknown command or option means that the primary is newer and the data have diverged. So does a value that cannot be
stored (``failed_writes.py``). The replica then drops the link, and requests a full synchronization.

While the stream is applied, no key counts as expired, all slots count as served, and the gates refuse nothing.
"""

from typing import TYPE_CHECKING, Final

from ...config.redaction import redact
from ...errors import ReplyError
from ...resp.parser import RequestParser
from ...resp.sizes import request_size
from ...state.clients.transactions import QueuedFailure
from ...state.replication.upstream import Upstream
from .failed_writes import describe_loss

if TYPE_CHECKING:
    from ..engine import Engine

#: The longest incomplete request or transaction that is kept for the fast path. It is copied each time more of it
#: arrives. A longer transaction collects in pieces until its end is among them.
_HALF_MOST: Final = 1 << 16
_NO_WRITES: Final = (b"PING", b"REPLCONF")
_MULTI: Final = b"MULTI"
_OPENING: Final = b"*1\r\n$5\r\nMULTI\r\n"
_EXEC: Final = b"*1\r\n$4\r\nEXEC\r\n"
_ENDS: Final = frozenset((b"EXEC", b"DISCARD"))
#: Prefixes of errors for a command that is not understood, as opposed to one that does not fit the data.
_NOT_UNDERSTOOD: Final = (
    "ERR unknown command",
    "ERR unknown subcommand",
    "ERR wrong number of arguments",
    "ERR syntax error",
    "ERR Unsupported option",
    "ERR DB index is out of range",
)
#: Commands whose failure changes no data, or happened on the primary too.
_NO_MATTER: Final = frozenset((b"REPLCONF", b"EVAL", b"EVALSHA"))


class StreamFault(Exception):
    """The replication stream is malformed; ``str()`` is the reason."""


class CannotLog(Exception):
    """The disk refuses writes, so this replica of a cluster does not follow its primary for now."""


class Diverged(StreamFault):
    """The primary has sent a command that this node does not understand, or a value that it cannot store."""


class PrimaryFeed:
    """Applies received bytes. All state between two calls is in ``Upstream``."""

    def __init__(self, engine: Engine, upstream: Upstream) -> None:
        self._engine = engine
        self._upstream = upstream
        self.session = upstream.session
        self._asked_at: int | None = None  #: the offset before the last GETACK

    def feed(self, data: bytes) -> None:
        """Apply the complete commands and transactions, and answer the last GETACK among them. Raises StreamFault,
        CannotLog, or Diverged after applying everything before the unknown command."""
        self._feed(data)
        if self._asked_at is not None:
            self._engine.replication.acknowledge(self._asked_at)
            self._asked_at = None

    def _feed(self, data: bytes) -> None:
        self._upstream.received += len(data)
        awaited = self._upstream.awaits_exec
        if awaited and not (data := self._collect(data)):
            return
        data = self._upstream.half + data
        self._upstream.half = b""
        at = 0
        while at < len(data) and self._engine.fast_path is not None:
            if self._upstream.held and not self._upstream.paused and (end := data.find(_EXEC, at)) >= 0:
                # Parse only to the transaction's end, so that the fast path gets what follows it.
                self._take(data[at : end + len(_EXEC)])
                at = end + len(_EXEC)
                if self._upstream.half:  # those bytes were part of an argument
                    data, at, self._upstream.half = self._upstream.half + data[at:], 0, b""
                continue
            if not self._at_boundary:
                break
            self._check_disk()
            done, end, asked_at = self._engine.fast_path.follow_primary(self.session, data, at, self.handle_failure)
            if asked_at is not None:
                self._asked_at = asked_at
            if end == 0 and len(data) - done <= _HALF_MOST:
                self._upstream.half = data[done:]
                return
            # If the awaited EXEC was part of an argument, the parser takes over, so that nothing is scanned again.
            if end == 0 and data.startswith(_OPENING, done) and (done or not awaited):
                self._upstream.raw, self._upstream.raw_size = [data[done:]], len(data) - done
                self._upstream.awaits_exec = True
                return
            if end <= 0:
                at = done
                break
            self._take(data[done:end])  # the fast path does not handle this request
            at = end
        if at < len(data) or not data:
            self._take(data[at:])

    def _collect(self, data: bytes) -> bytes:
        """Add a piece to a long transaction. Returns all that has collected if it may be complete, else nothing."""
        upstream = self._upstream
        last = upstream.raw.pop()
        seam = last[-len(_EXEC) :] + data[: len(_EXEC)]
        upstream.raw += [last, data] if len(data) >= len(_EXEC) else [last[: -len(_EXEC)], seam]
        upstream.raw_size += len(data)
        if _EXEC not in seam and _EXEC not in data:
            return b""
        data = b"".join(upstream.raw)
        upstream.raw, upstream.raw_size, upstream.awaits_exec = [], 0, False
        return data

    @property
    def _at_boundary(self) -> bool:
        """Whether the stream is at a request boundary, and may be applied at once."""
        engine = self._engine
        quiet = engine.readiness.pausing.until is None and not engine.observers.monitors.sessions
        return quiet and not self._upstream.raw_size and self.session.queue is None

    def _take(self, data: bytes) -> None:
        self._upstream.raw.append(data)
        self._upstream.raw_size += len(data)
        self._upstream.held += self._upstream.parser.feed(data)
        self._upstream.paused = self._must_wait()
        if not self._upstream.paused:
            self._resume()
        if self._upstream.parser.fault is not None:
            raise StreamFault(self._upstream.parser.fault)
        if not self._upstream.held and 0 < self._upstream.raw_size <= _HALF_MOST and self._engine.fast_path is not None:
            self._upstream.half = b"".join(self._upstream.raw)  # of one request
            self._upstream.raw = []
            self._upstream.raw_size = 0
            self._upstream.parser = RequestParser()

    def _must_wait(self) -> bool:
        """A pause of writes lets pings through. Otherwise a primary with quorum durability would find that no replica
        follows it, and fail over."""
        pausing = self._engine.readiness.pausing
        if pausing.until is None:
            return False
        return not pausing.writes_only or any(words[0].upper() not in _NO_WRITES for words in self._upstream.held)

    def _resume(self) -> None:
        requests = self._upstream.held
        whole = _complete_count(requests)
        self._upstream.held = requests[whole:]
        if whole:
            del requests[whole:]
            rest = self._upstream.parser.pending + sum(map(request_size, self._upstream.held))
            self._apply(requests, self._upstream.raw_size - rest)

    def _apply(self, requests: list[list[bytes]], size: int) -> None:
        """Run requests that were encoded in ``size`` bytes, and pass those bytes on."""
        replication, time = self._engine.replication, self._engine.time
        self._check_disk()
        time.begin(time.now, applying_stream=True)
        try:
            self._run(requests, replication.history.offset + size)
        finally:
            time.begin(time.now)
        data = b"".join(self._upstream.raw)
        self._upstream.raw = [data[size:]]
        self._upstream.raw_size -= size
        replication.pass_on(data[:size])

    def _check_disk(self) -> None:
        if self._engine.readiness.cannot_log:
            raise CannotLog

    def _run(self, requests: list[list[bytes]], end: int) -> None:
        engine = self._engine
        session = self.session
        asked = None
        for at, words in enumerate(requests):
            answer = engine.answer(session, words)
            if isinstance(answer, ReplyError):
                self.handle_failure(words, answer)
            elif type(answer) is list and len(words) == 1:  # EXEC's
                for reply in answer:
                    if isinstance(reply, ReplyError):
                        self.handle_failure(words, reply)
            if self._upstream.ack_wanted:
                self._upstream.ack_wanted = False
                asked = at
        if asked is not None:
            self._asked_at = end - sum(map(request_size, requests[asked:]))
        session.commands += len(requests)
        session.last_seen = engine.time.now

    def handle_failure(self, words: list[bytes], error: ReplyError) -> None:
        """A command failed here. Raises Diverged if it is not understood, or if its value cannot be stored."""
        replication, config = self._engine.replication, self._engine.config
        if isinstance(error, QueuedFailure):
            words = error.words
        command = self._engine.commands.look_up(words)
        if command is not None and command.name == "cluster|setslot":  # Valkey replicates it. It changes no key.
            return
        replication.disagreed(words, error)
        loss = None if command is None else describe_loss(config, command, words, error)
        if loss or (error.text.startswith(_NOT_UNDERSTOOD) and words[0].upper() not in _NO_MATTER):
            if self.session.queue is not None:
                self._engine.answer(self.session, [b"DISCARD"])
            replication.mark_diverged()
            shown = words[0][:64].decode("utf-8", "backslashreplace")
            reason = loss or f"'{shown}' failed with '{redact(config, error.text[:200])}'"
            raise Diverged(
                f"This node cannot follow its primary, which may be of a newer version: {reason}. It requests a full "
                "sync and cannot be promoted until that is done."
            )


def _complete_count(requests: list[list[bytes]]) -> int:
    """The number of complete requests: all, or those before a MULTI whose EXEC has not arrived."""
    opened = -1
    for at, words in enumerate(requests):
        if len(words) == 1:
            name = words[0].upper()
            if name == _MULTI:
                if opened < 0:
                    opened = at
            elif name in _ENDS:
                opened = -1
    return len(requests) if opened < 0 else opened
