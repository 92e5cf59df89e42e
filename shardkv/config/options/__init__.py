"""All options of a node, grouped in the order of the reference."""

from collections.abc import Mapping
from typing import Any, ClassVar

from .features import Access, Directives, Observation, Scripts, Tls
from .foreign import Foreign
from .memory import Encodings, Kernel, MemoryLimit
from .network import Clients, Network, Process
from .storage import AppendOnly, Durability, Snapshots
from .topology import Cluster, Replication


class Config(
    Network,
    Process,
    Clients,
    Cluster,
    Durability,
    Snapshots,
    AppendOnly,
    Replication,
    MemoryLimit,
    Encodings,
    Observation,
    Scripts,
    Access,
    Tls,
    Kernel,
    Foreign,
    Directives,
):
    """The options of a node and their values: ``config.maxclients`` is an ``int`` that costs one attribute read.

    Each engine uses a subclass that adds the options and types of its modules.
    """

    module_types: ClassVar[Mapping[str, Any]] = {}  #: the classes that RDB decoders load module values with, by name
    opaque_types: bool = True  #: values of other module types are kept as bytes, for tools; a node refuses them


__all__ = ["Config"]
