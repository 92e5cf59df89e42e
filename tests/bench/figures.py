"""What a table measures, and how a figure is judged.

A figure may have a *goal*, which the project aims at. Its *limit* is what must not get worse: the goal, or what
``reached.toml`` records if the goal is not reached yet. The limit of a measured time has a margin for noise.
"""

import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

REACHED: Final[dict[str, dict[str, float]]] = tomllib.loads(Path(__file__).with_name("reached.toml").read_text())
#: On a shared machine, a figure in one of these units varies by a third from run to run.
TIMES: Final = frozenset({"µs", "ms", "s", "a second", "% of a core"})
NOISE: Final = 1.35
#: Sizes and counts vary by less than a tenth.
SIZE_NOISE: Final = 1.1


@dataclass(frozen=True, slots=True)
class Figure:
    """One measurement. ``most`` or ``least`` is its goal, and applies to the ratio if there is a ``theirs``."""

    name: str
    unit: str
    ours: float
    theirs: float | None = None
    most: float | None = None
    least: float | None = None

    @property
    def value(self) -> float:
        return self.ours / self.theirs if self.theirs else self.ours

    def is_worse_than(self, other: Figure) -> bool:
        """Whether it is worse than another version's figure by more than the noise."""
        margin = NOISE if self.unit in TIMES else SIZE_NOISE
        if self.least is not None or self.unit == "a second":
            return self.ours * margin < other.ours
        return self.ours > other.ours * margin

    def verdict(self, table: str) -> str:
        """Returns "worse" beyond the limit, "missed" between the goal and the limit, and otherwise nothing."""
        reached = REACHED.get(table, {})
        margin = NOISE if self.unit in TIMES else 1
        if self.most is not None and self.value > self.most:
            return "worse" if self.value > max(self.most, reached.get(self.name, self.most)) * margin else "missed"
        if self.least is not None and self.value < self.least:
            return "worse" if self.value < min(self.least, reached.get(self.name, self.least)) / margin else "missed"
        return ""


def _shown(number: float | None) -> str:
    return "" if number is None else f"{number:,.0f}" if abs(number) >= 100 else f"{number:.3g}"


def cells(table: str, figure: Figure) -> list[str]:
    """The columns of one figure."""
    goal = "".join(f"{sign} {_shown(at)}" for sign, at in (("≤", figure.most), ("≥", figure.least)) if at is not None)
    ratio = f"{figure.value:.2f}" if figure.theirs else ""
    return [figure.name, figure.unit, _shown(figure.ours), _shown(figure.theirs), ratio, goal, figure.verdict(table)]


def as_markdown(table: str, figures: Sequence[Figure]) -> str:
    """A table with aligned columns."""
    head = [f"--{table}", "unit", "measured", "compared with", "ratio", "goal", ""]
    rows = [head, ["---"] * len(head), *(cells(table, figure) for figure in figures)]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join(f"| {' | '.join(map(str.ljust, row, widths, strict=False))} |" for row in rows)
