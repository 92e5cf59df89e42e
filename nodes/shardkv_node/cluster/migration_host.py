"""What slot migration needs from the cluster node."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.orders import AdminCommand

from .dialling import Dialler


class MigrationHost(Protocol):
    """Implemented, and documented, by ``ClusterNode``."""

    machine: ClusterMachine
    dialler: Dialler

    @property
    def persisted(self) -> bool: ...
    def when_persisted(self, callback: Callable[[], None]) -> None: ...
    def when_taken(self, slots: int, callback: Callable[[], None]) -> None: ...
    def order(self, order: AdminCommand) -> Any: ...
    def hide(self) -> None: ...
    def drop_slots(self, slots: tuple[int, ...]) -> None: ...
    def finish_dropping(self, slots: tuple[int, ...]) -> None: ...
    def flush_woken(self) -> None: ...
