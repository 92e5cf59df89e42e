"""Where a request belongs in the cluster: the engine's side of ``shardkv.cluster.clients.routing``."""

from typing import Any, Final

from ...cluster.clients.routing import RequestTraits, redirect, refuse_waiting, route
from ...declaration.reach import Reach
from ...declaration.spec import Command
from ...errors import ReplyError
from ...keyspace.slots import key_slot
from ..call import Call
from ..client_pause import POSTPONED
from ..ports import ModulesPort
from ..scripting.store import ScriptStore
from ..session import Blocked, Session
from .locks import EVERYTHING, Claim
from .sharding import Sharding
from .ways import Way, uses_patterns, way_of

#: Core commands that may update the keys which a module's value refers to.
_RENAMES: Final = frozenset({"rename", "renamenx"})
#: Commands that give a slot away or open it, which waits until the slot has no locks.
_MOVES_SLOTS: Final = frozenset({"cluster|setslot"})
#: Commands that tell a migration whether keys are left. They wait likewise: a locked key may be about to be created.
_LISTS_SLOTS: Final = frozenset({"cluster|countkeysinslot", "cluster|getkeysinslot"})
NAMES_A_SLOT: Final = _MOVES_SLOTS | _LISTS_SLOTS
_CROSS_SLOT: Final = ReplyError("CROSSSLOT Keys in request don't hash to the same slot")


