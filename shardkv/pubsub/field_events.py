"""Keyspace events that name the fields of a hash: the letters S, T, I and V of ``notify-keyspace-events``."""

from collections.abc import Iterator, Sequence


def field_messages(
    letters: str, database: int, key: bytes, event: bytes, fields: Sequence[bytes]
) -> Iterator[tuple[bytes, bytes]]:
    """The channels and payloads of one event. Names in a payload are prefixed with their length."""
    listed = b",".join(b"%d:%b" % (len(field), field) for field in fields)
    if "S" in letters:
        yield b"__subkeyspace@%d__:%b" % (database, key), b"%b|%b" % (event, listed)
    if "T" in letters:
        yield b"__subkeyevent@%d__:%b" % (database, event), b"%d:%b|%b" % (len(key), key, listed)
    if "I" in letters and b"\n" not in key:
        for field in fields:
            yield b"__subkeyspaceitem@%d__:%b\n%b" % (database, key, field), event
    if "V" in letters:
        yield b"__subkeyspaceevent@%d__:%b|%b" % (database, event, key), listed
