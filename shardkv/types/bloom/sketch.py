"""What the five types have in common."""

from ...module import Malformed, Value


class Sketch(Value):
    """A value in the encoding of Redis Stack 7.4."""

    __slots__ = ()

    #: The RDB version at the end of a DUMP payload, which makes it equal to Redis Stack's byte for byte.
    dump_version = 12

    @classmethod
    def check_version(cls, version: int) -> None:
        """Raise Malformed for any encoding but the one that is written."""
        if version != cls.type_version:
            raise Malformed(f"unsupported encoding version {version} of the type {cls.type_name}")
