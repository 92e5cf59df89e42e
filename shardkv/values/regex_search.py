"""Searches for a regular expression in linear time.

Python's ``re`` backtracks, so one pattern such as ``(a*)*b`` from a client could block the node indefinitely. Here the
pattern becomes a Thompson NFA. Compiled code follows its nodes directly. Without that, the DFA states that the texts
reach are built on demand and cached.
"""

from collections.abc import Callable
from functools import lru_cache
from itertools import chain
from typing import TYPE_CHECKING, Any, Final

from ..extensions import is_compiled
from .regex_syntax import WORD, Tree, invalid, parse

#: Maps a byte or END to the next state, or to the verdict; _KEY to its NFA nodes and the kind of the byte before.
type State = dict[int, Any]

_MAX_STEPS: Final = 20_000
_MAX_DEPTH: Final = 250
#: The cache is dropped when it holds this many transitions and NFA nodes.
_MAX_CACHED: Final = 20_000
END, _KEY = -1, -2
_ACCEPT: Final = 0
_EDGE, _WORD, _OTHER = range(3)
_ALWAYS: Final = 0b111_111_111


def _mask(holds: Callable[[int, int], bool]) -> int:
    """An assertion as one bit for each kind of the byte before and the byte after."""
    return sum(holds(before, after) << 3 * before + after for before in range(3) for after in range(3))


_ASSERTIONS: Final = {
    b"^": _mask(lambda before, after: before == _EDGE),
    b"$": _mask(lambda before, after: after == _EDGE),
    b"<": _mask(lambda before, after: before != _WORD == after),
    b">": _mask(lambda before, after: before == _WORD != after),
    b"b": _mask(lambda before, after: before != after or before == _EDGE),
    b"B": _mask(lambda before, after: before == after != _EDGE),
}


@lru_cache(maxsize=8)
def regex(pattern: bytes, *, nocase: bool = False) -> Automaton:
    """The automaton of a pattern. Raises ReplyError."""
    return Automaton(Nfa(parse(pattern, nocase=nocase)))


class Nfa:
    """The nodes of one pattern. The first one accepts."""

    def __init__(self, tree: Tree) -> None:
        #: Each has a condition (a set of bytes, or an assertion's mask) and the nodes that follow.
        self.nodes: list[tuple[frozenset[int] | int, list[int]]] = [(_ALWAYS, [])]
        self._steps = 0
        self.entry = self._build(tree, _ACCEPT, 0)

    def first_bytes(self) -> set[int]:
        """The bytes at which a match can begin, whatever the assertions say."""
        todo, seen, sets = [self.entry], {self.entry}, set()
        while todo:
            condition, following = self.nodes[todo.pop()]
            if isinstance(condition, frozenset):
                sets.add(condition)
            else:
                todo += set(following) - seen
                seen.update(following)
        return set(range(256)) if _ACCEPT in seen else set().union(*sets)

    def _node(self, condition: frozenset[int] | int, following: list[int]) -> int:
        self.nodes.append((condition, following))
        return len(self.nodes) - 1

    def _build(self, tree: Tree, then: int, depth: int) -> int:
        """Add the nodes that match ``tree`` and go on at ``then``; the first of them."""
        self._steps += 1
        if self._steps > _MAX_STEPS or depth > _MAX_DEPTH:
            raise invalid("Pattern too complex")
        kind, content, *bounds = tree
        if kind == "choice":
            return self._node(_ALWAYS, [self._build(branch, then, depth + 1) for branch in content])
        if kind == "sequence":
            for part in reversed(content):
                then = self._build(part, then, depth + 1)
            return then
        if kind == "repeat":
            return self._build_repeat(content, then, depth + 1, *bounds)
        return self._node(_ASSERTIONS[content] if kind == "assert" else content, [then])

    def _build_repeat(self, tree: Tree, then: int, depth: int, least: int, most: int | None) -> int:
        first = then
        if most is None:
            following = [then]
            first = self._node(_ALWAYS, following)
            following.append(self._build(tree, first, depth))
        else:
            for _ in range(most - least):
                first = self._node(_ALWAYS, [self._build(tree, first, depth), then])
        for _ in range(least):
            first = self._build(tree, first, depth)
        return first


class Automaton:
    """Searches with an NFA. A byte costs at most ``size`` steps."""

    def __init__(self, nfa: Nfa) -> None:
        self._nodes, self._entry = nfa.nodes, nfa.entry
        self.size = len(nfa.nodes)
        self._cached = 0
        self._states: dict[tuple[frozenset[int], int], State] = {}

    def search(self, text: bytes) -> bool:
        """Whether the pattern matches anywhere in the text."""
        return self.advance(frozenset(), text, 0, len(text) + 1) is None

    def advance(self, active: frozenset[int], text: bytes, start: int, stop: int) -> frozenset[int] | None:
        """Part of a search, whose last position is the text's length. Returns the active nodes at ``stop`` from those
        at ``start``, or None for a match."""
        state: Any = self._state(active, _kind(text[start - 1] if start else END))
        for byte in chain(text[start:stop], (END,) * (stop > len(text))):
            state = state.get(byte) or self._advance(state, byte)
            if state is True:
                return None
        nodes: frozenset[int] = state[_KEY][0]
        return nodes

    def _state(self, nodes: frozenset[int], before: int) -> State:
        return self._states.setdefault((nodes, before), {_KEY: (nodes, before)})

    def _advance(self, state: State, byte: int) -> State | bool:
        """Compute and cache a transition: the next state, or True if a match ends before this byte."""
        nodes, before = state[_KEY]
        after = _kind(byte)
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
            elif condition >> 3 * before + after & 1:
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

    def __del__(self) -> None:
        if self._cached:
            self._drop_cache()


def _kind(byte: int) -> int:
    return _EDGE if byte == END else _WORD if byte in WORD else _OTHER


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import Automaton as Automaton
