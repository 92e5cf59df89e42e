"""What a replica has received from its primary and not applied yet."""

from ...extensions import SharedField
from ...resp.parser import RequestParser
from ..session import Session


class Upstream:
    """``session`` represents the primary as a client. Its selected database outlives the link."""

    __slots__ = (
        "ack_wanted",
        "announced",
        "awaits_exec",
        "fsynced",
        "half",
        "held",
        "parser",
        "paused",
        "raw",
        "raw_size",
        "received",
        "session",
    )

    def __init__(self, session: Session) -> None:
        self.session: SharedField[Session] = session
        session.reply_off = True
        session.refresh()
        self.ack_wanted = False
        self.fsynced: SharedField[int | None] = None  #: a recent ``Transport.aof_offset``, for the compiled rounds
        self.restart()

    def restart(self) -> None:
        """Discard unapplied data: a new link sends them again."""
        self.parser = RequestParser()
        self.half: SharedField[bytes] = b""  #: the start of a request that the fast path will apply
        self.raw: list[bytes] = []  #: bytes given to the parser and not applied yet
        self.raw_size: SharedField[int] = 0
        self.awaits_exec = False  #: ``raw`` is not parsed: it begins a long transaction that the fast path will apply
        self.held: list[list[bytes]] = []  #: an unfinished transaction, or requests received during a pause
        self.paused: SharedField[bool] = False  #: ``held`` waits for the end of a pause
        self.announced = False  #: the primary has been told which copy this is
        self.received: SharedField[int] = 0  #: bytes since the link came up

    @property
    def unapplied(self) -> int:
        """The number of received bytes that are not applied yet."""
        return self.raw_size + len(self.half)

    def want_ack(self) -> None:
        """REPLCONF GETACK is running."""
        self.ack_wanted = True
