"""The module, and how its commands are declared."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import Any, Final, TypeAlias

from ...commands.declaration.flags import CHANGE, READ
from ...commands.declaration.grammar import Arg, arity_of, key, maybe, value
from ...module import Context, Module, ReplyError
from ...resp.replies import Reply
from .document import Document
from .nodes import Steps

module = Module("ReJSON", version="8.8.0", category="json", types=[Document])

READS: Final = key("key", READ)
CHANGES: Final = key("key", CHANGE)
PATH: Final = value("path")
OPTIONAL_PATH: Final = maybe(PATH)
VALUE: Final = value("value")

PER_MATCH: Final = "O(log N) for each value that the path visits"
PER_BYTE: Final = f"{PER_MATCH}, plus the size of the values passed or returned"

#: The first steps run without a look at the clock, so that a short command is never interrupted.
_UNPAUSED: Final = range(16)

Body: TypeAlias = Callable[[Context, list[bytes]], Steps[Reply]]


def wrong_arity(ctx: Context) -> ReplyError:
    return ReplyError(f"ERR wrong number of arguments for '{ctx.command.name}' command")


def command(
    name: str, *grammar: Arg, since: str = "1.0.0", complexity: str = PER_MATCH, **details: Any
) -> Callable[[Body], Body]:
    """Declares a command that runs in steps.

    As in Redis, a missing argument is noticed when the command runs, not when it is queued, and most commands ignore
    surplus ones.
    """
    least = abs(arity_of(grammar, 1))

    def declare(body: Body) -> Body:
        @module.command(name, grammar=grammar, raw=True, arity=-2, since=since, complexity=complexity, **details)
        @wraps(body)
        def run(ctx: Context, words: list[bytes]) -> Reply:
            if len(words) < least:
                raise wrong_arity(ctx)
            steps = body(ctx, words)
            try:
                for _ in _UNPAUSED:
                    next(steps)
            except StopIteration as end:
                return end.value
            return ctx.run_steps(steps)

        return body

    return declare
