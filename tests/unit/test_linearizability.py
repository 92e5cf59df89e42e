"""The check of registers, on valid and invalid histories."""

from itertools import permutations

import pytest

from tests.support.anomalies import contradiction
from tests.support.history import Operation


def write(value: int, began: float, ended: float = float("inf")) -> Operation:
    """A write, without an answer unless it says when."""
    return Operation(0, value, began, ended)


def read(value: int | None, began: float, ended: float) -> Operation:
    """An answered read."""
    return Operation(0, value, began, ended, reads=True)


def is_linearizable(history: list[Operation]) -> bool:
    """Whether it passes with any final list."""
    finals = (list(order) for length in range(3) for order in permutations((1, 2), length))
    return any(not contradiction(history, 0, final) for final in finals)


@pytest.mark.parametrize(
    "history",
    [
        [],
        [read(None, 0, 1), write(1, 2, 3), read(1, 4, 5)],
        [write(1, 0, 10), read(1, 1, 2), read(1, 8, 9)],
        [write(1, 0, 10), write(2, 0, 10), read(2, 11, 12)],
        [write(1, 0, 1), write(2, 2), read(1, 3, 4), read(2, 5, 6)],
        [write(1, 0), read(None, 1, 2)],
    ],
)
def test_the_checker_accepts_linearizable_histories(history: list[Operation]) -> None:
    assert is_linearizable(history)


@pytest.mark.parametrize(
    "history",
    [
        [write(1, 0, 1), read(None, 2, 3)],  # lost
        [write(1, 0, 1), write(2, 2, 3), read(1, 4, 5)],  # stale
        [write(1, 0, 1), write(2, 2), read(2, 3, 4), read(1, 5, 6)],  # an old value returns
        [read(1, 0, 1), write(1, 2, 3)],  # read before it was written
        [read(1, 0, 1)],  # never written
    ],
)
def test_the_checker_refuses_other_histories(history: list[Operation]) -> None:
    assert not is_linearizable(history)
