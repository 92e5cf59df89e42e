"""The keys of one hash slot, each with its value, its expiry time and its LRU or LFU stamp.

``plain`` defines the interface with dicts. ``compact`` is its compiled equivalent, with one block of memory per key.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...extensions import is_compiled
from .compact_pure import COSTS, LARGE_SLOT, KeyTable, Value, embedded_size, seed_hash, slots_with_objects

if not TYPE_CHECKING and is_compiled(".compact", __package__):
    from .compact import COSTS, KeyTable, embedded_size, seed_hash, slots_with_objects

__all__ = ["COSTS", "LARGE_SLOT", "KeyTable", "Value", "embedded_size", "seed_hash", "slots_with_objects"]
