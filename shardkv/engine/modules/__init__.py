"""Modules in an engine: finding and loading them, their services, and commands that run in steps."""
