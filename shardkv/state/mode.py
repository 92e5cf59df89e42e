"""What a client sees of the cluster. Its port offers a mode, and ``Session.refresh`` decides whether it has it."""

from enum import Enum


class Mode(Enum):
    """The value is what follows from a mode."""

    #: A node's own port: MOVED and ASK, as in Redis Cluster. All clients of a standalone node have this mode.
    REDIRECTED = False, False, False
    #: The same with ``cluster-proxy``.
    FORWARDED = True, False, False
    #: The same with ``cluster-proxy-cross-slot``.
    SPANNING = True, True, False
    #: The endpoint port, at the front.
    ENDPOINT = True, True, True
    #: The replica port, at a replica of the only shard.
    REPLICA = False, False, True

    def __init__(self, forwards: bool, spans: bool, hides_cluster: bool) -> None:
        self.forwards = forwards  #: requests for other shards are taken there
        self.spans = spans  #: they may span shards, as transactions, and the events of all shards arrive
        self.hides_cluster = hides_cluster  #: the node answers as a standalone server, and shares changes of options
