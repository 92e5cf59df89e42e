"""The import path that these names had before 0.8.0."""

from .migration.atomic import (
    ENDED,
    GROUP,
    Job,
    groups,
    jobs_in,
    jobs_of,
    keys_by_slot,
    move_atomically,
    slots_at,
    supports_atomic,
)

__all__ = [
    "ENDED",
    "GROUP",
    "Job",
    "groups",
    "jobs_in",
    "jobs_of",
    "keys_by_slot",
    "move_atomically",
    "slots_at",
    "supports_atomic",
]
