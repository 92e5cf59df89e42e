"""The checks before a command inside a script, in Redis's order (scriptCall)."""

from collections.abc import Callable
from typing import Final

from ...config import Config
from ...declaration.flags import Flags
from ...declaration.spec import Command
from ...errors import OutOfMemory, ReplyError
from ...keyspace.slots import key_slot
from ...scripting.shebang import ScriptFlags
from ..client_pause import POSTPONED
from ..clients.access_control import Access
from ..readiness import NO_DATA, Readiness
from ..replication.replication import Replication
from ..sharding.routing import Routes
from ..sharding.sharding import Sharding
from .running import Running

type Check = Callable[[Running, Command, list[bytes]], ReplyError | None]

_NOT_HERE: Final = ReplyError("ERR This Redis command is not allowed from script")
_READ_ONLY: Final = ReplyError("ERR Write commands are not allowed from read-only scripts.")
_FOREIGN: Final = ReplyError("ERR Script attempted to access a non local key in a cluster node")
_MIGRATING: Final = ReplyError("TRYAGAIN Script attempted to write a key that is being migrated")
_LOCKED: Final = ReplyError("TRYAGAIN Script attempted to access an undeclared key that a transaction has locked")
_SCATTERED: Final = ReplyError("ERR Script attempted to access keys that do not hash to the same slot")
_STALE: Final = ReplyError("ERR Can not execute the command on a stale replica")
_DOWN: Final = ReplyError("ERR Script attempted to execute a command while the cluster is down")
_DOWN_READ_ONLY: Final = ReplyError(
    "ERR Script attempted to execute a write command while the cluster is down and readonly"
)


class ScriptChecks:
    """Each check returns an error, or None to let the command run."""

    def __init__(
        self,
        config: Config,
        readiness: Readiness,
        sharding: Sharding,
        access: Access,
        routes: Routes,
        replication: Replication,
    ) -> None:
        self._config = config
        self._readiness = readiness
        self._sharding = sharding
        self._access = access
        self._routes = routes
        self._replication = replication
        self.everything_allowed = False  #: DEBUG SET-DISABLE-DENY-SCRIPTS
        #: enough for a plain session on a node that skips checks
        self.minimal: tuple[Check, ...] = (self.allowed_here, self.read_only)
        self.all: tuple[Check, ...] = (
            self.allowed_here,
            self.fresh_enough,
            self.permitted,
            self.read_only,
            self.gated,
            self.affordable,
            self.local,
        )

    def allowed_here(self, run: Running, command: Command, words: list[bytes]) -> ReplyError | None:
        """Refuse commands with the NOSCRIPT flag."""
        return _NOT_HERE if command.flags & Flags.NOSCRIPT and not self.everything_allowed else None

    def fresh_enough(self, run: Running, command: Command, words: list[bytes]) -> ReplyError | None:
        """On a stale replica, allow only commands with the STALE flag. One without a copy has no keys to show."""
        if command.flags & Flags.STALE or run.session.is_primary:
            return None
        if self._replication.lacks_data_for(command):
            return ReplyError(NO_DATA)
        return _STALE if self.is_stale() else None

    def is_stale(self) -> bool:
        """Whether this replica has lost its primary and may not serve stale data."""
        return bool(
            self._readiness.is_replica and not self._config.replica_serve_stale_data and self._replication.stale
        )

    def permitted(self, run: Running, command: Command, words: list[bytes]) -> ReplyError | None:
        """Apply the caller's permissions."""
        user = run.session.user
        if user is None or user.unrestricted:
            return None
        refusal: ReplyError | None = self._access.refuse(run.session, command, words, script=True)
        return refusal

    def read_only(self, run: Running, command: Command, words: list[bytes]) -> ReplyError | None:
        """Refuse writes in a read-only script."""
        if run.read_only and command.flags & (Flags.WRITE | Flags.MAY_REPLICATE):
            return _READ_ONLY
        return None

    def gated(self, run: Running, command: Command, words: list[bytes]) -> ReplyError | None:
        """Refuse a write on a read-only replica, after a disk error or with too few replicas."""
        if self._readiness.skips_checks or not command.is_write or run.session.is_primary:
            return None
        return self._readiness.write_refusal()

    def affordable(self, run: Running, command: Command, words: list[bytes]) -> ReplyError | None:
        """OOM for a script that started out of memory without ``allow-oom``, unless it has already written."""
        if not run.starved or run.wrote or not command.flags & Flags.DENYOOM:
            return None
        return OutOfMemory()

    def local(self, run: Running, command: Command, words: list[bytes]) -> ReplyError | None:
        """In a cluster a script may use only keys of this node, and by default of one slot. It may not write a
        migrating key, because it cannot wait for the migration."""
        if not self._sharding.routes(run.session) or run.session.is_primary or not command.keys:
            return None
        refusal = self._routes.refusal(run.session, command, words, run.slot)
        if refusal is POSTPONED:
            return _MIGRATING
        if refusal is not None:
            if refusal.text.startswith("CLUSTERDOWN The cluster is down"):
                return _DOWN_READ_ONLY if "read commands" in refusal.text else _DOWN
            # A removed node has no keys, so the script has changed nothing, and a client may run it again elsewhere.
            return refusal if refusal.code == "MOVED" and self._sharding.former_view is not None else _FOREIGN
        locks = self._sharding.locks
        if (locks.holds or locks.keys) and any(locks.covers(words[at]) for at in command.key_positions(words)):
            return _LOCKED
        if self._sharding.cluster is None or run.flags & (ScriptFlags.COMPATIBLE | ScriptFlags.ALLOW_CROSS_SLOT_KEYS):
            return None
        for position in command.key_positions(words):
            slot = key_slot(words[position])
            if run.slot is None:
                run.slot = slot
            elif run.slot != slot:
                return _SCATTERED
        return None
