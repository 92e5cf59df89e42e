"""The connections on which ``cluster-proxy`` forwards requests and runs transactions across shards."""

# Before 0.8.0 this was a module with these names.
from .forwarder import RequestForwarder, connection_refused

__all__ = ["RequestForwarder", "connection_refused"]
