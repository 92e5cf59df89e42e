"""Search: indexes over hashes and JSON documents, and the FT.* commands."""

from .commands import definitions, legacy, queries
from .declaration import module

__all__ = ["definitions", "legacy", "module", "queries"]
