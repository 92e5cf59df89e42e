"""Builds a value from its members or pages, front to back."""

from bisect import bisect_right

from . import access, name_index
from .editing import assembled, branches, with_member
from .nodes import ENCLOSE, FANOUT, FILL, OBJECT, Member, NameIndex, Node, Run, Steps, Tree


class Builder:
    """An array, object or string under construction. A repeated name keeps its first position and its last value."""

    __slots__ = ("_index", "_kind", "_pending", "_pending_size", "_repeated", "_runs", "_starts")

    def __init__(self, kind: int) -> None:
        self._kind = kind
        self._runs: list[Run] = []
        self._starts = [0]  #: the position at which each run starts, and the next one
        self._pending: dict[bytes | int, bytes] = {}  #: members that do not fill a page yet
        self._pending_size = 0
        self._index: NameIndex = name_index.EMPTY
        self._repeated: dict[bytes, Node] = {}

    def add(self, value: Node, name: bytes = b"") -> None:
        """Adds one member."""
        if isinstance(value, Tree):
            self.add_leaf(Member(name, value))
            return
        if len(value) > FILL:
            self._flush()
        self._pending[name or len(self._pending)] = b"%b:%b" % (name, value) if name else value
        self._pending_size += len(name) + len(value) + 1
        if self._pending_size >= FILL:
            self._flush()

    def add_leaf(self, leaf: bytes | Member) -> None:
        """Adds a large member, or all that is in a page."""
        if self._pending:
            self._flush()
        if self._kind == OBJECT:
            leaf, count = self._indexed(leaf)
        else:
            count = access.length(leaf) if isinstance(leaf, bytes) else 1
        if count:
            self._runs.append((leaf, count))
            self._starts.append(self._starts[-1] + count)

    def result(self) -> Steps[Node]:
        """The finished value."""
        self._flush()
        runs = self._runs
        while len(runs) > FANOUT:
            below, runs = runs, []
            for run in branches(self._kind, below):
                runs.append(run)
                yield
        node = assembled(self._kind, runs, self._index)
        for name, value in self._repeated.items():
            node = with_member(node, name, value)
            yield
        return node

    def _flush(self) -> None:
        if self._pending:
            page = ENCLOSE[self._kind] % b",".join(self._pending.values())
            self._pending, self._pending_size = {}, 0
            self.add_leaf(page)

    def _indexed(self, leaf: bytes | Member) -> tuple[bytes | Member, int]:
        """Adds the names of a leaf to the index. Returns it without the repeated ones, and its count."""
        names, first = access.leaf_names(leaf), self._starts[-1]
        self._index, added = name_index.extended(self._index, names, first)
        if added == len(names):
            return leaf, added
        members: dict[bytes, Node] = dict(zip(names, access.leaf_values(leaf), strict=True))
        for name in names[added:]:
            if self._has(name):
                self._repeated[name] = members.pop(name)
            else:
                self._index = name_index.moved(self._index, name, None, first + added)
                added += 1
        if isinstance(leaf, bytes):
            leaf = b"{%b}" % b",".join(name + b":" + access.text_of(value) for name, value in members.items())
        return leaf, added

    def _has(self, name: bytes) -> bool:
        for position in name_index.candidates(self._index, name):
            run = bisect_right(self._starts, position) - 1
            if run < len(self._runs) and access.name_at(self._runs[run][0], position - self._starts[run]) == name:
                return True
        return False
