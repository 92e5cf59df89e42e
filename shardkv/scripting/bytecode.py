"""Reads, edits and writes the bytecode of Lua 5.1. ``rewriting`` says which edits a script gets.

The input is always what ``string.dump`` made in this process, never anything from outside.
"""

from array import array
from collections.abc import Iterator, Mapping, Sequence
from itertools import accumulate
from struct import Struct
from typing import Final

MOVE, LOADK, GETTABLE, JMP, TEST, CALL, TAILCALL, FORLOOP, FORPREP = 0, 1, 6, 22, 26, 28, 29, 31, 32
SETLIST, VARARG = 34, 37

_HEADER: Final = 12
_INT: Final = Struct("i")
_SIZE: Final = Struct("N")
_DOUBLE: Final = Struct("d")
_NIL, _BOOLEAN, _NUMBER, _STRING = 0, 1, 3, 4
_CONSTANT_BYTES: Final = {_NIL: 0, _BOOLEAN: 1, _NUMBER: _DOUBLE.size}
_REGISTERS_MAX: Final = 250
_WIDE_MAX: Final = 2**18 - 1  #: the largest operand that takes the bits of both B and C
_NO_JUMP: Final = _WIDE_MAX // 2  #: the operand of a jump to the next instruction


class TooComplex(Exception):
    """An edit needs more registers or constants, or a longer jump, than Lua's instructions can name."""


def instruction(operation: int, a: int, b: int = 0, c: int = 0) -> int:
    """Encode an instruction with the operands A, B and C."""
    return operation | a << 6 | c << 14 | b << 23


def operands(word: int) -> tuple[int, int, int]:
    """The operands A, B and C of an instruction."""
    return word >> 6 & 255, word >> 23, word >> 14 & 511


def operation_of(word: int) -> int:
    """The operation code of an instruction."""
    return word & 63


def wide(operation: int, a: int, operand: int) -> int:
    """Encode an instruction with A and one wide operand. Raises TooComplex."""
    if not 0 <= operand <= _WIDE_MAX:
        raise TooComplex
    return instruction(operation, a, c=operand)


def skip(count: int) -> int:
    """Encode a jump over the next ``count`` instructions."""
    return wide(JMP, 0, _NO_JUMP + count)


class _Reader:
    def __init__(self, dump: bytes) -> None:
        self._dump = dump
        self._at = _HEADER

    def take(self, size: int) -> bytes:
        self._at += size
        return self._dump[self._at - size : self._at]

    def integer(self) -> int:
        value: int = _INT.unpack_from(self._dump, self._at)[0]
        self._at += _INT.size
        return value

    def words(self) -> array[int]:
        return array("I", self.take(4 * self.integer()))

    def string(self) -> bytes:
        """A string with its length, as it is written."""
        return self.take(_SIZE.size + _SIZE.unpack_from(self._dump, self._at)[0])

    def constant(self) -> bytes:
        kind = self.take(1)
        return kind + (self.string() if kind[0] == _STRING else self.take(_CONSTANT_BYTES[kind[0]]))


class Prototype:
    """A compiled function. A *place* is an index into its ``code``."""

    def __init__(self, reader: _Reader) -> None:
        self._source = reader.string()
        self.first_line, self._last_line = reader.integer(), reader.integer()
        self._upvalues, self.parameters, self._vararg_flags, self._registers = reader.take(4)
        self.code = reader.words()
        self._constants = [reader.constant() for _ in range(reader.integer())]
        self.nested = [Prototype(reader) for _ in range(reader.integer())]
        self._lines = reader.words()
        self._locals = [(reader.string(), reader.integer(), reader.integer()) for _ in range(reader.integer())]
        self._upvalue_names = [reader.string() for _ in range(reader.integer())]

    def places_of(self, *operations: int) -> Iterator[int]:
        """The places of the instructions with one of these operations."""
        words = enumerate(self.code)
        for place, word in words:
            operation = word & 63
            if operation in operations:
                yield place
            elif operation == SETLIST and not operands(word)[2]:
                next(words)  # In a long table constructor, the next word is a number and no instruction.

    def add_registers(self, count: int) -> int:
        """Add registers to the function, and return the first. Raises TooComplex."""
        if self._registers + count > _REGISTERS_MAX:
            raise TooComplex
        self._registers += count
        return self._registers - count

    def add_constant(self, value: bytes | float) -> int:
        """Add a string or a number to the constants, and return its index."""
        if isinstance(value, bytes):
            self._constants.append(bytes([_STRING]) + _SIZE.pack(len(value) + 1) + value + b"\0")
        else:
            self._constants.append(bytes([_NUMBER]) + _DOUBLE.pack(value))
        return len(self._constants) - 1

    def replace(self, edits: Mapping[int, Sequence[tuple[int, int]]]) -> None:
        """Replace some instructions, which are no jumps, with several. Each new instruction comes with the place whose
        line number it gets. Raises TooComplex, and then changes nothing."""
        lengths = array("I", [1]) * len(self.code)
        for place, new in edits.items():
            lengths[place] = len(new)
        moved = array("I", accumulate(lengths, initial=0))
        code, lines, done = array("I"), array("I"), 0
        for place, new in sorted(edits.items()):
            code += self.code[done:place] + array("I", [word for word, _ in new])
            lines += self._lines[done:place] + array("I", [self._lines[origin] for _, origin in new])
            done = place + 1
        code += self.code[done:]
        for place in self.places_of(JMP, FORLOOP, FORPREP):
            word = self.code[place]
            distance = moved[place + 1 + (word >> 14) - _NO_JUMP] - moved[place + 1]
            code[moved[place]] = wide(operation_of(word), operands(word)[0], _NO_JUMP + distance)
        self.code, self._lines = code, lines + self._lines[done:]
        self._locals = [(name, moved[start], moved[end]) for name, start, end in self._locals]

    def prepend(self, word: int) -> None:
        """Add a first instruction, to which no jump leads."""
        self.code.insert(0, word)
        self._lines.insert(0, self._lines[0])
        self._locals = [(name, start + 1, end + 1) for name, start, end in self._locals]

    def write(self, out: list[bytes]) -> None:
        """Append the function and its nested functions, in the format of ``string.dump``."""
        integer = _INT.pack
        out += self._source, integer(self.first_line), integer(self._last_line)
        out.append(bytes([self._upvalues, self.parameters, self._vararg_flags, self._registers]))
        out += integer(len(self.code)), self.code.tobytes(), integer(len(self._constants)), *self._constants
        out.append(integer(len(self.nested)))
        for function in self.nested:
            function.write(out)
        out += integer(len(self._lines)), self._lines.tobytes(), integer(len(self._locals))
        out += [name + integer(start) + integer(end) for name, start, end in self._locals]
        out += integer(len(self._upvalue_names)), *self._upvalue_names


class Chunk:
    """A dump, taken apart. ``functions`` has the main function, and then all that are nested in it."""

    def __init__(self, dump: bytes) -> None:
        self._header = dump[:_HEADER]
        self.functions = [Prototype(_Reader(dump))]
        for function in self.functions:
            self.functions += function.nested

    def dump(self) -> bytes:
        """The bytes for ``loadstring``."""
        out = [self._header]
        self.functions[0].write(out)
        return b"".join(out)
