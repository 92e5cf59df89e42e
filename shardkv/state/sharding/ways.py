"""Decides where a request goes. ``engine/cluster/proxying.py`` takes it there.

``way_of`` reads the command's declaration (``Reach``), the client's state and the node's, and changes nothing. The
shortcuts for pipelines, in Python and in the fast path, only take requests for which ``is_forwarded_as_is`` holds.
"""

from collections.abc import Sequence
from enum import Enum, auto
from functools import cache
from typing import TYPE_CHECKING, Final

from ...cluster.proxy.reports import MERGED_SECTIONS
from ...declaration.flags import Flags
from ...declaration.reach import ALL_KEYS, PER_SHARD, Reach
from ...keyspace.slots import key_slot
from ..scripting.confinement import is_confined, may_publish

if TYPE_CHECKING:
    from ...declaration.spec import Command
    from ...scripting.cache import Script
    from ..scripting.store import ScriptStore
    from ..session import Session
    from .sharding import Sharding

type Words = list[bytes]
type Queued = tuple[Command, Words]


class Way(Enum):
    """Where a request goes."""

    HERE = auto()  #: on through the gates of this node
    REDIRECT = auto()  #: nowhere: it gets MOVED, ASK, CROSSSLOT or CLUSTERDOWN, as in Redis Cluster
    REFUSE = auto()  #: nowhere: it would cover one shard of the endpoint
    QUEUE = auto()  #: into an open MULTI, whose EXEC will leave this node
    FORWARD = auto()  #: to the owner of its slot
    SPLIT = auto()  #: in parts to the owners of its slots, not atomically
    ALL_SHARDS = auto()  #: to every primary, not atomically
    TRANSACTION = auto()  #: into a transaction across shards
    SCAN = auto()  #: from shard to shard
    SUBSCRIBE = auto()  #: here, once the other shards send what it listens to
    KILL = auto()  #: to the shard that runs a script
    WAIT = auto()  #: to the shards that the client has written to


#: The ways that follow from the reach alone: without transactions across shards, and with them.
_BY_REACH: Final = {
    Reach.KEYSPACE: (Way.ALL_SHARDS, Way.TRANSACTION),
    Reach.DATABASES: (None, Way.TRANSACTION),
    Reach.SCAN: (Way.SCAN, Way.SCAN),
    Reach.FUNCTIONS: (Way.ALL_SHARDS, Way.ALL_SHARDS),
    Reach.SCRIPT_CACHE: (Way.ALL_SHARDS, Way.ALL_SHARDS),
    Reach.KNOWN_SCRIPTS: (Way.ALL_SHARDS, None),
    Reach.RUNNING_SCRIPT: (None, Way.KILL),
    Reach.SUBSCRIPTION: (None, Way.SUBSCRIBE),
    Reach.WRITTEN_SHARDS: (Way.WAIT, Way.WAIT),
}
#: On the nodes' own ports these concern replicas too, which have clients of their own.
_ALL_NODES: Final = frozenset({Reach.SCRIPT_CACHE, Reach.OPTIONS})
#: The commands without keys that change what a later command with keys does, or whether it may run.
_AFFECT_LATER_COMMANDS: Final = frozenset(
    {
        *("auth", "hello", "acl|setuser", "acl|deluser", "acl|load", "config|set"),
        *("client|tracking", "client|caching", "client|no-touch", "subscribe", "psubscribe", "ssubscribe"),
    }
)
_INCLUDE_MERGED_SECTIONS: Final = frozenset(map(str.encode, (*MERGED_SECTIONS, "default", "all", "everything")))
_SPLITS: Final = frozenset({Reach.EACH_KEY, Reach.FIRST_KEY})


