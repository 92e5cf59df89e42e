"""Channels, keyspace events and client-side caching, without clients.

Who gets which message is in ``state.observers``, the commands are in ``commands.clients``.
"""
