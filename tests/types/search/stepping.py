"""Runs sliced work without an engine."""

from __future__ import annotations

from typing import TypeVar, cast

from shardkv.types.search.arguments import Steps

T = TypeVar("T")


def finished(steps: Steps[T]) -> T:
    """The result after all slices."""
    try:
        while True:
            next(steps)
    except StopIteration as end:
        return cast("T", end.value)
