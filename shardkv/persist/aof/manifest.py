"""The manifest of a multi-part AOF, in Redis 7's format.

A line is ``file NAME seq NUMBER type TYPE``. The types are base (``b``, at most one), incremental (``i``, in order) and
history (``h``, obsolete and to be deleted). Lines that begin with ``#`` and unknown key-value pairs are skipped. A
manifest is immutable: each change returns a new one.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final

from ...config.quoting import quote, split_words
from ...utf8 import to_text

#: Redis reads lines up to this length.
LINE_MAX: Final = 1024

BASE: Final = "b"
INCREMENT: Final = "i"
HISTORY: Final = "h"

_INCREMENT_SUFFIX: Final = ".incr.aof"


class ManifestFault(ValueError):
    """An invalid manifest; ``str()`` gives the line and the reason."""


@dataclass(frozen=True, slots=True)
class Part:
    """One file of the log."""

    name: str
    sequence: int
    kind: str

    def __str__(self) -> str:
        plain = self.name.isascii() and self.name.isprintable() and not set(self.name) & set(" \"'\\")
        return f"file {self.name if plain else quote(self.name)} seq {self.sequence} type {self.kind}"


@dataclass(frozen=True, slots=True)
class Manifest:
    """The files of a log called ``name``."""

    name: str
    base: Part | None = None
    increments: tuple[Part, ...] = ()
    history: tuple[Part, ...] = ()
    base_sequence: int = 0  #: the last number assigned
    increment_sequence: int = 0

    @property
    def file_name(self) -> str:
        """The manifest's own file name."""
        return f"{self.name}.manifest"

    @property
    def temporary_increment(self) -> str:
        """The file that receives writes while the first base is written. It joins the AOF only afterwards."""
        return f"temp-{self.name}.incr"

    @property
    def parts(self) -> tuple[Part, ...]:
        """The files to load, in order."""
        return (() if self.base is None else (self.base,)) + self.increments

    @property
    def current(self) -> Part | None:
        """The file that is being appended to."""
        return self.increments[-1] if self.increments else None

    def __str__(self) -> str:
        parts = (*((self.base,) if self.base else ()), *self.history, *self.increments)
        return "".join(f"{part}\n" for part in parts)

    # ---- updates

    def with_increment(self) -> Manifest:
        """With a new incremental file."""
        sequence = self.increment_sequence + 1
        part = Part(f"{self.name}.{sequence}{_INCREMENT_SUFFIX}", sequence, INCREMENT)
        return replace(self, increments=(*self.increments, part), increment_sequence=sequence)

    def with_base(self, *, preamble: bool) -> Manifest:
        """With a new base that replaces the old one and all incremental files but the last."""
        sequence = self.base_sequence + 1
        part = Part(f"{self.name}.{sequence}.base.{'rdb' if preamble else 'aof'}", sequence, BASE)
        return replace(
            self, base=part, base_sequence=sequence, history=self._outdated((self.base,) if self.base else ())
        )

    def rewritten(self, *, preamble: bool, appending: bool) -> Manifest:
        """A new base was written. ``appending``: the last file is being appended to, and begins where the base ends;
        without it nothing is kept beside the base."""
        kept = self.increments[-1:] if appending else ()
        outdated = self.increments[: len(self.increments) - len(kept)]
        based = self.with_base(preamble=preamble)
        return replace(based, increments=kept, history=based._outdated(outdated))

    def emptied(self) -> Manifest:
        """With all files as history, so that none is loaded and no name is used again."""
        return replace(self, base=None, increments=(), history=self._outdated(self.parts))

    def without_history(self) -> Manifest:
        """With the history entries removed."""
        return replace(self, history=())

    def adopting(self) -> Manifest:
        """With a single-file AOF from before Redis 7 as the base."""
        return replace(self, base=Part(self.name, 1, BASE), base_sequence=1)

    def _outdated(self, parts: tuple[Part, ...]) -> tuple[Part, ...]:
        """The history with these parts added, newest first."""
        return (*(replace(part, kind=HISTORY) for part in reversed(parts)), *self.history)


