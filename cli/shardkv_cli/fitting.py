"""A table that drops its least important columns if the terminal is too narrow."""

from collections.abc import Sequence
from dataclasses import dataclass

from rich.cells import cell_len
from rich.console import Console, ConsoleOptions, RenderResult
from rich.table import Table


@dataclass(frozen=True, slots=True)
class Column:
    """A column and its cells. The highest ``rank`` is dropped first, and a column without one never. ``breaks``: cells
    may wrap."""

    name: str
    cells: Sequence[str]
    rank: int = 0
    right: bool = False
    breaks: bool = False

    @property
    def width(self) -> int:
        """The minimum width, including one border."""
        texts = [self.name, *self.cells]
        parts = [part for text in texts for part in text.split()] if self.breaks else texts
        return max(map(cell_len, parts), default=0) + 3


class FittingTable:
    """Drops columns, empty ones first, until the table fits. The rest is wrapped if needed, never truncated."""

    def __init__(self, columns: Sequence[Column], title: str | None = None, *, bare: bool = False) -> None:
        """``bare``: without lines between the cells."""
        self._columns = columns
        self._title = title
        self._bare = bare

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        kept = list(self._columns)
        order = sorted((c for c in kept if c.rank), key=lambda column: (any(column.cells), -column.rank))
        for column in order:
            if self._width(kept) <= options.max_width:
                break
            kept.remove(column)
        yield self._table(kept, fold=self._width(kept) > options.max_width)

    def _table(self, columns: Sequence[Column], *, fold: bool) -> Table:
        table = Table(title=self._title, title_justify="left")
        if self._bare:
            table.box, table.padding, table.pad_edge = None, (0, 2, 0, 0), False
        for column in columns:
            table.add_column(
                column.name,
                justify="right" if column.right else "left",
                no_wrap=not (fold or column.breaks),
                overflow="fold",
            )
        for cells in zip(*(column.cells for column in columns), strict=True):
            table.add_row(*cells)
        return table

    def _width(self, columns: Sequence[Column]) -> int:
        """The total width. Without lines there are two blanks between them, and none at the edges."""
        width = sum(column.width for column in columns) + 1
        return width - len(columns) - 3 if self._bare else width
