"""The per-collection record of ``keyspace/memory_accounting``."""

from __future__ import annotations

from typing import ClassVar


class Account:
    """A collection's accounting record. ``weight`` and ``loose`` are bytes."""

    __slots__ = ("length", "loose", "packed", "weight")

    def __init__(self, weight: int, length: int, packed: bool) -> None:
        self.weight = weight  #: the recorded size
        self.length = length  #: the length at the last check
        self.packed = packed  #: the form at the last check
        self.loose = 0  #: bytes written since the last measurement


class Accounted:
    """A value with a slot for an account. It is unset until accounting starts, so use ``getattr`` with a default."""

    __slots__ = ("account",)

    account: Account
    #: ``memory`` is cheap, and a write can change the size by more than the request's length
    weighed_each_write: ClassVar[bool] = False
