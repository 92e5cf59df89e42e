"""HIGHLIGHT and SUMMARIZE. The words of a returned field are found by cutting it again, not from stored offsets."""

from collections.abc import Collection, Iterable
from operator import itemgetter
from typing import TYPE_CHECKING, Final, NamedTuple

from shardkv.errors import ReplyError

from ..arguments import Arguments, Steps, shown
from ..slicing import sorted_start
from ..tables.loops import untracked
from ..text.words import SEPARATORS, laid_out, spans
from . import loops

if TYPE_CHECKING:
    from ..schema import Schema
    from ..text.analysis import Variants
    from .kernels_pure import Occurrence

#: Matches that stand close together: the negated weight of their terms, and their range in the list of occurrences.
type _Fragment = tuple[int, int, int]

#: Matches with more words than this between them belong to different fragments.
_MAX_GAP: Final = 7
#: LEN counts words, but the context is cut by bytes.
_BYTES_PER_WORD: Final = 6
_LETTERS: Final = bytes(set(range(256)) - set(SEPARATORS))
#: Places in an Occurrence.
_START: Final = 0
_POSITION: Final = 2
_NO_TAGS: Final = (b"", b"")
_BYTES_PER_SLICE: Final = 4096
_WORDS_PER_SLICE: Final = 256
#: What tags and separators may add to the results of one request.
MAX_MARKUP_BYTES: Final = 32 << 20


class Summary(NamedTuple):
    """The options of SUMMARIZE."""

    fragments: int = 3
    length: int = 20
    separator: bytes = b"... "


def occurrences(text: bytes, language: str, variants: Variants, weights: dict[bytes, int]) -> Steps[list[Occurrence]]:
    """The words that are indexed under one of the terms in ``weights``."""
    found: list[Occurrence] = untracked([(0, 0, 1, b"")] if not text and b"" in weights else [])
    position = start = 0
    if (layout := laid_out(text, language)) is not None:
        while (end := layout.find(0, start + _BYTES_PER_SLICE)) >= 0:
            position, start = loops.find_words(layout, start, end, position, variants, weights, found), end
            yield
        loops.find_words(layout, start, len(layout), position, variants, weights, found)
        return found
    for count, (start, end, word) in enumerate(spans(text, language), 1):
        before = len(found)
        position = loops.find_words(word, 0, len(word), position, variants, weights, found)
        if len(found) > before:
            found[-1] = (start, end, *found[-1][2:])
        if count % _WORDS_PER_SLICE == 0:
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
        return separators if tags is None else separators + matches * (len(tags[0]) + len(tags[1]))

    def _of(self, name: bytes) -> tuple[tuple[bytes, bytes] | None, Summary | None]:
        return self._tags.get(name) or self._tags.get(None), self._summaries.get(name) or self._summaries.get(None)

    def apply(self, name: bytes, text: bytes, matching: list[Occurrence], weights: dict[bytes, int]) -> Steps[bytes]:
        """The value of a TEXT field as it is returned."""
        tags, summary = self._of(name)
        if summary is not None:
            return (yield from _summarized(text, matching, weights, summary, tags or _NO_TAGS))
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
    for count, (word_start, word_end, _, _) in enumerate(matching, 1):
        if count == 1 or word_start != start:  # the characters of a Chinese word share one pair of tags
            result += closing + text[start:word_start] + tags[0]
        result += text[word_start:word_end]
        start, closing = word_end, tags[1]
        if count % _WORDS_PER_SLICE == 0:
            yield
    return b"".join((result, closing, text[start:end]))


def _best_fragments(matching: list[Occurrence], weights: dict[bytes, int], count: int) -> Steps[list[_Fragment]]:
    """The fragments with the weightiest terms, in the order of the text."""
    fragments: list[_Fragment] = untracked([])
    first, held = 0, {}
    for end, (_, _, position, term) in enumerate(matching, 1):
        held[term] = weights[term]
        if end == len(matching) or matching[end][_POSITION] - position - 1 > _MAX_GAP:
            fragments.append((-sum(held.values()), first, end))
            first, held = end, {}
        if end % _WORDS_PER_SLICE == 0:
            yield
    if len(fragments) <= count:
        return fragments
    return (yield from sorted_start((yield from sorted_start(fragments, count)), count, itemgetter(1)))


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
    for start in range(0, len(text), 2 * _BYTES_PER_SLICE):
        if start:
            yield
        piece = b" ".join((b".%b." % text[start : start + 2 * _BYTES_PER_SLICE]).split())[1:-1]  # keeps outer blanks
        result += piece.removeprefix(b" ") if result.endswith(b" ") else piece
    return bytes(result)


def _summarized(
    text: bytes, matching: list[Occurrence], weights: dict[bytes, int], summary: Summary, tags: tuple[bytes, bytes]
) -> Steps[bytes]:
    if not matching:
        size = (summary.length * summary.fragments + 1) * _BYTES_PER_WORD
        head = text if len(text) <= size else text[:size].rstrip(_LETTERS).rstrip()
        return (yield from _single_spaced(head or text[:size].decode("utf-8", "ignore").encode()))
    fragments = yield from _best_fragments(matching, weights, summary.fragments)
    parts: list[bytes] = []
    floor = 0
    for number, (_, first, stop) in enumerate(fragments, 1):
        ceiling = matching[fragments[number][1]][_START] if number < len(fragments) else len(text)
        (start, _, first_position, _), (_, end, last_position, _) = matching[first], matching[stop - 1]
        spare = summary.length - (last_position - first_position + 1 - (stop - first))
        wide = _with_context(text, start, end, spare, floor, ceiling)
        tagged = yield from _tagged(text, *wide, map(matching.__getitem__, range(first, stop)), tags)
        parts += ((yield from _single_spaced(tagged)), summary.separator)
        floor = end
        if number < len(fragments):
            yield
    return b"".join(parts)
