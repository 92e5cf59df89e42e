"""The grammar of redis.conf: one option per line, quoting, comments, ``include``. Files are read by the caller."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

from .quoting import split_words
from .schema import ConfigFault, Line

type ReadFile = Callable[[str], Sequence[tuple[str, str]]]
"""Maps a path or glob to the paths and contents of the matching files, in order. A glob may match nothing.

A file that cannot be read is an OSError. Texts are decoded by ``texts.read_text``.
"""

UNBALANCED: Final = "Unbalanced quotes in configuration line"
_BLANKS: Final = " \t\r\n"


def read(text: str, source: str, read_file: ReadFile) -> Iterator[Line]:
    """Parse a configuration text into lines, expanding each ``include``.

    ``source`` names the text in error messages. Raises ConfigFault for unbalanced quotes and for an include that cannot
    be read or that includes itself.
    """
    return _read(text, source, read_file, (source,))


def with_includes(lines: Iterable[Line], read_file: ReadFile, path: tuple[str, ...] = ()) -> Iterator[Line]:
    """The lines with each ``include`` expanded. ``path``: the files that are being read. Raises ConfigFault."""
    for line in lines:
        if line.words[0].lower() != "include" or len(line.words) != 2:
            yield line
            continue
        for name, included in _include(line, read_file):
            if name in path:
                raise ConfigFault(line.source, line.number, line.text, f"{name} includes itself")
            yield from _read(included, name, read_file, (*path, name))


def _read(text: str, source: str, read_file: ReadFile, path: tuple[str, ...]) -> Iterator[Line]:
    lines = (words_of(written, source, number) for number, written in enumerate(text.split("\n"), start=1))
    return with_includes(filter(None, lines), read_file, path)


def words_of(written: str, source: str, number: int) -> Line | None:
    """One line; None for a blank one or a comment. Raises ConfigFault for unbalanced quotes."""
    text = written.strip(_BLANKS)
    if not text or text.startswith("#"):
        return None
    words = split_words(text)
    if words is None:
        raise ConfigFault(source, number, text, UNBALANCED)
    return Line(source, number, text, tuple(words)) if words else None


def _include(line: Line, read_file: ReadFile) -> Sequence[tuple[str, str]]:
    try:
        return read_file(line.words[1])
    except OSError as problem:
        reason = f"can't read it: {problem.strerror or problem}"
        raise ConfigFault(line.source, line.number, line.text, reason) from problem
