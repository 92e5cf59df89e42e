"""Scripts that exceed ``busy-reply-threshold``.

The sandbox calls ``check_interruption`` every few milliseconds. Past the threshold each call serves other clients,
which get BUSY for everything but the commands that can stop the script.
"""

from typing import TYPE_CHECKING, Final

from ...config import Config
from ...errors import ReplyError
from ..batch_time import BatchTime
from ..call import Call, save_call
from ..observers.blocking import BlockedClients
from ..observers.push_messages import Messages
from ..readiness import Readiness
from ..replication.propagation import Propagation
from ..world import World
from .calls import NEEDS_TRANSACTION

if TYPE_CHECKING:
    from .calls import ScriptCalls
    from .running import Running

BUSY_EVAL: Final = ReplyError("BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.")
BUSY_FUNCTION: Final = ReplyError(
    "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
)
_NOT_BUSY: Final = ReplyError("NOTBUSY No scripts in execution right now.")
_UNKILLABLE: Final = ReplyError(
    "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script "
    "termination or kill the server in a hard way using the SHUTDOWN NOSAVE command."
)
_FROM_PRIMARY: Final = ReplyError(
    "UNKILLABLE The busy script was sent by a master instance in the context of replication and cannot be killed."
)
_LOAD_TIMEOUT: Final = b"ERR FUNCTION LOAD timeout"
#: How long the code of a library may run when it is loaded.
LOAD_SECONDS: Final = 0.5


class Overtime:
    """Enforces the time limit of the running script."""

    def __init__(
        self,
        config: Config,
        world: World,
        call: Call,
        readiness: Readiness,
        time: BatchTime,
        propagation: Propagation,
        waiting: BlockedClients,
        messages: Messages,
        calls: ScriptCalls,
    ) -> None:
        self._config = config
        self._world = world
        self._call = call
        self._readiness = readiness
        self._time = time
        self._propagation = propagation
        self._waiting = waiting
        self._messages = messages
        self._calls = calls

    def check_interruption(self) -> bytes | None:
        """None to let the script continue, or the error that stops it."""
        run = self._calls.running
        if run is None:
            return None
        if run.needs_transaction:
            return NEEDS_TRANSACTION.text.encode()
        seconds = self._time.stopwatch() - run.started
        if run.library is not None:
            return _LOAD_TIMEOUT if seconds > LOAD_SECONDS and not run.no_time_limit else None
        if self._readiness.busy is None and not run.killed:
            threshold = self._config.busy_reply_threshold
            if not threshold or seconds * 1000 < threshold:
                return None
            if run.may_become_transaction:  # a transaction takes turns with other clients
                self._calls.stop_for_transaction(run)
                return NEEDS_TRANSACTION.text.encode()
            self._begin(run, seconds)
        if self._readiness.busy is not None:
            self._serve_others()
        if run.killed:
            kind = "FUNCTION" if run.is_function else "SCRIPT"
            return f"ERR Script killed by user with {kind} KILL...".encode()
        return None

    def _begin(self, run: Running, seconds: float) -> None:
        self._readiness.set_busy(BUSY_FUNCTION if run.is_function else BUSY_EVAL)
        kind = "FUNCTION" if run.is_function else "SCRIPT"
        self._world.log(
            "warning",
            f"Slow script detected: still in execution after {seconds * 1000:.0f} milliseconds. You can try killing "
            f"the script using the {kind} KILL command. Script name is: {run.name}.",
        )

    def end(self) -> None:
        """The script is over."""
        if self._readiness.busy is not None:
            self._readiness.set_busy(None)

    def _serve_others(self) -> None:
        """Serve other clients, preserving the state of the suspended script."""
        ctx = self._call
        saved = save_call(ctx)
        now, running = self._time.now, self._call.client
        pending, self._propagation.pending = self._propagation.pending, []
        ready, self._waiting.ready = self._waiting.ready, {}
        try:
            with self._messages.set_aside():
                self._world.serve_others()
        finally:
            ctx.restore(saved)
            self._propagation.pending = pending + self._propagation.pending
            self._waiting.ready = ready | self._waiting.ready
            self._time.begin(now)
            self._call.client = running
            self._calls.mark_stale()

    def kill(self, *, function: bool) -> None:
        """SCRIPT KILL and FUNCTION KILL: stop the script at its next check. Raises ReplyError if it cannot be
        killed."""
        run = self._calls.running
        if run is None:
            raise _NOT_BUSY
        if run.session.is_primary:
            raise _FROM_PRIMARY
        if run.wrote:
            raise _UNKILLABLE
        if function is not run.is_function:
            raise BUSY_FUNCTION if run.is_function else BUSY_EVAL
        run.killed = True

    def abandon(self) -> None:
        """Stop the script for an interrupt of an in-process engine, even if it has written."""
        if self._calls.running is not None:
            self._calls.running.killed = True
