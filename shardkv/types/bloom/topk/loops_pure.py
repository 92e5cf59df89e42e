"""The inner loops of Top-K sketches; ``kernels.pyx`` has the compiled versions."""

from array import array
from math import log, log1p
from typing import Final, Protocol

from ....values.murmur import murmur64
from ..limits import MAX_UINT32
from ..murmur32 import cells_of, murmur32

_SEED: Final = 1919


class State(Protocol):
    """The fields of a ``TopK`` that the loops work on."""

    width: int
    depth: int
    decay: float
    table: array[int]
    heap: array[int]
    items: list[bytes | None]
    item_bytes: int
    draws: int


def _draw(top: State) -> float:
    """The sketch's next pseudo-random number, between 0 and 1 exclusive."""
    top.draws = top.draws + 1 & MAX_UINT32
    return ((murmur64(top.draws.to_bytes(8, "little"), _SEED) >> 12) + 0.5) / 2**52


def _failures(chance: float, draw: float, trials: int) -> int:
    """How many of ``trials`` fail before the first success: one draw instead of one for each trial."""
    if draw < chance:
        return 0
    if trials == 1 or chance == 0:
        return trials
    return int(min(log(1 - draw) / log1p(-chance), trials))


def _count_in(top: State, cell: int, fingerprint: int, increment: int) -> int:
    """Count an item in one cell, decaying another item's count first. Returns the item's count there."""
    table, owner, count = top.table, 2 * cell, 2 * cell + 1
    while table[count] and table[owner] != fingerprint:
        if increment:
            increment -= _failures(top.decay ** table[count], _draw(top), increment)
        if not increment:
            return 0
        table[count] -= 1
        if table[count]:
            increment -= 1
    table[owner] = fingerprint
    table[count] = min(table[count] + increment, MAX_UINT32)
    return table[count]


def _sift_down(top: State, start: int) -> None:
    """Restore the heap below an entry. As in Redis, it passes an equal child only in its first step."""
    heap, items, parent = top.heap, top.items, start
    while (child := 2 * parent + 1) < len(items):
        if child + 1 < len(items) and heap[2 * child + 1] > heap[2 * child + 3]:
            child += 1
        own, other = heap[2 * parent + 1], heap[2 * child + 1]
        if other > own or (other == own and parent != start):
            return
        heap[2 * parent], heap[2 * child] = heap[2 * child], heap[2 * parent]
        heap[2 * parent + 1], heap[2 * child + 1] = other, own
        items[parent], items[child] = items[child], items[parent]
        parent = child


def topk_find(top: State, item: bytes) -> int:
    """The item's index in the heap, or -1."""
    fingerprint = murmur32(item, _SEED)
    return next((at for at, held in enumerate(top.items) if held == item and top.heap[2 * at] == fingerprint), -1)


def topk_add(top: State, item: bytes, increment: int) -> bytes | None:
    """Count an item. Returns the item that it expels from the heap."""
    fingerprint = murmur32(item, _SEED)
    count = max(_count_in(top, cell, fingerprint, increment) for cell in cells_of(item, top.width, top.depth))
    if count < top.heap[1]:
        return None
    index, expelled = topk_find(top, item), None
    if index < 0:
        index, expelled = 0, top.items[0]
        top.items[0], top.heap[0] = item, fingerprint
        top.item_bytes += len(item) - len(expelled or b"")
    top.heap[2 * index + 1] = count
    _sift_down(top, index)
    return expelled


def topk_count(top: State, item: bytes) -> int:
    """The item's largest count in the table."""
    fingerprint, table = murmur32(item, _SEED), top.table
    cells = cells_of(item, top.width, top.depth)
    return max((table[2 * cell + 1] for cell in cells if table[2 * cell] == fingerprint), default=0)
