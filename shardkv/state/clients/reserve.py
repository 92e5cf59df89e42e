"""The connections that a cluster node accepts beyond ``maxclients``, for other nodes, tools and health checks.

A node cannot tell who has connected before the first requests. So it lets a connection on the reserve introduce itself
and ask for the node's state. Any other request gets the error of ``maxclients``, unless the connection has turned out
to belong to a node or to ``shardkv-admin``.
"""

from typing import Final

from ..session import Session

TOO_MANY_CLIENTS: Final = "ERR max number of clients + cluster connections reached"
INTRODUCTIONS: Final = frozenset(
    {"auth", "hello", "select", "replconf", "ping", "info", "role", "quit", "cluster|info"}
    | {"client|capa", "client|setname", "client|setinfo"}
)


def is_privileged(session: Session) -> bool:
    """Whether a connection has introduced itself as a replica, another node or ``shardkv-admin``."""
    is_for_one_client = session.name == b"cluster-proxy" and not session.shares_link
    return session.replica is not None or (session.knows_cluster and not is_for_one_client)