class Routes:
    """Whether a request is served here."""

    __slots__ = ("_call", "_modules", "_sharding", "_store")

    def __init__(self, call: Call, sharding: Sharding, store: ScriptStore, modules: ModulesPort) -> None:
        self._call = call
        self._modules = modules
        self._sharding = sharding
        self._store = store

    def admit(self, session: Session, command: Command, words: list[bytes]) -> Any:
        """``refusal`` for a request that is about to run. A postponed one is queued for a retry."""
        refusal = self.refusal(session, command, words)
        if refusal is POSTPONED:
            self._sharding.migrating_keys.hold(session, words, migrate=command.name == "migrate")
        return refusal

    def way(self, session: Session, command: Command, words: list[bytes], *, served: bool) -> Way:
        """See ``way_of``. While a script is busy, this node's own requests get BUSY or stop it."""
        sharding = self._sharding
        if served and self._call.in_script:
            return Way.HERE
        return way_of(sharding, self._store, session, command, words, served=served)

    def stays(self, session: Session, command: Command, words: list[bytes]) -> bool:
        """Whether a request may run here at once."""
        if self._sharding.proxying and self.way(session, command, words, served=True) is not Way.HERE:
            return False
        return self.refusal(session, command, words) is None

    def refusal(self, session: Session, command: Command, words: list[bytes], admitted: int | None = None) -> Any:
        """What Redis Cluster makes of a request's keys: None if they are served here; otherwise a redirection, or
        POSTPONED for a write to migrating keys. EXEC is routed by its queued commands. ``admitted``: the slot of the
        running request, for which its ASKING still holds."""
        if not self._sharding.routes(session):
            return None
        keys = _keys_of(session, command, words)
        if not keys:
            return None
        slot = key_slot(keys[0])
        if self._sharding.served[slot] and not session.asking:
            if self._sharding.cluster is not None:
                for key in keys:
                    if key_slot(key) != slot:
                        return _CROSS_SLOT
                return None
            if not self._sharding.migrating_keys:
                return None
        if self._sharding.migrating_keys.pauses and command.name == "migrate" and not self._call.in_script:
            return POSTPONED
        slots = [slot] if len(keys) == 1 else list(map(key_slot, keys))
        exports = slot in self._sharding.exported and command.name == "migrate" and not self._sharding.migrating_keys
        if exports and slots.count(slot) == len(slots):
            return None
        asking = session.asking or command.asks or slot == admitted
        refusal = (
            None if self._sharding.cluster is None else self._redirect(session, command, keys, slots, words, asking)
        )
        if (
            refusal is not None
            or not self._sharding.migrating_keys
            or (session.queue is not None and command.name != "exec")
        ):
            return refusal
        return POSTPONED if self.writes_migrating(session, command, words) else None

    def queues_anywhere(self, session: Session, command: Command) -> bool:
        """Whether a node that skips checks may queue a command whatever its keys are, since its EXEC may span
        shards."""
        ordinary = (
            command.first == 1 and command.queueable and not command.pinned and command.reach is not Reach.ONE_SLOT
        )
        return ordinary and session.mode.spans

    def writes_migrating(self, session: Session, command: Command, words: list[bytes]) -> bool:
        """Whether a request may write a migrating key that it names, or names a sealed one. In a cluster a script names
        its whole slot."""
        if command.name == "exec":
            return any(self.writes_migrating(session, *queued) for queued in session.queue or ())
        migrating, keys = self._sharding.migrating_keys, _keys_of(session, command, words)
        if migrating.sealed and any(migrating.sealed >> key_slot(key) & 1 for key in keys):
            return True
        if not keys or not self._store.may_write(session, command, words):
            return False
        if command.runs_script and self._sharding.cluster is not None:
            return migrating.in_slot(key_slot(keys[0]))
        # A transaction may select another database first.
        return migrating.touched_by(session, keys, in_any_database=command.name == "copy" or bool(session.queue))

    def may_reach_migrating(self, session: Session, command: Command, words: list[bytes]) -> bool:
        """Whether a request may write a key of a guarded transfer without naming it."""
        migrating = self._sharding.migrating_keys
        if not migrating.guarded:
            return False
        if command.name == "exec":
            return any(self.may_reach_migrating(session, *queued) for queued in session.queue or ())
        if not (command.is_write or (command.runs_script and self._store.may_write(session, command, words))):
            return False
        keys, added = _keys_of(session, command, words), self._modules.added
        if not keys or command.module in added or (command.runs_script and added):
            return True
        if not (command.module or command.runs_script or command.name in _RENAMES):
            return False
        return self._sharding.cluster is None or migrating.in_slot(key_slot(keys[0]))

    def claim(self, session: Session, command: Command, words: list[bytes]) -> Claim:
        """What must not be locked while a request runs. A script or SORT may use any key of its slot."""
        keys: list[bytes] = []
        slots = 0
        for each, request in (session.queue or ()) if command.name == "exec" else ((command, words),):
            named = [request[position] for position in each.key_positions(request)]
            keys += named
            if (each.runs_script or uses_patterns(each, request)) and self._sharding.stands_alone(session):
                slots = EVERYTHING
            elif named and each.checks_permissions:
                slots |= 1 << key_slot(named[0])
            elif each.name in NAMES_A_SLOT:
                slots |= self._slot_to_drain(each, request[2])
            elif not named and each.is_write and each.group != "cluster" and each.parent != "function":
                slots = EVERYTHING
        return Claim(dict.fromkeys(keys), slots)

    def _slot_to_drain(self, command: Command, word: bytes) -> int:
        """The set of slots for one of ``NAMES_A_SLOT``."""
        cluster = self._sharding.cluster
        if cluster is None or not word.isdigit() or len(word) > 5:
            return 0
        return 1 << int(word) if command.name in _MOVES_SLOTS or int(word) in cluster.view.migrating else 0

    def waiting_refusal(self, session: Session, blocked: Blocked) -> ReplyError | None:
        """The error for a client blocked on a slot that is no longer served here, or None."""
        assert self._sharding.cluster is not None
        if self._sharding.stands_alone(session):
            return None
        cluster = self._sharding.cluster
        asker = RequestTraits(write=blocked.command.is_write, readonly=session.readonly, tls=session.secure)
        return refuse_waiting(cluster.view, cluster.machine.settings, key_slot(next(iter(blocked.keys))), asker)

    def split_refusal(self, session: Session, blocked: Blocked) -> ReplyError | None:
        """The error for a client that blocks on keys of several slots, when this node no longer serves them all."""
        keys = _keys_of(session, blocked.command, blocked.words)
        return _CROSS_SLOT if len(set(map(key_slot, keys))) > 1 else None

    def _redirect(
        self, session: Session, command: Command, keys: list[bytes], slots: list[int], words: list[bytes], asking: bool
    ) -> ReplyError | None:
        """The full routing decision, for slots that are not marked as served."""
        assert self._sharding.cluster is not None
        cluster = self._sharding.cluster
        database = session.db
        if (former := self._sharding.former_view) is not None and (owner := former.owner_of(slots[0])) and owner.ip:
            self._sharding.has_former_clients = True
            return redirect("MOVED", slots[0], owner, cluster.machine.settings, session.secure)

        def missing(key: bytes) -> bool:
            slot = slots[0]  # only called when all keys have one slot
            absent = key not in database.values[slot] or database.expired(key, slot)
            return absent and not self._sharding.locks.covers(key)  # its transaction may create it here

        asker = RequestTraits(
            write=self._store.writes(session, command, words),
            readonly=session.readonly,
            asking=asking,
            migrate=command.name == "migrate",
            across=command.name == "move"
            or (command.name == "copy" and any(word.upper() == b"DB" for word in words[3:])),
            shard_channels=_names_shard_channels(session, command),
            tls=session.secure,
            late=self._sharding.replica_reads.late,
        )
        refusal = route(cluster.view, cluster.machine.settings, slots, keys, asker, missing)
        if refusal is not None and slots[0] in self._sharding.exported:
            try:  # the target may now create the key, which a restart here must not forget
                cluster.depart()
                if not cluster.persisted:
                    cluster.settle()
            except ReplyError as error:
                return error
        return refusal


def _names_shard_channels(session: Session, command: Command) -> bool:
    """Whether keys are channels of sharded pub/sub, which replicas serve as well; not for SUNSUBSCRIBE, as in Redis."""
    if command.name == "exec":
        return any(_names_shard_channels(session, queued) for queued, _ in session.queue or ())
    return command.name in ("ssubscribe", "spublish")


def _keys_of(session: Session, command: Command, words: list[bytes]) -> list[bytes]:
    if command.name == "exec":
        return [
            request[position] for queued, request in session.queue or () for position in queued.key_positions(request)
        ]
    return [words[position] for position in command.key_positions(words)]
