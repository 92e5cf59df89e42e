"""JSON documents: the ``JSON.*`` commands of Redis 8. ``nodes`` describes how documents are held."""

from . import arrays, deleting, inspecting, reading, scalars, writing
from .declaration import module

__all__ = ["arrays", "deleting", "inspecting", "module", "reading", "scalars", "writing"]
