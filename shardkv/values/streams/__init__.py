"""The stream type. ``value.py`` has the stream itself, ``nodes.py`` its entries, and ``groups.py`` its consumers."""

from .value import OVERHEAD, StreamValue

__all__ = ["OVERHEAD", "StreamValue"]
