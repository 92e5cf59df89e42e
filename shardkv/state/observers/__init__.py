"""Clients that react to changes: WATCH, blocked clients, subscribers, client-side caches, MONITOR."""
