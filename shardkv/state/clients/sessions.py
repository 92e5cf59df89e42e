"""The connected clients by ID."""

from ..call import Call
from ..session import Session
from ..world import World


class Sessions(dict[int, Session]):
    """In the order in which they connected."""

    def __init__(self, world: World, call: Call) -> None:
        self._world = world
        self._call = call
        self.notable: set[Session] = set()  #: whatever makes ``Session.is_notable`` true adds the session here

    def notable_ones(self) -> set[Session]:
        """The clients that INFO has to look at."""
        self.notable -= {session for session in self.notable if not session.is_notable}
        return self.notable

    def kill(self, session: Session) -> None:
        """Close a client: after its reply if its command is running, otherwise at once."""
        if session is self._call.session:
            session.close_after_reply = True
            session.refresh()
        else:
            self._world.close(session)
