from array import array
from collections.abc import Sequence
from random import Random

from .table import KeyTable

def gather(
    tables: list[KeyTable], occupied: bytearray, cursor: int, count: int
) -> tuple[int, Sequence[bytes], Sequence[int]]: ...
def worth_between(keys: Sequence[bytes], worths: array[int], lowest: int, highest: int, count: int) -> list[bytes]: ...
def count_evictable(
    tables: list[KeyTable], flags: bytearray, blessed: array[int], volatile: bool
) -> tuple[array[int], array[int]]: ...
def draw(
    tables: list[KeyTable],
    slots: array[int],
    sums: array[int],
    blessed: dict[int, set[bytes]],
    rng: Random,
    count: int,
    volatile: bool,
    by_expiry: bool,
) -> tuple[list[bytes], list[int]]: ...
def enough_keys(tables: list[KeyTable], keys: list[bytes], size: float) -> list[bytes]: ...
def delete_embedded(tables: list[KeyTable], keys: list[bytes]) -> tuple[list[bytes], list[bytes], list[int], int]: ...
def find_due(
    tables: list[KeyTable], volatile: bytearray, slot: int, end: int, now: int, enough: int
) -> tuple[int, list[bytes], int, bool, KeyTable | None, int]: ...
