"""The cluster of an engine in this process: one node that owns every slot."""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import TYPE_CHECKING, Any

from shardkv.cluster.clients.routing import served_bitmap
from shardkv.cluster.effects import Answer
from shardkv.cluster.events import Ordered, Tick
from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.migration.tasks import Trimming
from shardkv.cluster.settings import Settings
from shardkv.cluster.shared.shared_config import SharedConfig
from shardkv.cluster.topology.nodes import ALL_SLOTS, MASTER, Node
from shardkv.cluster.topology.view import ClusterView
from shardkv.errors import ReplyError

if TYPE_CHECKING:
    from shardkv.cluster.migration.slot_state import SlotState
    from shardkv.cluster.orders import AdminCommand
    from shardkv.engine.engine import Engine
    from shardkv.state.session import Session

    from .clock import Clock


class _Unshared:
    """Implements ``shardkv.state.ports.SharedConfigPort`` without a disk or other nodes."""

    needs_user = False

    def __init__(self) -> None:
        self.config = SharedConfig()

    def store(self) -> bool:
        return True

    def spread(self, done: Callable[[bool], None]) -> bool:
        return False


class NoMigrations:
    """Implements ``shardkv.state.ports.MigrationPort`` where there are no other nodes."""

    trimming = Trimming()

    def migrate_slots(self, groups: list[tuple[int, str]], name: str = "") -> None:
        raise ReplyError("ERR an engine in this process has no other nodes")

    def slot_migrations(self) -> list[Any]:
        return []

    def cancel_slot_migrations(self) -> bool:
        return False

    def import_slots(self, slots: int, source: str) -> str:
        raise ReplyError("ERR an engine in this process has no other nodes")

    def migration_tasks(self) -> list[Any]:
        return []

    def cancel_migration_task(self, id: str) -> bool:
        return False

    def begin_import(self, session: Session, name: str, source: str, slots: int) -> None:
        raise ReplyError("ERR an engine in this process has no other nodes")

    def import_of(self, session: Session) -> Any:
        raise ReplyError("ERR an engine in this process has no other nodes")

    def prevent_migration_pause(self, on: bool) -> None:
        raise ReplyError("ERR an engine in this process has no other nodes")

    def take_slots(self, session: Session, number: int, epoch: int) -> None:
        raise ReplyError("ERR an engine in this process has no other nodes")


class LoneCluster:
    """Implements ``shardkv.state.ports.ClusterPort`` where there are no other nodes."""

    persisted = True
    migrations = NoMigrations()
    checks_replicas = False
    why_unconfirmed = ""

    def __init__(self, engine: Engine, clock: Clock, seed: int) -> None:
        rng = Random(seed)
        identity, shard = f"{rng.getrandbits(160):040x}", f"{rng.getrandbits(160):040x}"
        node = Node(identity, ip="127.0.0.1", port=6379, bus_port=16379, flags=MASTER, shard_id=shard, slots=ALL_SLOTS)
        self._engine, self._clock = engine, clock
        self._orders = 0
        self.shared = _Unshared()
        self.machine = ClusterMachine(ClusterView.alone(node), Settings(writable_delay=0.0), rng, clock.seconds)
        self.machine.handle(Tick(), clock.seconds)
        engine.join_cluster(self)
        self._route()

    def _route(self) -> None:
        self._engine.sharding.migrating_keys.route(served_bitmap(self.machine.view))

    @property
    def view(self) -> ClusterView:
        """See ``ClusterPort``, as for all that follow."""
        return self.machine.view

    def order(self, order: AdminCommand) -> Any:
        self._orders += 1
        effects = self.machine.handle(Ordered(order, self._orders), self._clock.seconds)
        self._route()
        return next(effect.reply for effect in effects if isinstance(effect, Answer))

    def when_persisted(self, callback: Callable[[], None]) -> None:
        callback()

    def endpoint_statistics(self) -> list[tuple[str, int]]:
        return []

    def when_uncongested(self, callback: Callable[[], None], *, sharded: bool = False) -> None:
        """There is no bus to wait for."""
        callback()

    def when_taken(self, slots: int, callback: Callable[[], None]) -> None:
        callback()

    def slot_state_changed(self) -> None:
        """It is never a replica."""

    def copy_changed(self) -> None:
        """No other node counts on this copy."""

    def why_give_no_sync(self, *, replaces_data: bool) -> str:
        return ""

    def why_keep_copy(self, source: SlotState | None) -> str:
        return self.machine.why_keep_copy(source)

    def depart(self) -> None:
        """No keys are ever migrated."""

    def settle(self) -> None:
        """There is no disk."""

    def lease_over(self) -> None:
        """A single node is always a majority."""

    def links(self) -> list[Any]:
        return []

    def link_totals(self) -> tuple[int, int]:
        return 0, 0

    def links_exceeded(self) -> int:
        return 0
