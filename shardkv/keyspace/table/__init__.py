"""The keys of one hash slot, each with its value, its expiry time and its LRU or LFU stamp.

``compact_pure`` defines the interface with dicts. ``compact`` is its compiled equivalent, with one block per key.
"""

from typing import TYPE_CHECKING

from ...extensions import is_compiled
from .compact_pure import LARGE_SLOT, KeyTable, Value, compact_slots, key_weight, seed_hash, slots_with_objects
from .tally_pure import Accounting, Tally

if not TYPE_CHECKING and is_compiled(".compact", __package__):
    from .compact import Accounting, KeyTable, Tally, compact_slots, key_weight, seed_hash, slots_with_objects

__all__ = [
    "LARGE_SLOT",
    "Accounting",
    "KeyTable",
    "Tally",
    "Value",
    "compact_slots",
    "key_weight",
    "seed_hash",
    "slots_with_objects",
]
