"""Replays an AOF, without gates, replies or propagation.

A transaction runs only once its EXEC has been read. An unknown command or database, or a value that cannot be stored
(``failed_writes.py``), ends the replay, because continuing would produce different data. Any other command that fails
is counted and skipped, as in Redis.
"""

import re
from typing import TYPE_CHECKING, Any

from ...config.redaction import redact
from ...declaration.spec import Command
from ...errors import ReplyError
from ...persist.rdb.faults import PATH_HASH, more_databases
from ...state.call import save_call
from ...state.ports import DataPlane
from ...state.session import Session
from .failed_writes import describe_loss

if TYPE_CHECKING:
    from ..engine import Engine

_DATABASE_DIGITS = 9
_PATH_HASH_WRITES = ("PHSET", "PHMSET")
_REWRITE_THERE = (
    "load its module if it needs one, or delete it in the server that wrote the AOF, and rewrite the AOF there"
)


class ReplayFault(ValueError):
    """A command that cannot be replayed; ``index`` is its position in the batch. ``remedy`` is set if the file is
    sound, so that cutting it off would be no repair."""

    def __init__(self, index: int, reason: str, remedy: str = "") -> None:
        super().__init__(reason)
        self.index = index
        self.reason = reason
        self.remedy = remedy


class Replay:
    """Replays one AOF. The caller sets the time with ``applying_stream=True``."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        # Marked as a primary, so that commands in scripts are not checked either.
        self._session = Session(id=0, db=engine.keys.databases.open(0), created=engine.time.now, is_primary=True)
        self._session.refresh()
        self._queue: list[list[bytes]] | None = None
        self.commands = 0  #: replayed so far
        self.refused: list[tuple[list[bytes], str]] = []  #: the first few that were answered with an error
        self.refusals = 0

    @property
    def inside_transaction(self) -> bool:
        """Whether a transaction has begun and not ended."""
        return self._queue is not None

    def feed(self, commands: list[list[bytes]]) -> int | None:
        """Run commands in order. Returns the index of an unfinished transaction that starts among them, or None. Raises
        ReplayFault."""
        ctx = self._engine.context  # DEBUG LOADAOF may be running in it
        saved = save_call(ctx)
        try:
            return self._feed(commands)
        finally:
            ctx.restore(saved)

    def feed_bytes(self, fast_path: DataPlane, data: bytes, begin: int) -> tuple[int, int, int]:
        """Let the fast path replay raw bytes. Returns how far it got, the end of the next command, which is for
        ``feed``, and the last annotation that it has passed (``FastPath.replay``). No command may be running. Raises
        ReplayFault."""
        try:
            return fast_path.replay(self._session, data, begin, self._count_failure)
        except LookupError as error:
            raise ReplayFault(0, *error.args) from None

    def _count_failure(self, words: list[bytes], error: ReplyError) -> None:
        self._refuse(self._command(words), words, error)

    def _feed(self, commands: list[list[bytes]]) -> int | None:
        begun: int | None = None
        for index, words in enumerate(commands):
            try:
                if self._queue is None:
                    if self._is(words, b"MULTI"):
                        self._queue = []
                        begun = index
                    elif not self._is(words, b"EXEC"):  # the fast path may have begun its transaction
                        self._execute(words)
                elif self._is(words, b"EXEC"):
                    queue, self._queue, begun = self._queue, None, None
                    for queued in queue:
                        self._execute(queued)
                else:
                    self._queue.append(words)
            except LookupError as error:
                raise ReplayFault(index, *error.args) from None
        return begun

    def forget_transaction(self) -> None:
        """Discard the unfinished transaction at the end of the AOF."""
        self._queue = None

    @staticmethod
    def _is(words: list[bytes], name: bytes) -> bool:
        return len(words) == 1 and words[0].upper() == name

    def _execute(self, words: list[bytes]) -> None:
        self.commands += 1
        session, words = self._session, _translated(words)
        command = self._command(words)
        ctx = self._engine.context
        ctx.begin_request(session)
        ctx.inside = 1  # nothing may block
        ctx.command, ctx.words = command, words
        reply: Any
        try:
            if not command.fewest <= len(words) <= command.most:
                raise command.arity_error()
            reply = command.run(ctx, words)
        except ReplyError as error:
            reply = error.as_reply()
        ctx.db.dirty += ctx.dirty
        if isinstance(reply, ReplyError):
            self._refuse(command, words, reply)

    def _command(self, words: list[bytes]) -> Command:
        """The command of these words, which may have been renamed since. Raises LookupError."""
        command = self._engine.commands.look_up(words) or self._engine.commands.names.table.get(
            words[0].decode("latin-1").lower()
        )
        if command is None:
            shown = words[0][:64].decode("utf-8", "backslashreplace")
            if shown.upper() in _PATH_HASH_WRITES and len(words) > 1:
                key = redact(self._engine.config, repr(words[1][:64]))
                raise LookupError(f"The key {key} is {PATH_HASH},", "delete it in Valkey, and rewrite the AOF there")
            is_of_module = re.fullmatch(rb"\w+\.[\w.]+", words[0])
            raise LookupError(f"Unknown command '{shown}'", "load its module with --loadmodule" if is_of_module else "")
        if command.subcommands and len(words) > 1:
            if words[1].lower() not in command.subcommands:
                shown = b" ".join(words[:2])[:64].decode("utf-8", "backslashreplace")
                raise LookupError(f"Unknown command '{shown}'", "rewrite the AOF in the server that wrote it")
            return command.subcommands[words[1].lower()]
        return command

    def _refuse(self, command: Command, words: list[bytes], error: ReplyError) -> None:
        needed = _database_needed(command, words)
        if needed >= len(self._engine.keys.databases):
            raise LookupError(f"Unknown database {needed}", more_databases(self._engine.config, needed))
        if command.name == "select":
            raise LookupError(f"Unknown database {words[-1][:20].decode('utf-8', 'backslashreplace')}")
        if loss := describe_loss(self._engine.config, command, words, error):
            raise LookupError(loss, _REWRITE_THERE)
        if self._engine.config.propagation_error_behavior == "panic":
            raise LookupError(f"{error.text}: command '{command.name}' failed")
        self.refusals += 1
        if len(self.refused) < 3:
            self.refused.append((words, error.text))


def _translated(words: list[bytes]) -> list[bytes]:
    """Valkey's CLUSTER FLUSHSLOT does what Redis's TRIMSLOTS does. All other commands stay as they are."""
    if len(words) > 2 and words[0].upper() == b"CLUSTER" and words[1].upper() == b"FLUSHSLOT":
        return [b"TRIMSLOTS", b"RANGES", b"1", words[2], words[2]]
    return words


def _database_needed(command: Command, words: list[bytes]) -> int:
    """The highest database that a command names; 0 if it names none."""
    match command.name:
        case "select" | "swapdb":
            named = words[1:]
        case "move":
            named = words[2:]
        case "copy":
            named = words[3:]
        case _:
            named = []
    return max((int(word) for word in named if word.isdigit() and len(word) <= _DATABASE_DIGITS), default=0)
