"""Commands that take long or need other shards are generators, run by ``Context.run_steps``."""

from collections.abc import Generator, Sequence
from typing import Any, Final


class AskShards:
    """Yield this to send a request to the primary of every shard; the ``yield`` returns the list of replies. An error
    of any shard is raised there. A node that holds all slots runs the request itself, and so does its replica, unless
    the request is for the ``primary_first``: then only if the primary does not answer it."""

    __slots__ = ("primary_first", "words")

    def __init__(self, words: Sequence[bytes], *, primary_first: bool = False) -> None:
        self.words = list(words)
        self.primary_first = primary_first


class Checkpoint:
    """A command that has written is not interrupted at a bare ``yield``, but it may be at ``yield CHECKPOINT``. What it
    gave to ``Context.replicate`` so far is propagated then, and stays done if the command is cancelled."""


CHECKPOINT: Final = Checkpoint()

#: A bare ``yield`` lets other clients be served. The generator returns the reply.
type Steps = Generator[AskShards | Checkpoint | None, Any, Any]
