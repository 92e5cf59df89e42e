"""Used memory without ``maxmemory``."""

from __future__ import annotations

from itertools import count

import pytest
from shardkv_node.process import allocator


@pytest.mark.parametrize("size", [400, 4000])
def test_allocated_memory_falls_when_scattered_blocks_are_freed(size: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(allocator.clock, "stopwatch", count(step=1000).__next__)
    allocations = allocator.Allocations(0)
    blocks = [bytes(size) for _ in range(20_000_000 // size)]
    assert allocations.grown(0) == pytest.approx(21_000_000, rel=0.15)
    blocks = blocks[::10]
    assert allocations.grown(0) < 4_000_000


def test_without_statistics_it_is_the_growth_of_resident_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(allocator, "_allocated_bytes", lambda: None)
    assert allocator.Allocations(100).grown(170) == 70