def parse(text: str, name: str) -> Manifest:
    """Parse a manifest; ``name`` is ``appendfilename``. Raises ManifestFault."""
    base: Part | None = None
    increments: list[Part] = []
    history: list[Part] = []
    for number, part in _parts(text):
        if part.kind == BASE:
            if base is not None:
                raise ManifestFault(f"line {number}: Found duplicate base file information")
            base = part
        elif part.kind == HISTORY:
            history.append(part)
        else:
            if increments and part.sequence <= increments[-1].sequence:
                detail = f"{part.sequence} does not follow {increments[-1].sequence}"
                raise ManifestFault(f"line {number}: Found a non-monotonic sequence number: {detail}")
            increments.append(part)
    if base is None and not increments and not history:
        raise ManifestFault("Found an empty AOF manifest")
    _refuse_newer_history(history, increments)
    # Never reuse a number: a file of that name may still be awaiting deletion.
    outdated = [part for part in history if _is_increment(part)]
    bases = [part for part in history if not _is_increment(part)]
    return Manifest(
        name,
        base,
        tuple(increments),
        tuple(history),
        max((part.sequence for part in (*bases, *((base,) if base else ()))), default=0),
        max((part.sequence for part in (*outdated, *increments)), default=0),
    )


def _is_increment(part: Part) -> bool:
    """Whether a part is, or once was, an incremental file."""
    return part.name.endswith(_INCREMENT_SUFFIX)


def _refuse_newer_history(history: list[Part], increments: list[Part]) -> None:
    """Reject history entries that are newer than the live files. History is listed newest first and ends with a base.
    One flipped bit turns ``i`` into ``h``, which would get the file deleted; such a line comes after that base."""
    young = [part for part in history if _is_increment(part) and increments and part.sequence >= increments[0].sequence]
    if history and _is_increment(history[0]) and _is_increment(history[-1]):
        young.append(history[-1])
    if young:
        raise ManifestFault(f"{young[0].name} can't be of type {HISTORY}: it is newer than a file that is still in use")


def _parts(text: str) -> Iterator[tuple[int, Part]]:
    """The lines that name a file, with their numbers."""
    if not text:
        return
    if not text.endswith("\n"):
        raise ManifestFault(
            f"line {text.count(chr(10)) + 1}: Invalid AOF manifest file format, the last line has no newline"
        )
    for number, line in enumerate(text[:-1].split("\n"), start=1):
        if not line.startswith("#"):
            yield number, _part(line, number)


def _part(line: str, number: int) -> Part:
    if len(line) >= LINE_MAX:
        raise ManifestFault(f"line {number}: The AOF manifest file contains too long line")
    words = split_words(line)
    if not words or len(words) % 2:
        raise ManifestFault(f"line {number}: Invalid AOF manifest file format, expected key-value pairs")
    if len({word.lower() for word in words[::2]}) * 2 != len(words):
        raise ManifestFault(f"line {number}: Invalid AOF manifest file format, duplicate key")
    pairs = {key.lower(): value for key, value in zip(words[::2], words[1::2], strict=True)}
    name, sequence, kind = pairs.get("file", ""), pairs.get("seq", ""), pairs.get("type", "")
    if not name or not sequence.isascii() or not sequence.isdigit() or int(sequence) < 1 or not kind:
        raise ManifestFault(f"line {number}: Invalid AOF manifest file format, file, seq and type are required")
    if "/" in name:
        raise ManifestFault(f"line {number}: File can't be a path, just a filename")
    if kind not in (BASE, INCREMENT, HISTORY):
        raise ManifestFault(f"line {number}: Unknown AOF file type {kind}")
    return Part(name, int(sequence), kind)


def read(data: bytes, name: str) -> Manifest:
    """Parse the bytes of a manifest. Raises ManifestFault."""
    return parse(to_text(data), name)