def way_of(
    sharding: Sharding, store: ScriptStore, session: Session, command: Command, words: Words, *, served: bool
) -> Way:
    """``served``: Redis Cluster would run it on this node."""
    unaided, spanning = Way.HERE if served else Way.REDIRECT, sharding.spanning
    if not sharding.may_forward(session, command) or sharding.former_view is not None:
        return unaided
    if sharding.stands_alone(session) and (session.mode.hides_cluster or command.reach not in _ALL_NODES):
        return unaided
    if command.name == "exec":
        return _way_of_exec(sharding, store, session, command, served=served)
    if command.reach in PER_SHARD:
        return _way_on_endpoint(session, command) if session.mode.hides_cluster and sharding.sharded else unaided
    ways = _BY_REACH.get(command.reach)
    way = ways and ways[spanning]
    if session.queue is not None:
        leaves = (
            not served
            or (way is not None and not command.pinned)
            or _is_for_primary(sharding, store, session, command, words)
        )
        return Way.QUEUE if leaves or (spanning and reaches_further(store, command, words)) else Way.HERE
    if way is not None:
        return way
    if command.pinned:
        return unaided
    if command.reach is Reach.OPTIONS:
        sets_events = len(words) == 4 and words[2].lower() == b"notify-keyspace-events"
        return (
            Way.ALL_SHARDS
            if spanning and sets_events and not (session.mode.hides_cluster or session.shares)
            else Way.HERE
        )
    if spanning and reaches_further(store, command, words):
        return Way.HERE if served and _begins_here(sharding, store, session, command, words) else Way.TRANSACTION
    if served and not _is_for_primary(sharding, store, session, command, words):
        return Way.HERE
    return _way_to_keys(sharding, store, session, command, words)


def _begins_here(sharding: Sharding, store: ScriptStore, session: Session, command: Command, words: Words) -> bool:
    """Whether a script runs as an ordinary one until it needs a transaction."""
    script = _script_of(store, command, words) if command.runs_script else None
    return (
        script is not None
        and script.keeps_to_slot is True
        and sharding.skips_checks
        and sharding.could_take_over(session, words)
    )


def _way_on_endpoint(session: Session, command: Command) -> Way:
    """For one of ``PER_SHARD``. INFO may be queued, because it says which shards it lacks."""
    if command.reach is not Reach.EACH_SHARD:
        return Way.REFUSE
    if session.queue is None:
        return Way.ALL_SHARDS
    return Way.HERE if command.name == "info" else Way.REFUSE


def _way_to_keys(sharding: Sharding, store: ScriptStore, session: Session, command: Command, words: Words) -> Way:
    """For a request that this node cannot run by itself."""
    reach, slots, spanning = command.reach, len(slots_of(command, words)), sharding.spanning
    if reach is Reach.WATCHED_KEYS:
        return Way.SPLIT if slots == 1 or spanning else Way.REDIRECT
    if slots > 1 and reach is Reach.ONE_SLOT:
        return Way.REDIRECT
    if spanning and (slots or command.runs_script) and _needs_transaction(sharding, store, session, [(command, words)]):
        return Way.TRANSACTION
    if slots <= 1:
        return Way.FORWARD
    return Way.SPLIT if reach in _SPLITS and command.first == 1 and not command.module else Way.REDIRECT


def _way_of_exec(sharding: Sharding, store: ScriptStore, session: Session, command: Command, *, served: bool) -> Way:
    queue = session.queue
    if queue is None:
        return Way.HERE
    watches_elsewhere = sharding.forwarder is not None and session in sharding.forwarder.watching
    if not sharding.spanning:
        return Way.HERE if served and not watches_elsewhere else Way.FORWARD
    stays = served and not watches_elsewhere and not _is_for_primary(sharding, store, session, command, [])
    for each, words in queue if stays else ():
        moves = each.first == 1 and not sharding.served[key_slot(words[1])]
        if moves or each.asks_shards or reaches_further(store, each, words):
            break
    else:
        if stays:
            return Way.HERE
    watches = watches_elsewhere or session.watching
    return Way.TRANSACTION if watches or _needs_transaction(sharding, store, session, queue) else Way.FORWARD


def _is_for_primary(sharding: Sharding, store: ScriptStore, session: Session, command: Command, words: Words) -> bool:
    """Whether this is a module's write without keys, and this node a replica. Where it stands for one server, so is a
    write whose keys cannot be found, which has to get a primary's error."""
    if sharding.cluster is None or not sharding.cluster.view.me.is_replica:
        return False
    if sharding.spanning and (command.keys or command.name == "exec"):
        return store.writes(session, command, words)
    queues = session.queue is not None and not (sharding.spanning and command.asks_shards)
    return command.is_write and bool(command.module) and not command.internal and not queues


