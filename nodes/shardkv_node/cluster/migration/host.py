"""What slot migration needs from the cluster node."""

from collections.abc import Callable
from typing import Any, Protocol

from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.orders import AdminCommand

from ..dialling import Dialler
from .hidden_slots import HiddenSlots


class MigrationHost(Protocol):
    """Implemented, and documented, by ``ClusterNode``."""

    machine: ClusterMachine
    dialler: Dialler
    hidden: HiddenSlots

    @property
    def persisted(self) -> bool: ...
    @property
    def why_unconfirmed(self) -> str: ...
    def when_persisted(self, callback: Callable[[], None]) -> None: ...
    def when_taken(self, slots: int, callback: Callable[[], None]) -> None: ...
    def order(self, order: AdminCommand) -> Any: ...
    def flush_woken(self) -> None: ...
