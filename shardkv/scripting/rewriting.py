"""The two changes that the sandbox makes to the bytecode of a script. Neither changes what the script means.

**Named parameters before** ``...``. When Lua 5.1.5 calls such a function, it first makes room for the frame, and then
moves the frame up by one slot for each missing argument (CVE-2014-5461). Lua has seven slots to spare above a frame,
and takes four of them without a check to call a metamethod. So three named parameters are safe. A function with more
becomes one that has none: ``function(a, b, c, d, ...)`` begins with ``local a, b, c, d = ...``, and each ``...`` in its
body becomes ``select(5, ...)``. If the body does not use ``...``, Lua checks the room a second time by itself.

**Tail calls of library functions.** In Redis these are C functions, so the caller's frame stays, and an error has its
line number. Many of the sandbox's are Lua functions, whose frame would replace the caller's. So each tail call first
looks at the function that it is about to call, and makes a plain call if that is one of the sandbox's.

The new instructions need ``select`` and the set of the sandbox's functions. They get both by indexing a string, because
``sandbox.lua`` keeps them among the methods of strings, which every function can reach and no script can change.
"""

from contextlib import suppress
from typing import Final

from .bytecode import (
    CALL,
    GETTABLE,
    LOADK,
    MOVE,
    TAILCALL,
    TEST,
    VARARG,
    Chunk,
    Prototype,
    TooComplex,
    instruction,
    operands,
    operation_of,
    skip,
    wide,
)

SAFE_PARAMETERS: Final = 3
#: The name of ``select`` among the methods of strings.
_SELECT: Final = b"(select)"
#: An operand gives a number of values as one more than that. 0 stands for all that there are.
_ALL_VALUES, _ONE_VALUE = 0, 2


class UnsafeFunction(Exception):
    """A function needs the first change, but is too close to Lua's limits for it."""


def rewrite(dump: bytes) -> bytes | None:
    """The changed dump of a script, or None if it needs no change. Raises UnsafeFunction."""
    chunk, changed = Chunk(dump), False
    for function in chunk.functions:
        try:
            changed |= _take_parameters_from_varargs(function)
        except TooComplex:
            raise UnsafeFunction(
                f"function at line {function.first_line} is too complex "
                f"to have more than {SAFE_PARAMETERS} named parameters and '...'"
            ) from None
        with suppress(TooComplex):  # Without this change, an error only lacks its line number.
            changed |= _keep_frames(function)
    return chunk.dump() if changed else None


def _take_parameters_from_varargs(function: Prototype) -> bool:
    count = function.parameters
    if count <= SAFE_PARAMETERS or not (places := list(function.places_of(VARARG))):
        return False
    spare = function.add_registers(3)
    select, first = function.add_constant(_SELECT), function.add_constant(count + 1)
    edits = {}
    for place in places:
        target, wanted, _ = operands(function.code[place])
        # A call overwrites all registers above its own. Only a single value can have live registers above it.
        callee = spare if wanted == _ONE_VALUE else target
        words = [
            wide(LOADK, callee, select),
            instruction(GETTABLE, callee, callee, callee),
            wide(LOADK, callee + 1, first),
            instruction(VARARG, callee + 2, _ALL_VALUES),
            instruction(CALL, callee, _ALL_VALUES, wanted),
        ]
        if callee != target:
            words.append(instruction(MOVE, target, callee))
        edits[place] = [(word, place) for word in words]
    function.replace(edits)
    function.prepend(instruction(VARARG, 0, count + 1))
    function.parameters = 0
    return True


def _keep_frames(function: Prototype) -> bool:
    if not (places := list(function.places_of(TAILCALL))):
        return False
    code, spare, any_string = function.code, function.add_registers(1), function.add_constant(b"")
    edits = {}
    for place in places:
        # Nothing may come between instructions that pass on all their values, as in ``return f(g(...))``.
        start = place
        while operation_of(code[start]) != VARARG and operands(code[start])[1] == _ALL_VALUES:
            start -= 1
        callee, arguments, _ = operands(code[place])
        # Lua's compiler puts a return of all values after each tail call.
        plain_call = [*code[start:place], instruction(CALL, callee, arguments, _ALL_VALUES), code[place + 1]]
        test = [
            wide(LOADK, spare, any_string),
            instruction(GETTABLE, spare, spare, callee),
            instruction(TEST, spare),
            skip(len(plain_call)),
        ]
        edits[start] = [
            *((word, start) for word in test),
            *((word, origin) for origin, word in enumerate(plain_call, start)),
            (code[start], start),
        ]
    function.replace(edits)
    return True
