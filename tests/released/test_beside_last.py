"""How ``make beside-last`` tells a regression from noise."""

from pathlib import Path

import pytest

from tests.bench.figures import Figure

from .beside_last import DEADLINES, worse_figures

OURS, LAST = Path("ours"), Path("last")


def worse(table, ours, last, unit="µs", **goal):
    """``ours`` has one value for each attempt."""
    values = iter(ours)

    def measure(python):
        return {"row": Figure("row", unit, next(values) if python == OURS else last, **goal)}

    return worse_figures(table, measure, OURS, LAST)


@pytest.mark.parametrize(
    ("unit", "goal", "ours", "is_worse"),
    [
        ("µs", {}, 13, False),
        ("µs", {}, 14, True),
        ("bytes", {}, 12, True),
        ("a second", {}, 14, False),
        ("a second", {}, 7, True),
        ("%", {"least": 1}, 9, True),
    ],
)
def test_a_figure_is_worse_beyond_the_noise_of_its_unit(unit, goal, ours, is_worse) -> None:
    assert worse("sweep", [ours] * 3, 10, unit, **goal) == ["row"] * is_worse


def test_a_figure_that_recovers_in_a_later_attempt_is_not_worse() -> None:
    assert worse("sweep", [20, 20, 10], 10) == []


def test_a_late_deadline_fails_although_the_release_is_as_late() -> None:
    assert worse(DEADLINES, [1000] * 3, 1000, "ms", most=350) == ["row"]
    assert worse("sweep", [1000] * 3, 1000, "ms", most=350) == []
