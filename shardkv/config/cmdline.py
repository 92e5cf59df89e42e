"""The grammar of redis-server's command line: ``[FILE] [-] [--option value ...] ...``."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from .conffile import words_of
from .quoting import quote
from .schema import Line

SOURCE: Final = "the command line"


@dataclass(frozen=True, slots=True)
class CommandLine:
    """A parsed command line. The file, standard input and ``lines`` apply in that order; the last setting wins."""

    file: str | None = None
    from_stdin: bool = False
    lines: tuple[Line, ...] = ()
    show_version: bool = False
    show_help: bool = False


def parse(argv: Sequence[str]) -> CommandLine:
    """Parse the arguments after the program name. Raises ConfigFault if one has unbalanced quotes.

    An option takes all arguments up to the next one that starts with ``--``. The first argument after an option is
    always its value (``--masterauth --secret``), except after ``--save``, which needs none. ``"--port 7000"`` as a
    single argument is also accepted. Each option gets its own line number.
    """
    if argv and argv[0] in ("-v", "--version"):
        return CommandLine(show_version=True)
    if argv and argv[0] in ("-h", "--help"):
        return CommandLine(show_help=True)
    file = argv[0] if argv and not argv[0].startswith("-") else None
    from_stdin = False
    texts: list[str] = []
    wants_value = False
    last = len(argv) - 1
    for index, word in enumerate(argv):
        if index == 0 and file is not None:
            continue
        if word == "-" and index in (0, last):
            from_stdin = True
        elif word.startswith("--") and not wants_value:
            alone = index == last or argv[index + 1].startswith("--")
            texts.append(word[2:])
            if alone and word.lower() == "--save":
                texts[-1] += ' ""'
            else:
                wants_value = len(word.split()) == 1
        else:
            if not texts:
                texts.append("")
            texts[-1] = f"{texts[-1]} {quote(word)}".lstrip()
            wants_value = False
    lines = (words_of(text, SOURCE, number) for number, text in enumerate(texts, start=1))
    return CommandLine(file, from_stdin, tuple(line for line in lines if line is not None))
