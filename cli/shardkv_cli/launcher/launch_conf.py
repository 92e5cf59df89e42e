"""The text of launch.conf, which each launch writes anew and which people edit.

It has three parts, with a comment between each two: the configuration file and the first port, the lines that hold for
one launch, and the options that were given. An option that somebody has added counts as given wherever it stands, and
the comments may be changed or gone.
"""

from __future__ import annotations

import glob
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from shardkv.config import ConfigFault, Line, cmdline, conffile
from shardkv.config.quoting import quote_if_needed

_HEAD: Final = "# Written anew by each launch.\n"
_KEPT_ABOVE: Final = "# Later launches keep the configuration file and the first port above this line.\n"
_GIVEN: Final = "# The options that were given. shardkv-admin up keeps those below this line.\n"
#: The lines that a launch writes for itself: always with these values, or with any.
_OWN_LINES: Final = (
    ("cluster-enabled", "yes"),
    ("cluster-config-file", "nodes.conf"),
    ("logfile", "node.log"),
    ("daemonize", "no"),
    ("supervised", "no"),
    ("pidfile", ""),
)
_OWN_NAMES: Final = ("cluster-auth-secret-file", "cluster-seeds")
#: ``up`` writes these for its flags. They can also be given, so only their place tells.
_NAMES_OF_UP: Final = ("bind", "cluster-announce-ip", "cluster-slot-stats-enabled", "requirepass", "masterauth")


@dataclass(slots=True)
class Kept:
    """What the next launch takes from the last one."""

    file: Path | None = None
    port: int | None = None
    options: list[Line] = field(default_factory=list)


def render(file: Path | None, port: int | None, lines: str, options: Sequence[str]) -> str:
    """The launcher's own ``lines`` override the file, and the command line ``options`` both."""
    kept = "" if file is None else f"include {quote_if_needed(glob.escape(str(file)))}\n"
    kept += "" if port is None else f"port {port}\n"
    given = "".join(f"{' '.join(map(quote_if_needed, line.words))}\n" for line in cmdline.parse(options).lines)
    return _HEAD + kept + _KEPT_ABOVE + lines + _GIVEN + given


def parse(text: str, source: str) -> Kept:
    """``source`` names the text in errors. Raises ConfigFault."""
    written = list(enumerate(text.split("\n"), 1))
    lines = list(filter(None, (conffile.words_of(line, source, number) for number, line in written)))
    own_from = next((line.number for line in lines if _words(line) == _OWN_LINES[0]), 0)
    own_from = next((number for number, line in written if _is_comment(line, _KEPT_ABOVE)), own_from)
    given_from = next((number for number, line in written if _is_comment(line, _GIVEN)), 0)
    kept = Kept()
    for line in lines:
        name, *values = _words(line)
        if 0 < given_from < line.number:
            kept.options.append(line)
        elif line.number < own_from and name == "include" and len(values) == 1 and kept.file is None:
            kept.file = Path(re.sub(r"\[([*?[])\]", r"\1", line.words[1]))  # undoes glob.escape
        elif line.number < own_from and name == "port":
            kept.port = _port_in(line)
        elif line.number < own_from or not _is_own(line, lines, is_above_given=bool(given_from)):
            kept.options.append(line)
    return kept


def _words(line: Line) -> tuple[str, ...]:
    return tuple(word.lower() for word in line.words)


def _is_comment(written: str, comment: str) -> bool:
    """Whether a line is this comment, whatever its spacing, punctuation and case."""
    return re.findall(r"\w+", written.lower()) == re.findall(r"\w+", comment.lower())


def _is_own(line: Line, lines: Sequence[Line], *, is_above_given: bool) -> bool:
    """Whether a launch has written a line for itself. Without the comment before the given options, a line that could
    be either is taken as given."""
    name = line.words[0].lower()
    if is_above_given and name in (*_OWN_NAMES, *_NAMES_OF_UP):
        return True
    is_first = line is next(other for other in lines if other.words[0].lower() == name)
    return _words(line) in _OWN_LINES or (name in _OWN_NAMES and is_first)


def _port_in(line: Line) -> int:
    if len(line.words) != 2 or not (line.words[1].isascii() and line.words[1].isdecimal()):
        raise ConfigFault(line.source, line.number, line.text, "the port must be one number")
    return int(line.words[1])
