"""Searches for a regular expression in linear time.

Python's ``re`` backtracks, so one pattern such as ``(a*)*b`` from a client could block the node indefinitely. Here the
pattern becomes a Thompson NFA, and the DFA states that the texts reach are built on demand and cached.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from typing import Any, Final, TypeAlias

from .regex_syntax import WORD, Tree, invalid, parse

#: Maps a byte or END to the next state, or to the verdict; _KEY to its NFA nodes and the kind of the byte before.
State: TypeAlias = dict[int, Any]

_MAX_STEPS: Final = 20_000
_MAX_DEPTH: Final = 250
#: The cache is dropped when it holds this many transitions and NFA nodes.
_MAX_CACHED: Final = 20_000
END, _KEY = -1, -2
_ACCEPT: Final = 0
_EDGE, _WORD, _OTHER = range(3)
_ASSERTIONS: Final[dict[bytes, Callable[[int, int], bool]]] = {
    b"^": lambda before, after: before == _EDGE,
    b"$": lambda before, after: after == _EDGE,
    b"<": lambda before, after: before != _WORD == after,
    b">": lambda before, after: before == _WORD != after,
    b"b": lambda before, after: before != after or before == _EDGE,
    b"B": lambda before, after: before == after != _EDGE,
}


@lru_cache(maxsize=8)
def regex(pattern: bytes, *, nocase: bool = False) -> Automaton:
    """The automaton of a pattern. Raises ReplyError."""
    return Automaton(parse(pattern, nocase=nocase))


class Automaton:
    """One pattern. The lane follows the cached transitions from ``start`` itself."""

    def __init__(self, tree: Tree) -> None:
        #: Each has a condition (a set of bytes, an assertion or None) and the nodes that follow.
        self._nodes: list[tuple[frozenset[int] | bytes | None, list[int]]] = [(None, [])]
        self._steps = self._cached = 0
        self._entry = self._build(tree, _ACCEPT, 0)
        self._states: dict[tuple[frozenset[int], int], State] = {}
        self.start = self._state(frozenset(), _EDGE)

    def search(self, text: bytes) -> bool:
        """Whether the pattern matches anywhere in the text."""
        state: Any = self.start
        for byte in text:
            state = state.get(byte) or self._advance(state, byte)
            if state is True:
                return True
        return (state.get(END) or self._advance(state, END)) is True

    def _node(self, condition: frozenset[int] | bytes | None, following: list[int]) -> int:
        self._nodes.append((condition, following))
        return len(self._nodes) - 1

    def _build(self, tree: Tree, then: int, depth: int) -> int:
        """Add the nodes that match ``tree`` and go on at ``then``; the first of them."""
        self._steps += 1
        if self._steps > _MAX_STEPS or depth > _MAX_DEPTH:
            raise invalid("Pattern too complex")
        kind, content, *bounds = tree
        if kind == "choice":
            return self._node(None, [self._build(branch, then, depth + 1) for branch in content])
        if kind == "sequence":
            for part in reversed(content):
                then = self._build(part, then, depth + 1)
            return then
        if kind == "repeat":
            return self._build_repeat(content, then, depth + 1, *bounds)
        return self._node(content, [then])

    def _build_repeat(self, tree: Tree, then: int, depth: int, least: int, most: int | None) -> int:
        first = then
        if most is None:
            following = [then]
            first = self._node(None, following)
            following.append(self._build(tree, first, depth))
        else:
            for _ in range(most - least):
                first = self._node(None, [self._build(tree, first, depth), then])
        for _ in range(least):
            first = self._build(tree, first, depth)
        return first

    def _state(self, nodes: frozenset[int], before: int) -> State:
        return self._states.setdefault((nodes, before), {_KEY: (nodes, before)})

    def _advance(self, state: State, byte: int) -> State | bool:
        """Compute and cache a transition: the next state, or True if a match ends before this byte."""
        nodes, before = state[_KEY]
        after = _EDGE if byte == END else _WORD if byte in WORD else _OTHER
        todo = [self._entry, *nodes]
        seen: set[int] = set()
        reached: set[int] = set()
        while todo:
            node = todo.pop()
            if node in seen:
                continue
            seen.add(node)
            condition, following = self._nodes[node]
            if isinstance(condition, frozenset):
                reached.update(following if byte in condition else ())
            elif condition is None or _ASSERTIONS[condition](before, after):
                todo += following
        self._cached += 1 + len(reached)
        if self._cached > _MAX_CACHED:
            self._drop_cache()
        result = state[byte] = _ACCEPT in seen or self._state(frozenset(reached), after)
        return result

    def _drop_cache(self) -> None:
        for state in self._states.values():
            state.clear()  # states refer to each other
        self._states.clear()
        self._cached = 0
        self.start = self._state(frozenset(), _EDGE)

    def __del__(self) -> None:
        if self._cached:
            self._drop_cache()
