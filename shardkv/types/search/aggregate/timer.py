"""The time limit that the stages of a pipeline share."""

from ..index import Index
from ..query.options import QueryOptions
from ..query.running import Deadline


class Timer:
    """A deadline that starts again with each read of a cursor."""

    def __init__(self, index: Index, options: QueryOptions) -> None:
        self.stopwatch = index.keyspace.stopwatch
        self._index, self._options = index, options
        self.restart()

    def restart(self) -> None:
        """Allow the whole TIMEOUT from now on. ``expired`` is then the new deadline's ``passed``."""
        self.warnings: list[str] = []
        self.expired = Deadline(self._index, self._options, self.warnings).passed
