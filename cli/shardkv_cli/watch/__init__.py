"""Monitoring commands: ``bigkeys``, ``hotkeys`` and ``top``."""
