"""The options, users and definitions that all nodes have in common."""
