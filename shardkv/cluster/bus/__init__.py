"""The messages between nodes: their types, encoding, authentication and validation."""
