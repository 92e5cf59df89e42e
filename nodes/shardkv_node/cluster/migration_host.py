"""What slot migration needs from the cluster node."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, Protocol

from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.orders import Order

from ..clients.tls import Tls


class MigrationHost(Protocol):
    """Implemented, and documented, by ``ClusterNode``."""

    machine: ClusterMachine

    @property
    def tls(self) -> Tls | None: ...
    @property
    def persisted(self) -> bool: ...
    def when_persisted(self, callback: Callable[[], None]) -> None: ...
    def order(self, order: Order) -> Any: ...
    def hide(self) -> None: ...
    def finish_dropping(self, slots: Iterable[int]) -> None: ...
    def set_migrating(self, on: bool) -> None: ...
    def flush_woken(self) -> None: ...
