"""The import path that these names had before 0.8.0."""

from .migration.by_key import BATCH, MIGRATE_TIMEOUT_MS
from .migration.mover import Mover

__all__ = ["BATCH", "MIGRATE_TIMEOUT_MS", "Mover"]
