"""What ``shardkv-admin check`` reports."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem in a cluster. ``kind`` is machine-readable. Unless ``serious``, it is only a warning."""

    kind: str
    text: str
    nodes: tuple[str, ...] = ()
    serious: bool = True


class Advice(str):
    """A ``text``, and the ``command`` to which it leads, if there is one. As a string it has both in one line."""

    text: str
    command: str

    def __new__(cls, text: str, command: str = "") -> Self:
        advice = super().__new__(cls, f"{text}: {command}" if command else text)
        advice.text, advice.command = text, command
        return advice

    def after(self, sentence: str) -> Advice:
        """The same advice with a further sentence at its beginning."""
        return Advice(f"{sentence} {self.text}", self.command)

    @property
    def lines(self) -> list[str]:
        """The command has a line of its own, so that it can be pasted."""
        return [f"{self.text}:", self.command] if self.command else [self.text]


@dataclass(frozen=True, slots=True)
class Cause:
    """The reason for some findings, its ``symptoms``. Each command in the ``advice`` is a line of its own."""

    lines: Sequence[str]
    advice: Sequence[str]
    symptoms: Sequence[Finding] = ()
