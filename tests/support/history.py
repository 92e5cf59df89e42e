"""What clients record: transactions of steps on keys."""

from dataclasses import dataclass
from enum import Enum
from math import inf
from typing import Final

from .wire import Word
from .wire_replies import Reply

WIDTH: Final = 8  #: of a number in a string


class Form(Enum):
    """How a key stores its list of numbers."""

    LIST = "list"
    TEXT = "text"  #: a string that grows by APPEND
    SOURCE = "source"  #: a list whose only element is moved away, which counts as appending ``TAKEN``


TAKEN: Final = 0


@dataclass(frozen=True, slots=True)
class Key:
    """A list of numbers."""

    name: str
    form: Form = Form.LIST

    def reading(self) -> tuple[Word, ...]:
        """The request that reads it."""
        return ("GET", self.name) if self.form is Form.TEXT else ("LRANGE", self.name, 0, -1)

    def numbers(self, reply: Reply) -> list[int]:
        """The list, from the reply to that request."""
        if self.form is Form.TEXT:
            return [int(reply[at : at + WIDTH]) for at in range(0, len(reply or b""), WIDTH)]
        elements = [*map(int, reply)]
        return elements if self.form is Form.LIST else [] if elements else [TAKEN]


@dataclass(eq=False, slots=True)
class Step:
    """An append of ``number``, or a read if that is None."""

    key: Key
    number: int | None = None
    seen: list[int] | None = None  #: by a read
    length: int | None = None  #: after an append, if the reply tells

    def request(self) -> tuple[Word, ...]:
        """The request that makes it."""
        if self.number is None:
            return self.key.reading()
        return "APPEND" if self.key.form is Form.TEXT else "RPUSH", self.key.name, f"{self.number:0{WIDTH}}"

    def take(self, reply: Reply) -> None:
        """Record the reply to that request. Raises TypeError or ValueError if it cannot be one."""
        if self.number is None:
            self.seen = self.key.numbers(reply)
        else:
            self.length = reply // (WIDTH if self.key.form is Form.TEXT else 1)

    def __str__(self) -> str:
        if self.number is not None:
            return f"append {self.number} to {self.key.name}"
        return f"read {self.key.name}" + ("" if self.seen is None else f" up to {self.seen[-1:]}")


class Outcome(Enum):
    """What the client knows."""

    DONE = "done"
    REFUSED = "refused"  #: nothing has changed
    UNKNOWN = "unknown"  #: all of it may happen, or nothing


@dataclass(eq=False, slots=True)
class Transaction:
    """Steps that happen at one moment, between ``began`` and ``ended``."""

    steps: list[Step]
    began: float
    ended: float = inf
    outcome: Outcome = Outcome.UNKNOWN
    origin: str = ""  #: the form of the request, and the node
    follows: Transaction | None = None  #: in its pipeline

    def __str__(self) -> str:
        steps = ", ".join(map(str, self.steps))
        return f"[{self.origin} {self.began:.3f} to {self.ended:.3f}, {self.outcome.value}: {steps}]"


@dataclass(eq=False, slots=True)
class Operation:
    """A transaction of one step, in short: it appends ``value`` to a list, or ``reads`` the last one, as if the list
    were a register. ``ended`` stays infinite without a reply."""

    key: int
    value: int | None
    began: float
    ended: float = inf
    reads: bool = False
