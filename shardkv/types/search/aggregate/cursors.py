"""Open cursors: pipelines that FT.CURSOR READ continues."""

from dataclasses import dataclass
from typing import Final

from shardkv.module import Context, Keyspace, ReplyError, Service
from shardkv.resp.replies import Reply

from ..arguments import Steps
from ..options import SearchOptions
from .clauses import Paging
from .memory import pipeline_size
from .pipeline import Pipeline

#: Smaller cursors can be opened at ``maxmemory`` too, for example to find keys to delete.
_LARGE: Final = 1 << 20


@dataclass
class Cursor:
    """``expires`` is in Unix milliseconds. ``busy``: a client is reading it."""

    pipeline: Pipeline
    paging: Paging
    expires: int
    busy: bool = False
    size: int = 0  #: bytes after the first read; later ones only free memory


class Cursors(Service):
    """The cursors of this node, by id."""

    def __init__(self, keyspace: Keyspace) -> None:
        super().__init__(keyspace)
        self.open: dict[int, Cursor] = {}
        self._size = 0

    def add(self, ctx: Context, pipeline: Pipeline, paging: Paging) -> int:
        """Open a cursor and return its id."""
        self.tick()
        index, most = pipeline.plan.index, ctx.options(SearchOptions).search_index_cursor_limit
        if index.cursors >= most:
            raise ReplyError(f"INDEX_CURSOR_LIMIT of {most} has been reached for an index")
        while (number := ctx.rng.randrange(1, 1 << 31)) in self.open:
            pass
        self.open[number] = Cursor(pipeline, paging, ctx.now + paging.max_idle)
        index.cursors += 1
        index.changed()
        return number

    def close(self, number: int) -> None:
        """Delete a cursor, if it is open."""
        if cursor := self.open.pop(number, None):
            cursor.pipeline.plan.index.cursors -= 1
            cursor.pipeline.plan.index.changed()
            self._size -= cursor.size

    def read(self, number: int, resp3: bool) -> Steps[Reply]:
        """The next rows, and the id or 0. An error, or a client that leaves in the middle, closes the cursor."""
        cursor = self.open[number]
        cursor.busy = True
        try:
            rows = yield from cursor.pipeline.reply(cursor.paging.count, resp3)
            if not cursor.size and not cursor.pipeline.finished and number in self.open:
                self._account(cursor)
            cursor.busy, cursor.expires = False, self.keyspace.now + cursor.paging.max_idle
        finally:
            if cursor.busy or cursor.pipeline.finished:
                self.close(number)
        return [rows, number if number in self.open else 0]

    def _account(self, cursor: Cursor) -> None:
        size = pipeline_size(cursor.pipeline.plan)
        if size >= _LARGE and not self.keyspace.has_room(size):
            raise ReplyError(f"OOM the cursor needs about {size} bytes, which 'maxmemory' does not allow")
        cursor.size = size
        self._size += size

    def memory(self) -> int:
        """See Service."""
        return self._size

    def tick(self) -> None:
        """Delete the cursors that have been idle for too long."""
        for number, cursor in list(self.open.items()):
            if cursor.expires <= self.keyspace.now and not cursor.busy:
                self.close(number)
