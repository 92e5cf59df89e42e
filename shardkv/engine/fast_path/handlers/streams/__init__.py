"""Handlers for streams."""
