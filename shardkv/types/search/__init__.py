"""Search: indexes over hashes and JSON documents, and the FT.* commands."""

from .commands import aggregation, config, debug, definitions, legacy, queries, spelling, suggestions
from .declaration import module

__all__ = ["aggregation", "config", "debug", "definitions", "legacy", "module", "queries", "spelling", "suggestions"]
