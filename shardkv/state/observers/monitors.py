"""MONITOR: clients that are sent every request."""

from collections.abc import Sequence

from ...declaration.flags import Flags
from ...declaration.redaction import redacted
from ...declaration.spec import Command
from ...observation.monitor_line import line
from ..batch_time import BatchTime
from ..call import Call
from ..readiness import CheckReason, Readiness
from ..session import STEPS, Session
from .push_messages import Messages


class Monitors:
    """The monitoring clients of one engine."""

    def __init__(self, call: Call, readiness: Readiness, time: BatchTime, messages: Messages) -> None:
        self._call = call
        self._readiness = readiness
        self._time = time
        self._messages = messages
        self.sessions: dict[int, Session] = {}

    def add(self, session: Session) -> None:
        """Start sending all requests to a client."""
        session.monitoring = True
        session.refresh()
        self.sessions[session.id] = session
        self._readiness.require_checks(CheckReason.MONITORED, bool(self.sessions))

    def remove(self, session: Session) -> None:
        """Stop sending requests to a client."""
        if self.sessions.pop(session.id, None) is not None:
            session.monitoring = False
            session.refresh()
            self._readiness.require_checks(CheckReason.MONITORED, bool(self.sessions))

    def show(self, session: Session, command: Command, words: Sequence[bytes], *, leaves: bool = False) -> None:
        """Send a request to the monitors, unless it is an administrative command. Those of the endpoint port see one
        that ``leaves`` this node as its client has sent it; the others see the parts of it that run here."""
        if command.flags & Flags.ADMIN or self._readiness.loading:
            return
        if self._call.in_script and not command.runs_script:
            source = "lua"
        elif session.unix_socket:
            source = f"unix:{session.local_address.removesuffix(':0')}"
        else:
            source = session.address
        shown = line(self._time.now / 1000, session.db.index, source, redacted(command.name, words))
        is_part = not leaves and (
            session.address == STEPS or (session.blocked is not None and session.blocked.elsewhere)
        )
        for monitor in list(self.sessions.values()):
            if not (is_part if monitor.mode.hides_cluster else leaves):
                self._messages.push(monitor, shown)

    def show_call(self, database: int, command: Command, words: Sequence[bytes]) -> None:
        """Send the monitors of the endpoint port a command of a script that runs as a transaction."""
        if not command.flags & Flags.ADMIN:
            shown = line(self._time.now / 1000, database, "lua", redacted(command.name, words))
            for monitor in [each for each in self.sessions.values() if each.mode.hides_cluster]:
                self._messages.push(monitor, shown)
