"""HIGHLIGHT and SUMMARIZE. The words of a returned field are found by cutting it again, not from stored offsets."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from operator import itemgetter
from typing import TYPE_CHECKING, Final, NamedTuple

from shardkv.errors import ReplyError

from ..arguments import Arguments, Steps, shown
from ..slicing import in_slices, sorted_start
from ..tables.loops import untracked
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
_BYTES_PER_SLICE: Final = 1024
_WORDS_PER_SLICE: Final = 256
#: What tags and separators may add to the results of one request.
MAX_MARKUP_BYTES: Final = 32 << 20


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
) -> Steps[list[Occurrence]]:
    """The words that are indexed under one of the terms in ``weights``."""
    found = untracked([Occurrence(0, 0, 1, b"", weights[b""])] if not text and b"" in weights else [])
    position = paused_at = 0
    for start, end, word in spans(text, language):
        terms = variants[word]
        position += bool(terms)
        for term in terms:
            if term in weights:
                found.append(untracked(Occurrence(start, end, position, term, weights[term])))
                break
        if end > paused_at + _BYTES_PER_SLICE:
            paused_at = end
            yield
    return found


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

    def name_for(self, returned: bytes, field: bytes) -> bytes:
        """Under which of its two names the clauses know a field."""
        return returned if returned in self._summaries or returned in self._tags else field

    def added_bytes(self, name: bytes, matches: int) -> int:
        """By how much a value with that many matching words can grow."""
        tags, summary = self._of(name)
        separators = 0 if summary is None else min(matches, summary.fragments) * len(summary.separator)
        return matches * sum(map(len, tags or ())) + separators

    def _of(self, name: bytes) -> tuple[tuple[bytes, bytes] | None, Summary | None]:
        return self._tags.get(name) or self._tags.get(None), self._summaries.get(name) or self._summaries.get(None)

    def apply(self, name: bytes, text: bytes, matching: list[Occurrence]) -> Steps[bytes]:
        """The value of a TEXT field as it is returned."""
        tags, summary = self._of(name)
        if summary is not None:
            return (yield from _summarized(text, matching, summary, tags or _NO_TAGS))
        return text if tags is None else (yield from _tagged(text, 0, len(text), matching, tags))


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


def _tagged(
    text: bytes, start: int, end: int, matching: Iterable[Occurrence], tags: tuple[bytes, bytes]
) -> Steps[bytes]:
    result, closing = bytearray(), b""
    for count, word in enumerate(matching, 1):
        if count == 1 or word.start != start:  # the characters of a Chinese word share one pair of tags
            result += closing + text[start : word.start] + tags[0]
        result += text[word.start : word.end]
        start, closing = word.end, tags[1]
        if count % _WORDS_PER_SLICE == 0:
            yield
    return b"".join((result, closing, text[start:end]))


def _best_fragments(matching: list[Occurrence], count: int) -> Steps[list[range]]:
    """The places in ``matching`` of the fragments with the weightiest terms, in the order of the text."""
    scored: list[tuple[float, int, int]] = untracked([])
    first, weights = 0, {}
    for end, word in enumerate(matching, 1):
        weights[word.term] = word.weight
        if end == len(matching) or matching[end].position - word.position - 1 > _MAX_GAP:
            scored.append((-sum(weights.values()), first, end))
            first, weights = end, {}
        if end % _WORDS_PER_SLICE == 0:
            yield
    best = yield from sorted_start(scored, count)
    best = yield from sorted_start(best, count, itemgetter(1))
    return (yield from in_slices((range(first, end) for _, first, end in best), _WORDS_PER_SLICE))


def _with_context(text: bytes, start: int, end: int, spare: int, floor: int, ceiling: int) -> tuple[int, int]:
    """The start and end of a fragment, widened by about ``spare`` whole words."""
    if spare <= 0:
        return start, end
    reach = spare // 2 * _BYTES_PER_WORD
    before = text[max(floor, start - reach) : start].lstrip(_LETTERS).lstrip(SEPARATORS)
    after = text[end : min(ceiling, end + reach) + 1].rstrip(_LETTERS)
    return start - len(before), end + len(after.rstrip(SEPARATORS) or after[:1])


def _single_spaced(text: bytes) -> Steps[bytes]:
    result = bytearray()
    for start in range(0, len(text), 8 * _BYTES_PER_SLICE):
        if start:
            yield
        piece = _BLANKS.sub(b" ", text[start : start + 8 * _BYTES_PER_SLICE])
        result += piece.removeprefix(b" ") if result.endswith(b" ") else piece
    return bytes(result)


def _summarized(text: bytes, matching: list[Occurrence], summary: Summary, tags: tuple[bytes, bytes]) -> Steps[bytes]:
    if not matching:
        size = (summary.length * summary.fragments + 1) * _BYTES_PER_WORD
        head = text if len(text) <= size else text[:size].rstrip(_LETTERS).rstrip()
        return (yield from _single_spaced(head or text[:size].decode("utf-8", "ignore").encode()))
    fragments = yield from _best_fragments(matching, summary.fragments)
    parts: list[bytes] = []
    for number, places in enumerate(fragments):
        floor = matching[fragments[number - 1][-1]].end if number else 0
        ceiling = matching[fragments[number + 1][0]].start if number + 1 < len(fragments) else len(text)
        first, last = matching[places[0]], matching[places[-1]]
        spare = summary.length - (last.position - first.position + 1 - len(places))
        start, end = _with_context(text, first.start, last.end, spare, floor, ceiling)
        tagged = yield from _tagged(text, start, end, map(matching.__getitem__, places), tags)
        parts += ((yield from _single_spaced(tagged)), summary.separator)
        yield
    return b"".join(parts)
