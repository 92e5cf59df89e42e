"""HIGHLIGHT and SUMMARIZE. The words of a returned field are found by cutting it again, not from stored offsets."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING, Final, NamedTuple

from shardkv.errors import ReplyError

from ..arguments import Arguments, shown
from ..text.words import SEPARATORS, spans

if TYPE_CHECKING:
    from ..schema import Schema

#: Matches with more words than this between them belong to different fragments.
_MAX_GAP: Final = 7
#: LEN counts words, but the context is cut by bytes.
_BYTES_PER_WORD: Final = 6
_LETTERS: Final = bytes(set(range(256)) - set(SEPARATORS))
_BLANKS: Final = re.compile(rb"\s+")
_NO_TAGS: Final = (b"", b"")


class Summary(NamedTuple):
    """The options of SUMMARIZE."""

    fragments: int = 3
    length: int = 20
    separator: bytes = b"... "


class Occurrence(NamedTuple):
    """A word of a text that matches the query."""

    start: int
    end: int
    position: int
    term: bytes
    weight: float


def occurrences(
    text: bytes, language: str, variants: Mapping[bytes, tuple[bytes, ...]], weights: dict[bytes, float]
) -> Iterator[Occurrence]:
    """The words that are indexed under one of the terms in ``weights``."""
    position = 0
    if not text and b"" in weights:
        yield Occurrence(0, 0, 1, b"", weights[b""])
    for start, end, word in spans(text, language):
        terms = variants[word]
        position += bool(terms)
        for term in terms:
            if term in weights:
                yield Occurrence(start, end, position, term, weights[term])
                break


class Markup:
    """The HIGHLIGHT and SUMMARIZE clauses of a request, by field; None stands for all fields. True if there are any."""

    def __init__(self) -> None:
        self._tags: dict[bytes | None, tuple[bytes, bytes]] = {}
        self._summaries: dict[bytes | None, Summary] = {}

    def __bool__(self) -> bool:
        return bool(self._tags or self._summaries)

    def take(self, clause: bytes, args: Arguments) -> None:
        """Consume the options of a clause."""
        try:
            names = (args.accept(b"FIELDS") and args.counted("")) or (None,)
            if clause == b"SUMMARIZE":
                self._summaries |= dict.fromkeys(names, _summary(args))
            else:
                tags = (args.word(), args.word()) if args.accept(b"TAGS") else (b"<b>", b"</b>")
                self._tags |= dict.fromkeys(names, tags)
        except ReplyError:
            raise ReplyError(f"Bad arguments for {clause.decode()}") from None

    def named(self) -> list[bytes]:
        """The fields that the clauses name."""
        return [name for name in (*self._summaries, *self._tags) if name is not None]

    def check(self, schema: Schema, returned: Collection[bytes] | None) -> None:
        """Refuse clauses that cannot be served."""
        if not self:
            return
        if not schema.highlights:
            raise ReplyError("Cannot use highlight/summarize because NOOFSETS was specified at index level")
        for name in self.named() if returned is None else ():
            if schema.on_json or name not in schema.fields:
                raise ReplyError(f"No such property `{shown(name)}`")

    def apply(self, name: bytes, text: bytes, matching: Iterator[Occurrence]) -> bytes:
        """The value of a TEXT field as it is returned."""
        tags = self._tags.get(name) or self._tags.get(None)
        summary = self._summaries.get(name) or self._summaries.get(None)
        if summary is not None:
            return _summarized(text, list(matching), summary, tags or _NO_TAGS)
        return text if tags is None else _tagged(text, 0, len(text), list(matching), tags)


def _summary(args: Arguments) -> Summary:
    summary = Summary()
    while True:
        if args.accept(b"FRAGS"):
            summary = summary._replace(fragments=args.integer(""))
        elif args.accept(b"LEN"):
            summary = summary._replace(length=args.integer(""))
        elif args.accept(b"SEPARATOR"):
            summary = summary._replace(separator=args.word())
        else:
            return summary


def _tagged(text: bytes, start: int, end: int, matching: list[Occurrence], tags: tuple[bytes, bytes]) -> bytes:
    parts: list[bytes] = []
    for word in matching:
        if parts and word.start == start:  # the characters of a Chinese word share one pair of tags
            parts.pop()
        else:
            parts += (text[start : word.start], tags[0])
        parts += (text[word.start : word.end], tags[1])
        start = word.end
    return b"".join(parts) + text[start:end]


def _best_fragments(matching: list[Occurrence], count: int) -> list[list[Occurrence]]:
    fragments: list[list[Occurrence]] = []
    for word in matching:
        if not fragments or word.position - fragments[-1][-1].position - 1 > _MAX_GAP:
            fragments.append([])
        fragments[-1].append(word)
    fragments.sort(key=lambda words: -sum({word.term: word.weight for word in words}.values()))
    return sorted(fragments[:count])


def _with_context(text: bytes, words: list[Occurrence], length: int, floor: int, ceiling: int) -> tuple[int, int]:
    """The start and end of a fragment, widened by whole words to about ``length`` of them."""
    start, end = words[0].start, words[-1].end
    spare = length - (words[-1].position - words[0].position + 1 - len(words))
    if spare <= 0:
        return start, end
    reach = spare // 2 * _BYTES_PER_WORD
    before = text[max(floor, start - reach) : start].lstrip(_LETTERS).lstrip(SEPARATORS)
    after = text[end : min(ceiling, end + reach) + 1].rstrip(_LETTERS)
    return start - len(before), end + len(after.rstrip(SEPARATORS) or after[:1])


def _summarized(text: bytes, matching: list[Occurrence], summary: Summary, tags: tuple[bytes, bytes]) -> bytes:
    if not matching:
        size = (summary.length * summary.fragments + 1) * _BYTES_PER_WORD
        head = text if len(text) <= size else text[:size].rstrip(_LETTERS).rstrip()
        return _BLANKS.sub(b" ", head or text[:size].decode("utf-8", "ignore").encode())
    fragments = _best_fragments(matching, summary.fragments)
    parts = []
    for number, words in enumerate(fragments):
        floor = fragments[number - 1][-1].end if number else 0
        ceiling = fragments[number + 1][0].start if number + 1 < len(fragments) else len(text)
        start, end = _with_context(text, words, summary.length, floor, ceiling)
        parts.append(_BLANKS.sub(b" ", _tagged(text, start, end, words, tags)) + summary.separator)
    return b"".join(parts)
