"""What a command concerns in a cluster that stands for one server. ``state/sharding/ways.py`` routes by it."""

from enum import Enum, auto
from typing import Final


class Reach(Enum):
    """The ``reach`` of a declaration. A subcommand has that of its container; otherwise see ``default_reach``."""

    __hash__ = object.__hash__  # Enum's is a Python function, and routing looks members up for each request

    # ---- with keys
    KEYS = auto()  #: its keys together
    EACH_KEY = auto()  #: each key by itself, so it can be split: DEL, MGET
    FIRST_KEY = auto()  #: it takes from the first of its keys that has anything: BLPOP
    MOVE = auto()  #: it moves elements from its first key to its second
    ONE_SLOT = auto()  #: keys that must stay in one slot, so that they migrate together
    WATCHED_KEYS = auto()  #: each owner keeps something about its key for the client
    OWN_KEYS = auto()  #: keys of this node: it is never forwarded

    # ---- where the client is connected
    CONNECTION = auto()  #: the client's connection, or the others of its node
    NODE = auto()  #: what any node knows, or what the front has for all clients of the endpoint
    MESSAGE = auto()  #: the subscribers
    MODULE = auto()  #: a module's command, which asks the shards itself (``AskShards``)

    # ---- other shards too
    KEYSPACE = auto()  #: all keys
    DATABASES = auto()  #: all keys, and only atomically
    SCAN = auto()  #: all keys, a part at a time
    FUNCTIONS = auto()  #: it changes the libraries, which all shards have
    SCRIPT_CACHE = auto()  #: it changes the scripts of all nodes
    KNOWN_SCRIPTS = auto()  #: the caches in which the client's scripts are looked up
    RUNNING_SCRIPT = auto()  #: the script that runs, on whichever shard
    SUBSCRIPTION = auto()  #: it makes the client hear what other shards do
    WRITTEN_SHARDS = auto()  #: the shards that the client has written to
    OPTIONS = auto()  #: options, of which applications set one for all shards

    # ---- one node on its own port. On the endpoint port of several shards:
    EACH_SHARD = auto()  #: every primary runs it, and the replies are merged
    ONE_SHARD = auto()  #: it is refused
    SNAPSHOT = auto()  #: likewise; it hands out the node's data


#: It works on all keys without naming them.
ALL_KEYS: Final = frozenset({Reach.KEYSPACE, Reach.DATABASES, Reach.SCAN})
#: Only the endpoint port treats it differently from Redis Cluster.
PER_SHARD: Final = frozenset({Reach.EACH_SHARD, Reach.ONE_SHARD, Reach.SNAPSHOT})
#: Without keys it needs no routing.
UNROUTED: Final = frozenset({Reach.CONNECTION, Reach.NODE, Reach.MESSAGE, Reach.MODULE})

_OF_GROUPS: Final = {
    "connection": Reach.CONNECTION,
    "transactions": Reach.CONNECTION,
    "pubsub": Reach.NODE,
    "cluster": Reach.NODE,
    "module": Reach.MODULE,
}


def default_reach(group: str, *, has_keys: bool) -> Reach:
    """A command that says nothing is refused rather than left to cover one shard in silence."""
    return Reach.KEYS if has_keys else _OF_GROUPS.get(group, Reach.ONE_SHARD)
