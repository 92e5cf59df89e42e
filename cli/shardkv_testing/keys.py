"""Hash slots of keys, for tests."""

from shardkv.keyspace.slots import key_slot


def slot_of(key: str | bytes) -> int:
    """The hash slot of a key."""
    return key_slot(key if isinstance(key, bytes) else key.encode())
