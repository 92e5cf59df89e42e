"""Vector sets: VADD, VSIM and the other V commands."""

from . import changing, reading, similarity
from .declaration import module

__all__ = ["changing", "module", "reading", "similarity"]
