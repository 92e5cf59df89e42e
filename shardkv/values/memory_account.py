"""What the accounting of the keyspace (``keyspace/memory_accounting``) remembers of a collection, beside the collection
itself."""

from __future__ import annotations

from typing import ClassVar


class Account:
    """One collection as it stands in the accounting. ``weight`` and ``loose`` are bytes."""

    __slots__ = ("length", "loose", "packed", "weight")

    def __init__(self, weight: int, length: int, packed: bool) -> None:
        self.weight = weight  #: what the accounting hold of it
        self.length = length  #: elements, as it was last looked at
        self.packed = packed  #: the same for its form
        self.loose = 0  #: what has been written since it was last weighed


class Accounted:
    """A value that has room for an account. It is empty until there is an accounting: ask by ``getattr`` with a
    default."""

    __slots__ = ("account",)

    account: Account
    #: ``memory`` is cheap, and a write can change the size by more than the request's length
    weighed_each_write: ClassVar[bool] = False
