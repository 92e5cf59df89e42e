"""Processes one request, like Redis's ``processCommand``.

It looks up the command, passes it through the gates (``gates.py``), runs it (``state/dispatch.py``) and appends the
encoded reply to ``session.out``.
"""

from typing import Any

from ..errors import ReplyError
from ..resp.encoder import respond
from ..resp.replies import NO_REPLY
from ..state.client_pause import POSTPONED
from ..state.context import Context
from ..state.session import Session
from .gates import check, reject
from .http_guard import HttpGuard


class Processor:
    """Runs single requests for an ``Engine``."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._commands = context.commands
        self._observers = context.observers
        self._replication = context.replication
        self._statistics = context.statistics
        self._time = context.time
        self._http = HttpGuard(context.world)

    def perform(self, session: Session, words: list[bytes]) -> None:
        """Run one request through the gates and append its encoded reply."""
        queue, commands_before = session.queue, session.commands
        reply = self.answer(session, words)
        if reply is POSTPONED:
            return
        if session.is_replica and reply is not NO_REPLY:
            self._replication.downstream.answered(session)
            return
        ran = session.commands != commands_before
        if ran and (session.bulky or self._statistics.instruments.measures_each_request):
            self._statistics.instruments.log_large_request(session, words)
        if reply is not NO_REPLY and not session.reply_off and not session.reply_skip:
            before = len(session.out)
            respond(session.out, reply, session.resp3)
            if ran:
                self._statistics.instruments.log_large_reply(
                    session, words, reply, sum(map(len, session.out[before:])), queue
                )
        if self._observers.messages.held is not None:
            self._observers.messages.replied()
        if session.plain:
            return
        if session.reply_skip:
            # CLIENT REPLY SKIP silences itself and the command after it.
            session.reply_skip -= 1
            session.refresh()
        tracking = session.tracking
        if tracking is not None and tracking.caching and session.queue is None:
            # CLIENT CACHING covers the next command or transaction; other CLIENT subcommands do not use it up.
            command = self._commands.look_up(words)
            if command is None or command.parent != "client":
                tracking.caching = False
                session.refresh()

    def answer(self, session: Session, words: list[bytes]) -> Any:
        """Run one request through the gates. Returns the unencoded reply, or POSTPONED."""
        command = self._commands.look_up(words)
        if command is None:
            session.last_command = "NULL"
            if self._http.closes(session, words[0], self._time.now):
                return NO_REPLY
            return reject(self._context, session, None, self._commands.names.unknown(words))
        session.last_command = command.name
        answer = check(self._context, session, command, words)
        if answer is None:
            return self._commands.call(session, command, words)
        if answer is POSTPONED:
            session.wait_began = self._time.stopwatch()
        return reject(self._context, session, command, answer) if isinstance(answer, ReplyError) else answer
