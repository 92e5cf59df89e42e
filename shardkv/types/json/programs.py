"""Paths as nested tuples, for ``matching.pyx``. A program is a tuple of instructions; each starts with its code."""

from typing import Any, Final

type Instruction = tuple[Any, ...]
type Program = tuple[Instruction, ...]

KEYS: Final = 0  #: then a tuple of names or indexes
WILDCARD: Final = 1
SLICE: Final = 2  #: then a slice
DESCENDANTS: Final = 3
FILTER: Final = 4  #: then alternatives, each a tuple of conditions: filters, or one of the next two
EXISTS: Final = 5  #: then an operand: the text of a literal, or a location below ``@``
COMPARE: Final = 6  #: then the outcomes for which it holds, and two operands

LESS, EQUAL, GREATER, UNLIKE = 1, 2, 4, 8
OUTCOMES: Final = {
    b"<": LESS,
    b"<=": LESS | EQUAL,
    b">": GREATER,
    b">=": GREATER | EQUAL,
    b"==": EQUAL,
    b"!=": LESS | GREATER | UNLIKE,
}


def all_of(instructions: list[Instruction | None]) -> Program | None:
    """These instructions, unless one is missing."""
    return None if None in instructions else tuple(filter(None, instructions))
