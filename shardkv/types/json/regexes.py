"""Matches regular expressions in linear time, as Redis does: by an automaton that never backtracks.

Python's engines backtrack, and a timeout would let a replica decide differently from its primary. The linear engines
that have Python bindings need C++ or Rust to install on free-threaded Python.
"""

from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from .budget import Budget
from .codec import loads
from .nodes import Steps
from .regex_parser import MAX_NESTING, Atom, Expression, Repeat, parse_regex, too_complex

MAX_INSTRUCTIONS: Final = 10_000
#: Transitions and the instructions in their states that one expression caches.
_CACHED: Final = 10_000
_ACCEPT: Final = 0

#: The instructions that are in progress, and a character of the same sort as the last one ("" at the start).
type _State = tuple[frozenset[int], str]


class Regex:
    """Thompson's construction, with the transitions between sets of instructions cached as they are needed."""

    def __init__(self, expression: Expression) -> None:
        #: Each instruction has a test, or none, and the instructions that follow it.
        self._program: list[tuple[Atom | None, list[int]]] = [(None, [])]
        self._start = self._compile(expression, _ACCEPT, 0)
        self._transitions: dict[tuple[_State, str], _State | None] = {}
        self._cached = 0

    def search(self, pieces: Iterable[str], budget: Budget) -> Steps[bool]:
        """Whether it matches anywhere in the text that consists of these pieces."""
        state: _State = frozenset(), ""
        transitions = self._transitions
        for piece in pieces:
            for character in piece:
                try:
                    following = transitions[state, character]
                except KeyError:
                    following, work = self._advance(state, character)
                    if budget.spend(work):
                        yield
                if following is None:
                    return True
                state = following
            if budget.spend(len(piece) // 8):
                yield
        return (transitions.get((state, "")) or self._advance(state, "")[0]) is None

    def _emit(self, atom: Atom | None, following: list[int]) -> int:
        if len(self._program) >= MAX_INSTRUCTIONS:
            raise too_complex()
        self._program.append((atom, following))
        return len(self._program) - 1

    def _compile(self, expression: Expression, then: int, depth: int) -> int:
        """The first instruction of an expression that goes on with ``then``."""
        if depth > 2 * MAX_NESTING:
            raise too_complex()
        if isinstance(expression, Atom):
            return self._emit(expression, [then])
        if isinstance(expression, Repeat):
            return self._compile_repeat(expression, then, depth + 1)
        starts = []
        for sequence in expression:
            start = then
            for item in reversed(sequence):
                start = self._compile(item, start, depth + 1)
            starts.append(start if sequence else self._emit(None, [then]))
        return self._emit(None, starts)

    def _compile_repeat(self, repeat: Repeat, then: int, depth: int) -> int:
        body, least, most = repeat
        exits = [then]
        start = self._emit(None, exits)
        if most is None:
            exits.append(self._compile(body, start, depth))
            if least:
                start, least = exits[-1], least - 1
        else:
            for _ in range(most - least):
                start = self._emit(None, [self._compile(body, start, depth), then])
        for _ in range(least):
            start = self._compile(body, start, depth)
        return start

    def _advance(self, state: _State, character: str) -> tuple[_State | None, int]:
        """The state after a character ("" is the end), or None if a match ends before it; and the work it took."""
        active, before = state
        pending, seen, reached = [self._start, *active], set(), set()
        while pending:
            instruction = pending.pop()
            if instruction in seen:
                continue
            seen.add(instruction)
            atom, following = self._program[instruction]
            if atom is None or atom.test.match(before + character, len(before)):
                if atom is not None and atom.consumes:
                    reached.update(following)
                else:
                    pending += following
        sort = "a" if character.isalnum() or character == "_" else "\n" if character == "\n" else " "
        result = None if _ACCEPT in seen else (frozenset(reached), sort)
        self._cached += 4 + len(reached)
        if self._cached > _CACHED:
            self._transitions.clear()
            self._cached = 0
        self._transitions[state, character] = result
        return result, len(seen)


@lru_cache(maxsize=16)
def compile_regex(source: bytes) -> Regex | None:
    """The expression in a JSON string. None if it is invalid: in Redis it then matches nothing."""
    expression = parse_regex(loads(source))
    return None if expression is None else Regex(expression)
