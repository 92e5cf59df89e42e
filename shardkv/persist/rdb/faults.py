"""What can be wrong with bytes that should be RDB."""

from __future__ import annotations

from typing import Any

from ...errors import ReplyError


class RdbFault(Exception):
    """These bytes are no RDB, or one that cannot be read here. ``offset`` counts bytes from the beginning."""

    def __init__(self, offset: int, reason: str) -> None:
        super().__init__(f"{reason} (at byte {offset})")
        self.offset = offset
        self.reason = reason


class Short(Exception):
    """The bytes end before the value does. ``need``: the position that they must reach at least, 0 if unknown."""

    def __init__(self, need: int = 0) -> None:
        super().__init__(need)
        self.need = need


class Mended(Exception):
    """A value that contradicts itself where there is no doubt what it holds: as old versions of Redis left some. What
    is sound of it (``value``), where it ended (``position``), and what was wrong."""

    def __init__(self, value: Any, position: int, reason: str) -> None:
        super().__init__(reason)
        self.value = value
        self.position = position
        self.reason = reason


class EmptyValue(Exception):
    """A collection without elements, where the value ended (``position``). Files may hold such; keys may not."""

    def __init__(self, position: int) -> None:
        super().__init__(position)
        self.position = position


class SaveError(ReplyError):
    """A module failed to serialize a value."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"ERR {reason}")
        self.reason = reason
