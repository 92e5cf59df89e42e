"""Chooses the values of the options that were not given, so that a node loses no write that it has acknowledged.

A *cache* is a node that starts without save points, or that may evict any key, unless it has an AOF. It keeps the
defaults of Redis for its files and for its stop. An engine without a process derives nothing.
"""

from collections.abc import Collection
from typing import Final

from .options import Config

#: A rewrite needs room for the grown AOF and for a new base, beside the snapshot.
_SHARE_OF_FREE_SPACE: Final = 8
_SMALLEST_REWRITTEN_AOF: Final = 1 << 20


def demands_aof(config: Config) -> bool:
    """Whether ``appendonly yes`` is given."""
    return config.is_given(Config.appendonly) and config.appendonly


def forbids_aof(config: Config) -> bool:
    """Whether ``appendonly no`` is given."""
    return config.is_given(Config.appendonly) and not config.appendonly


def has_options_of_cache(config: Config) -> bool:
    """Whether the node would be a cache if it started with the options that are in force."""
    return not config.appendonly and (_may_evict_all(config) or not config.save)


def _may_evict_all(config: Config) -> bool:
    return bool(config.maxmemory) and config.maxmemory_policy.startswith("allkeys")


class Derivation:
    """The derived options of one node. The node calls ``update`` whenever it has set one of the attributes."""

    def __init__(self, config: Config, free_bytes: int) -> None:
        """Derive the options for a start. ``free_bytes``: the room on the node's disk."""
        self._config = config
        self._may_evict_all = _may_evict_all(config)
        self._began_as_cache = has_options_of_cache(config)
        self._free_bytes = free_bytes
        self.is_replica = False
        self.has_quorum = False  #: its cluster has agreed on that (``shardkv.cluster.quorum.agreement``)
        self.update()

    @property
    def is_cache(self) -> bool:
        """Whether the node's user does not count on its keys."""
        return self._began_as_cache and not self._config.appendonly

    def update(self, changed: Collection[str] = ()) -> frozenset[str]:
        """Derive all options again, and return those that get another value. ``changed``: those of a CONFIG SET."""
        config = self._config
        keeps_aof = config.appendonly and not ("save" in changed and not config.save)
        needs_aof = bool(config.save) and not self._may_evict_all
        names = config.derive_unless_given(Config.appendonly, keeps_aof or needs_aof)
        syncs_each_write = config.appendonly and not self.is_replica
        hands_over = config.cluster_enabled and not self.is_cache
        return names.union(
            config.derive_unless_given(Config.appendfsync, "always" if syncs_each_write else "everysec"),
            config.derive_unless_given(Config.auto_aof_rewrite_min_size, self._least_rewritten_size()),
            config.derive_unless_given(Config.shutdown_on_sigterm, ("failover",) if hands_over else ("default",)),
            config.derive_unless_given(Config.durability, "quorum" if self.has_quorum else "local"),
        )

    def _least_rewritten_size(self) -> int:
        on_this_disk = max(self._free_bytes // _SHARE_OF_FREE_SPACE, _SMALLEST_REWRITTEN_AOF)
        usual = Config.auto_aof_rewrite_min_size.default
        return min(usual, on_this_disk) if self._config.appendonly else usual
