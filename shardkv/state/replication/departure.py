"""A cluster node that is about to stop lets its clients move to other nodes first.

A cluster client learns of a change only when it reads the slot map, and some do that only every few seconds. Until then
it would dial a closed port. So a node that is in use has all nodes take it off their slot maps, and keeps answering as
any replica does. It never redirects a READONLY client's reads, because MOVED makes some libraries forget the primary.

A node is *in use* while clients that a new slot map can move send requests with keys, or PUBLISH, to it. The last
request of each connection tells that. Monitoring, probes, other nodes, ``shardkv-admin`` and clients that have not
logged in do not count. Nor do idle subscribers, blocked readers, the clients of the endpoint ports, and those of
``cluster-proxy`` that have read no slot map, because nothing but a closed connection makes them move.
"""

from typing import Final

from ..clients.reserve import is_privileged
from ..clients.sessions import Sessions
from ..dispatch import Commands
from ..late_modules import orders
from ..session import Session
from ..sharding.sharding import Sharding, identity_of
from ..statistics.stats import Stats

#: A node is no longer in use after this many milliseconds without a request.
QUIET_MS: Final = 2000
#: The commands that count as use although they have no keys.
_WITHOUT_KEYS: Final = frozenset({"exec", "multi", "publish", "wait", "waitaof"})


class Departure:
    """Watches the use of a node. Times are Unix milliseconds."""

    def __init__(self, stats: Stats, sessions: Sessions, commands: Commands, sharding: Sharding) -> None:
        self._stats = stats
        self._sessions = sessions
        self._commands = commands
        self._sharding = sharding
        self._redirections = 0
        self._used_at = 0
        self._is_announced = False

    def begin(self) -> None:
        """A shutdown begins."""
        self._redirections = self._stats.errors.get("MOVED", 0)

    def note_closed(self, session: Session) -> None:
        """A client has disconnected. Some applications open a connection for each request."""
        if self._sharding.cluster is not None and self._uses(session):
            self._used_at = max(self._used_at, session.last_seen)

    def watch(self, now: int) -> bool:
        """Return whether the node is in use. If it is, take it off the slot maps."""
        if self._sharding.cluster is None:
            return False
        # The counter also shows the clients that have sent another request since their redirection.
        before, self._redirections = self._redirections, self._stats.errors.get("MOVED", 0)
        users = filter(self._uses, self._sessions.values())
        used = (now if _will_be_redirected(session) else session.last_seen for session in users)
        self._used_at = now if self._redirections > before else max(self._used_at, max(used, default=0))
        is_in_use = now < self._used_at + QUIET_MS
        if is_in_use:
            self.announce()
        return is_in_use

    def _uses(self, session: Session) -> bool:
        """Whether a connection is that of a cluster client, by its last request."""
        if session.is_primary or session.mode.hides_cluster or is_privileged(session) or not session.authenticated:
            return False
        if session.mode.forwards and identity_of(session) not in self._sharding.map_readers:
            return False
        command = self._commands.names.table.spellings.get(session.last_command.encode())
        return command is not None and (bool(command.keys) or command.name in _WITHOUT_KEYS)

    @property
    def can_move_clients(self) -> bool:
        """Whether other nodes serve all slots."""
        cluster = self._sharding.cluster
        return cluster is not None and not cluster.view.me.slots and not self.leaves_clients_nowhere

    @property
    def leaves_clients_nowhere(self) -> bool:
        """Whether clients have nowhere to go. A node that has been removed remembers its cluster. One that has just
        been elected does not serve yet, and could not hand over yet either. A replica whose primary has exited does
        not stay to be elected, since the whole cluster may be stopping."""
        cluster = self._sharding.cluster
        if cluster is None or cluster.view.me.slots:
            return False
        primary = cluster.machine.liveness().get(cluster.view.me.primary or "")
        if primary is not None and not primary.connected:
            return True
        return cluster.view.state != "ok" and self._sharding.former_view is None

    def announce(self) -> None:
        """Have all nodes take this one off their slot maps, and its primary hand over to another replica."""
        self._announce(is_stopping=True)

    def cancel(self) -> None:
        """The node keeps running, so its clients may return."""
        self._announce(is_stopping=False)

    def _announce(self, *, is_stopping: bool) -> None:
        if self._sharding.cluster is not None and self._is_announced != is_stopping:
            self._is_announced = is_stopping
            self._sharding.cluster.order(orders.AnnounceStop(is_stopping))


def _will_be_redirected(session: Session) -> bool:
    """Whether a client has a blocked or postponed request that gets MOVED when this node hands over."""
    return session.held and not (session.readonly or session.mode.forwards)
