"""JSON documents: the ``JSON.*`` commands of Redis 8. ``nodes`` describes how documents are held."""

from .declaration import module

__all__ = ["module"]
