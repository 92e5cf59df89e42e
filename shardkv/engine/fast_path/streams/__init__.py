"""Handlers of the fast path for streams."""
