"""Where a request belongs in the cluster: the engine's side of ``shardkv.cluster.routing``."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import Any, Final

from ...cluster.proxy.plans import OF_ALL_SHARDS, ONLY_CROSS_SLOT
from ...cluster.routing import RequestTraits, refuse_waiting, route
from ...declaration.spec import Command
from ...errors import ReplyError
from ...keyspace.slots import key_slot
from ..call import Call
from ..client_pause import POSTPONED
from ..ports import ModulesPort
from ..scripting.confinement import is_confined
from ..scripting.store import ScriptStore
from ..session import Blocked, Session
from .locks import EVERYTHING, Claim
from .sharding import Sharding

#: Core commands that may update the keys which a module's value refers to.
_RENAMES: Final = frozenset({"rename", "renamenx"})
#: Commands without keys that work on all of them.
WHOLE_KEYSPACE: Final = frozenset({"dbsize", "flushall", "flushdb", "keys", "randomkey", "scan", "swapdb"})
#: Those commands of modules without keys that apply to one node. The others may ask all shards.
_OF_ONE_NODE: Final = frozenset({"ft.config", "ft.cursor", "ft.debug"})
#: Commands that apply to this connection or this node: never forwarded, nor part of a transaction across shards.
EXCLUDED: Final = frozenset({"migrate", "restore-asking", "ssubscribe", "sunsubscribe"})
#: Commands whose keys must stay in one slot, so that they migrate together.
ONE_SLOT: Final = frozenset({"ts.createrule", "ts.deleterule"})
_QUEUED_WITH_CARE: Final = EXCLUDED | ONE_SLOT
#: Commands that give a slot away or open it, which waits until the slot has no locks.
_MOVES_SLOTS: Final = frozenset({"cluster|setslot"})
#: Commands that tell a migration whether keys are left. They wait likewise: a locked key may be about to be created.
_LISTS_SLOTS: Final = frozenset({"cluster|countkeysinslot", "cluster|getkeysinslot"})
NAMES_A_SLOT: Final = _MOVES_SLOTS | _LISTS_SLOTS
_CROSS_SLOT: Final = ReplyError("CROSSSLOT Keys in request don't hash to the same slot")


class Elsewhere(Enum):
    """Where a request without keys belongs."""

    TOO = 1  #: on other nodes, if the proxy may forward it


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

    def refusal(self, session: Session, command: Command, words: list[bytes], admitted: int | None = None) -> Any:
        """None if the request is served here; otherwise a redirection, POSTPONED for a write to migrating keys, or
        ``Elsewhere.TOO`` if the proxy sends it to all shards. EXEC is routed by its queued commands.
        ``admitted``: the slot of the running request, for which its ASKING still holds."""
        if self._sharding.stands_alone(session):
            return None
        if self._sharding.spanning and self._spans(session, command, words):
            return Elsewhere.TOO
        keys = _keys_of(session, command, words)
        if not keys:
            spread = self._sharding.proxying and (
                (command.name in OF_ALL_SHARDS and command.name not in ONLY_CROSS_SLOT)
                or self._is_for_primaries(session, command, words)
            )
            return Elsewhere.TOO if spread else None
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
        """Whether a calm node may queue a command whatever its keys are, since its EXEC may span shards."""
        ordinary = command.first == 1 and command.queueable and command.name not in _QUEUED_WITH_CARE
        return ordinary and self._sharding.spanning and self._sharding.may_forward(session, command)

    def _spans(self, session: Session, command: Command, words: list[bytes]) -> bool:
        """Whether a request goes to the proxy even if its declared keys are here. So does an EXEC as soon as one
        key is not."""
        name = command.name
        if name == "exec":
            further = self._leaves_node(session.queue or ())
        elif name == "config|set":  # applications set this option themselves
            alone = session.queue is None and not (session.endpoint or session.shares)
            further = alone and len(words) == 4 and words[2].lower() == b"notify-keyspace-events"
        elif session.queue is not None and (name in EXCLUDED or asks_shards(command)):
            further = name not in EXCLUDED
        else:
            further = name in ONLY_CROSS_SLOT or self.reaches_further(command, words)
        return further and not self._call.in_script and self._sharding.may_forward(session, command)

    def _leaves_node(self, queue: Sequence[tuple[Command, list[bytes]]]) -> bool:
        served = self._sharding.served
        for command, words in queue:
            if command.first == 1 and not served[key_slot(words[1])]:
                return True
        return any(self.reaches_further(command, words) or asks_shards(command) for command, words in queue)

    def reaches_further(self, command: Command, words: list[bytes]) -> bool:
        """Whether a request may use keys that it does not name. A script that is not cached here counts as one."""
        if not command.runs_script:
            return command.name in WHOLE_KEYSPACE or uses_patterns(command, words)
        name, cache = command.name, self._store.cache
        script = cache.by_sha(words[1]) if "sha" in name else None if name[0] == "f" else cache.by_body(words[1])
        return script is None or not is_confined(script.body)

    def writes_migrating(self, session: Session, command: Command, words: list[bytes]) -> bool:
        """Whether a request may write a migrating key that it names, or names a sealed one. In a cluster a script names
        its whole slot."""
        if command.name == "exec":
            return any(self.writes_migrating(session, *queued) for queued in session.queue or ())
        migrating, keys = self._sharding.migrating_keys, _keys_of(session, command, words)
        if migrating.sealed and not migrating.sealed.isdisjoint(map(key_slot, keys)):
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
            elif named and (each.runs_script or each.name in ("sort", "sort_ro")):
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

    def _is_for_primaries(self, session: Session, command: Command, words: list[bytes]) -> bool:
        """Whether this is a module's write without keys, and this node a replica. Where it stands for one server, so is
        a write whose keys cannot be found, which has to get a primary's error."""
        cluster = self._sharding.cluster
        if self._sharding.spanning and cluster is not None and (command.keys or command.name == "exec"):
            is_replica = cluster.view.me.is_replica and not self._call.in_script
            return bool(is_replica and self._store.writes(session, command, words))
        if not (command.is_write and command.module) or command.internal or cluster is None:
            return False
        return cluster.view.me.is_replica and session.queue is None and not self._call.in_script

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
        keys = _keys_of(session, blocked.command, blocked.words) if session.endpoint else ()
        return _CROSS_SLOT if len(set(map(key_slot, keys))) > 1 else None

    def _redirect(
        self, session: Session, command: Command, keys: list[bytes], slots: list[int], words: list[bytes], asking: bool
    ) -> ReplyError | None:
        """The full routing decision, for slots that are not marked as served."""
        assert self._sharding.cluster is not None
        cluster = self._sharding.cluster
        database = session.db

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


def asks_shards(command: Command) -> bool:
    """Whether this is a module's command that may send a request to all shards (``AskShards``)."""
    return bool(command.module) and not (command.keys or command.internal or command.name in _OF_ONE_NODE)


def is_for_all_shards(command: Command) -> bool:
    """Whether a transaction has to lock all shards for a command."""
    return command.name in WHOLE_KEYSPACE or asks_shards(command)


def uses_patterns(command: Command, words: list[bytes]) -> bool:
    """Whether this is a SORT that may read other keys."""
    return command.name in ("sort", "sort_ro") and any(word.upper() in (b"BY", b"GET") for word in words[2:])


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
