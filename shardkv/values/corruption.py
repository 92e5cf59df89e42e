"""Errors for corrupt encoded values."""

from ..errors import ReplyError


class Malformed(Exception):
    """A decoder found invalid data."""


class DamagedValue(ReplyError):
    """A lazily decoded value turned out to be corrupt on first access.

    This points to a faulty writer, since the checksum catches storage errors.
    """

    def __init__(self, reason: str) -> None:
        super().__init__(f"ERR The value of the key is damaged: {reason}")
