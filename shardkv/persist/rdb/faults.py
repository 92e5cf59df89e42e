"""Errors in RDB data."""

from typing import TYPE_CHECKING, Any, Final

from ...errors import ReplyError

if TYPE_CHECKING:
    from ...config import Config

PATH_HASH: Final = "a path hash of Valkey, which shardkv does not have"


def more_databases(config: Config, index: int) -> str:
    """What to do about a file that uses a database which the node lacks."""
    return f"set the option {'cluster-databases' if config.cluster_enabled else 'databases'} to at least {index + 1}"


def missing_database(config: Config, index: int) -> str:
    """The reason of the RdbFault for such a file."""
    return f"there is no database {index} here: {more_databases(config, index)}"


class RdbFault(Exception):
    """The input is not valid or supported RDB. ``offset`` is the byte position of the error."""

    def __init__(self, offset: int, reason: str) -> None:
        super().__init__(f"{reason} (at byte {offset})")
        self.offset = offset
        self.reason = reason


class Short(Exception):
    """The bytes end before the value does. ``need``: the position that they must reach at least, 0 if unknown."""

    def __init__(self, need: int = 0) -> None:
        super().__init__(need)
        self.need = need


class Repairable(Exception):
    """An inconsistent value whose contents are still unambiguous, as some old Redis versions wrote. Carries the
    repaired ``value``, its end ``position`` and the reason."""

    def __init__(self, value: Any, position: int, reason: str) -> None:
        super().__init__(reason)
        self.value = value
        self.position = position
        self.reason = reason


class EmptyValue(Exception):
    """An empty collection that ends at ``position``. Files may contain these; the keyspace may not."""

    def __init__(self, position: int) -> None:
        super().__init__(position)
        self.position = position


class SaveError(ReplyError):
    """A module failed to serialize a value."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"ERR {reason}")
        self.reason = reason
