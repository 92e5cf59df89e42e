"""What ``shardkv-admin check`` reports."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem in a cluster. ``kind`` is machine-readable. Unless ``serious``, it is only a warning."""

    kind: str
    text: str
    nodes: tuple[str, ...] = ()
    serious: bool = True
