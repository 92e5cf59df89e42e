"""What ``shardkv-admin check`` reports."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem in a cluster. ``kind`` is machine-readable. Unless ``serious``, it is only a warning."""

    kind: str
    text: str
    nodes: tuple[str, ...] = ()
    serious: bool = True


@dataclass(frozen=True, slots=True)
class Cause:
    """The reason for some findings, its ``symptoms``. Each command in the ``advice`` is a line of its own."""

    lines: Sequence[str]
    advice: Sequence[str]
    symptoms: Sequence[Finding] = ()