def _needs_transaction(sharding: Sharding, store: ScriptStore, session: Session, queue: Sequence[Queued]) -> bool:
    """Whether commands cannot simply be forwarded to the owner of one slot."""
    if len({key_slot(words[at]) for command, words in queue for at in command.key_positions(words)}) != 1:
        return True
    limited = session.user is not None and not session.user.unrestricted
    for command, words in queue:
        if reaches_further(store, command, words) or (limited and command.checks_permissions):
            return True
        if not command.keys and command.reach is not Reach.MESSAGE and command.name != "ping":
            return True  # it concerns this node or this connection
        if (
            session.mode.hides_cluster
            and command.runs_script
            and needs_front(sharding, _body_of(store, command, words) or b"")
        ):
            return True
    return False


def needs_front(sharding: Sharding, code: bytes) -> bool:
    """Whether a script of the endpoint port has to run where the subscribers and monitors are."""
    return sharding.monitored or may_publish(code)


def reaches_further(store: ScriptStore, command: Command, words: Words) -> bool:
    """Whether a request may use keys that it does not name. A script that is not cached here counts as one."""
    if not command.runs_script:
        return command.reach in ALL_KEYS or uses_patterns(command, words)
    body = _body_of(store, command, words)
    return body is None or not is_confined(body)


def _body_of(store: ScriptStore, command: Command, words: Words) -> bytes | None:
    script = _script_of(store, command, words)
    return None if script is None else script.body


def _script_of(store: ScriptStore, command: Command, words: Words) -> Script | None:
    name, cached = command.name, store.cache
    return cached.by_sha(words[1]) if "sha" in name else None if name[0] == "f" else cached.by_body(words[1])


@cache
def is_forwarded_as_is(command: Command) -> bool:
    """Whether the owner of a slot answers this command at once, and in the same way for every client."""
    special = command.flags & (Flags.BLOCKING | Flags.NO_MULTI | Flags.PROTECTED) or command.runs_script
    for_client = command.pinned or command.reach in (Reach.WATCHED_KEYS, Reach.CONNECTION)
    return bool(command.keys) and not special and not for_client


def is_excluded(command: Command, words: Words) -> bool:
    """Whether a request cannot be part of a transaction across shards."""
    if command.reach is Reach.ONE_SLOT:
        return len(slots_of(command, words)) > 1
    return command.pinned or (command.is_write and not (command.keys or is_for_all_shards(command)))


def is_for_all_shards(command: Command) -> bool:
    """Whether a transaction has to lock all shards for a command."""
    return command.reach in ALL_KEYS or command.asks_shards


def is_one_step(command: Command, words: Words) -> bool:
    """Whether a transaction runs a command as one step with the same words, if its keys are on one shard."""
    is_special = command.reach is Reach.FIRST_KEY or command.reach in PER_SHARD
    return not (is_special or is_for_all_shards(command) or uses_patterns(command, words))


def covers_one_shard(command: Command, words: Words) -> bool:
    """Whether a single node's reply to a request would leave the other shards out."""
    if command.name == "info" and len(words) > 1:
        return any(word.lower() in _INCLUDE_MERGED_SECTIONS for word in words[1:])
    return command.reach in PER_SHARD


def first_out_of_order(queue: Sequence[Queued]) -> Command | None:
    """An EXEC across shards runs its commands without keys last. Return the first for which a client could tell."""
    first, scripts, writes, keys = None, False, False, False  # what follows the command
    for command, words in reversed(queue):
        if (
            (keys and command.name in _AFFECT_LATER_COMMANDS)
            or (scripts and command.name == "script|flush")
            or (writes and command.name == "info" and covers_one_shard(command, words))
        ):
            first = command
        scripts |= command.runs_script
        writes |= scripts or command.is_write
        keys |= writes or bool(command.keys) or is_for_all_shards(command)
    return first


def uses_patterns(command: Command, words: Words) -> bool:
    """Whether this is a SORT that may read other keys."""
    return command.name in ("sort", "sort_ro") and any(word.upper() in (b"BY", b"GET") for word in words[2:])


def slots_of(command: Command, words: Words) -> set[int]:
    """The slots of a request's keys."""
    return {key_slot(words[at]) for at in command.key_positions(words)}
