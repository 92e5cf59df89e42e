"""Finds free client ports whose bus ports (10000 higher) are free too, among those of this test worker."""

from __future__ import annotations

import random

from shardkv_testing.ports import is_free, own_ports

_pick = random.SystemRandom()
_handed_out: set[int] = set()
_first, _last = own_ports().start, own_ports().stop


def free_port() -> int:
    """A port that is free, and so is the one BUS_OFFSET above it. Never the same twice in a process."""
    return free_run_of_ports(1)


def free_ports(count: int) -> list[int]:
    """Several of them, in rising order."""
    return sorted(free_port() for _ in range(count))


def free_run_of_ports(count: int) -> int:
    """The first of ``count`` ports in a row that are all free, with their bus ports."""
    for _ in range(1000):
        first = _pick.randrange(_first, _last - count)
        run = range(first, first + count)
        if _handed_out.isdisjoint(run) and all(is_free(port) for port in run):
            _handed_out.update(run)
            return first
    raise RuntimeError(f"no {count} free ports in a row between {_first} and {_last}")
