"""The text of launch.conf, which each launch writes anew and which people edit.

It has three parts, with a comment between each two: the configuration file and the first port, the lines that hold for
one launch, and the options that were given. The comments may be changed or gone. An option that somebody has added
counts as given, unless it stands among the lines for one launch and could be one of them. The next launch then says
that it drops that line.
"""

import glob
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import takewhile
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
#: These can also be given, so only their place tells. All but the first two are for the flags of ``up``.
_OWN_NAMES: Final = (
    "cluster-auth-secret-file",
    "cluster-seeds",
    "bind",
    "cluster-announce-ip",
    "cluster-slot-stats-enabled",
    "requirepass",
    "masterauth",
)


@dataclass(slots=True)
class Kept:
    """What the next launch takes from the last one."""

    file: Path | None = None
    port: int | None = None
    options: list[Line] = field(default_factory=list)
    own_lines: list[Line] = field(default_factory=list)  #: The next launch writes its own in their place.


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
    given_from = given_from or _end_of_own_lines([line for line in lines if line.number >= own_from > 0])
    head = next((number for number, line in written if _is_comment(line, _HEAD)), 0)
    include = _own_include([line for line in lines if head < line.number < own_from])
    kept = Kept()
    for line in lines:
        if line is include:
            kept.file = Path(re.sub(r"\[([*?[])\]", r"\1", line.words[1]))  # undoes glob.escape
        elif line.number < own_from and _words(line)[0] == "port":
            kept.port = _port_in(line)
        elif own_from <= line.number < given_from and _may_be_own(line):
            kept.own_lines.append(line)
        else:
            kept.options.append(line)
    return kept


def _words(line: Line) -> tuple[str, ...]:
    return tuple(word.lower() for word in line.words)


def _is_comment(written: str, comment: str) -> bool:
    """Whether a line is this comment, whatever its spacing, punctuation and case."""
    return re.findall(r"\w+", written.lower()) == re.findall(r"\w+", comment.lower())


def _own_include(lines: Sequence[Line]) -> Line | None:
    """The line with the configuration file, whose path is absolute. Raises ConfigFault if two could be that line,
    because the wrong file can give the nodes other ports or IDs."""
    includes = [line for line in lines if _words(line)[0] == "include" and len(line.words) == 2]
    includes = [line for line in includes if Path(line.words[1]).is_absolute()] or includes
    if len(includes) > 1:
        first, other = includes[:2]
        advice = (
            f"either this line or line {first.number} includes the configuration file. Leave that one where it is, and "
            "move your own include to the end"
        )
        raise ConfigFault(other.source, other.number, other.text, advice)
    return next(iter(includes), None)


def _may_be_own(line: Line) -> bool:
    return _words(line) in _OWN_LINES or _words(line)[0] in _OWN_NAMES


def _end_of_own_lines(lines: Sequence[Line]) -> int:
    """The number of the line after those that a launch may have written for itself, if no comment says so."""
    return max((line.number + 1 for line in takewhile(_may_be_own, lines)), default=0)


def _port_in(line: Line) -> int:
    if len(line.words) != 2 or not (line.words[1].isascii() and line.words[1].isdecimal()):
        raise ConfigFault(line.source, line.number, line.text, "the port must be one number")
    return int(line.words[1])
