"""The command that is running: its client, its arguments and what it has changed so far."""

from ..declaration.spec import Command
from ..extensions import SharedField
from ..keyspace.database import Database
from .session import Session

#: Requests to propagate, each with the number of its database.
type Effects = list[tuple[int, list[bytes]]]
type SavedCall = tuple[Session, Database, Command, list[bytes], int, Effects | None, int]


class Call:
    """One instance serves all commands of an engine. Parts see this class; commands see its subclass ``Context``."""

    __slots__ = (
        "client",
        "command",
        "db",
        "dirty",
        "effects",
        "in_script",
        "inside",
        "now",
        "opened",
        "script_resp3",
        "session",
        "words",
    )

    session: SharedField[Session]
    db: SharedField[Database]
    command: SharedField[Command]
    words: SharedField[list[bytes]]

    def __init__(self) -> None:
        self.now: SharedField[int] = 0  #: Unix milliseconds
        #: the client that gets the reply; None in timers and bus events
        self.client: SharedField[Session | None] = None
        self.dirty: SharedField[int] = 0  #: the number of changes
        self.effects: SharedField[Effects | None] = None  #: propagated instead of the request
        self.inside: SharedField[int] = 0  #: nesting depth: positive in EXEC or a script, where nothing may block
        self.in_script: SharedField[bool] = False
        #: while a third-party command runs: the keys it may have changed, True if that is certain and not touched yet
        self.opened: dict[bytes, bool] | None = None
        self.script_resp3: SharedField[bool | None] = None  #: the protocol of the running script (``redis.setresp``)

    @property
    def applying_stream(self) -> bool:
        """Whether the command comes from an AOF or a primary. It must then be applied exactly, and no key is
        expired."""
        return not self.db.now

    @property
    def resp3(self) -> bool:
        """Whether the reply is sent in RESP3: to the client, or to the script that makes the call."""
        return self.session.resp3 if self.script_resp3 is None else self.script_resp3

    def begin_request(self, session: Session) -> None:
        """Start with no changes. If the command makes one, its request is propagated."""
        self.session = session
        self.db = session.db
        self.dirty = self.inside = 0
        self.effects = None

    def begin_nested(self) -> Effects | None:
        """Start a command inside a request, with no changes. Returns the effects of the command before."""
        outer = self.effects
        self.dirty, self.effects = 0, None
        return outer

    def end_nested(self, outer_dirty: int, outer_effects: Effects | None) -> None:
        """Return to the outer command. If the inner one has changed something, only that one is propagated."""
        self.effects = (outer_effects or []) if self.dirty else outer_effects
        self.dirty += outer_dirty

    def propagate_only_effects(self) -> Effects:
        """Do not propagate the request itself. Returns the list of what is propagated instead."""
        if self.effects is None:
            self.effects = []
        return self.effects

    @property
    def propagates_nothing(self) -> bool:
        """Whether the request itself is not propagated, and nothing has taken its place yet."""
        return self.effects == []

    def propagate_nothing(self) -> None:
        """Propagate neither the request nor its effects so far."""
        self.effects = []

    def restore(self, saved: SavedCall) -> None:
        """Return to an interrupted command."""
        self.session, self.db, self.command, self.words, self.dirty, self.effects, self.inside = saved


def save_call(call: Call) -> SavedCall:
    """The state that ``Call.restore`` needs after other commands have run."""
    return call.session, call.db, call.command, call.words, call.dirty, call.effects, call.inside


def switch_call(call: Call, session: Session, db: Database, command: Command, words: list[bytes]) -> SavedCall:
    """Interrupt the running command with one that may not block. Returns the state to restore."""
    saved = save_call(call)
    call.restore((session, db, command, words, 0, None, 1))
    return saved
