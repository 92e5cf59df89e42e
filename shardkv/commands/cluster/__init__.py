"""The CLUSTER command."""

from ...moved import keep_old_paths

# These modules had other paths before 0.8.0.
keep_old_paths(
    __name__,
    "migration",
    {"imported_keys": "imported_keys", "imported_writes": "imported_writes", "slot_migration": "migrateslots"},
)
