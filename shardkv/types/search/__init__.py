"""Search: indexes over hashes and JSON documents, and the FT.* commands."""

from .commands import aggregation, config, debug, definitions, legacy, queries, spelling, suggestions
from .commands.cluster import mark_broadcasts
from .declaration import module

mark_broadcasts()

__all__ = ["aggregation", "config", "debug", "definitions", "legacy", "module", "queries", "spelling", "suggestions"]
