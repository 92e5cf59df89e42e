"""The two configuration files of a launched node."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from shardkv.config.texts import read_text

from .secret import write_private

#: The node's own, which CONFIG REWRITE changes.
NODE_CONF: Final = "node.conf"
#: Written anew by each launch. It overrides the other.
LAUNCH_CONF: Final = "launch.conf"
_HEAD: Final = "# This node's own options. Those of launch.conf and of the command line override them.\n"
#: Saved lines that a directive does not override by coming later, so that they have to go.
_IN_THE_WAY: Final = {"loadmodule": "loadmodule ", "user": "user ", "aclfile": "user ", "requirepass": "user default "}


def write_files(home: Path, words: Sequence[str], lines: str, defaults: str) -> None:
    """``words``: the node's command line. ``defaults`` yield to what the node has saved. Raises OSError."""
    own = home / NODE_CONF
    text = read_text(own.read_bytes()) if own.exists() else ""
    if not text or text.startswith("cluster-auth-secret "):  # earlier releases wrote their launch.conf here
        text = _HEAD
    given = _directives(lines) | _directives("\n".join(word[2:] for word in words if word.startswith("--")))
    dropped = tuple(start for name, start in _IN_THE_WAY.items() if name in given)
    write_private(own, "".join(line for line in text.splitlines(keepends=True) if not line.startswith(dropped)))
    unsaved = (line for line in defaults.splitlines(keepends=True) if not _directives(line) & _directives(text))
    write_private(home / LAUNCH_CONF, lines + "".join(unsaved))


def _directives(text: str) -> set[str]:
    return {word for line in text.lower().splitlines() for word in line.split()[:1]}
