"""FT.SPELLCHECK: for each word of a query that no document has, similar words of the index and of dictionaries."""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from shardkv.module import Context, ReplyError, Simple
from shardkv.resp.replies import Reply
from shardkv.utf8 import to_text

from .arguments import Arguments, Steps, shown
from .dictionaries import Dictionaries
from .options import SearchOptions
from .query.nodes import Tags, Term
from .query.options import QueryOptions
from .query.parser import parse_query
from .query.running import Deadline
from .service import open_for_query
from .slicing import encoded, in_slices
from .text import loops
from .text.words import fold

#: A shard's number of documents and, for each word, the documents with each similar word; None if it has the word.
type Findings = tuple[int, list[dict[bytes, int] | None]]

_KEYWORDS: Final = (b"TERMS", b"DISTANCE", b"DIALECT", b"FULLSCOREINFO", b"TIMEOUT")
_WORDS_PER_SLICE: Final = 256


class SpellCheck:
    """One request."""

    def __init__(self, ctx: Context, words: list[bytes]) -> None:
        self._index = open_for_query(ctx, words[1], "Unknown Index name")
        self.options = QueryOptions(ctx.options(SearchOptions))
        self._distance, self._raw_counts = 1, False
        self._lists: dict[bytes, list[set[bytes]]] = {b"INCLUDE": [], b"EXCLUDE": []}
        args = Arguments(words, 3)
        while args:
            self._take(ctx, args)
        self._query = words[2]

    def parse(self) -> Steps[None]:
        """Find the words to check, before anything else."""
        root = yield from parse_query(self._query, self._index.schema, self.options)
        nodes = yield from in_slices(root.walk(), _WORDS_PER_SLICE)
        tags = {tag for node in nodes if isinstance(node, Tags) for tag in node.walk()}
        terms = (node for node in nodes if isinstance(node, Term) and node not in tags)
        checked = (term for term in terms if not any(term.text in each for each in self._lists[b"EXCLUDE"]))
        self._terms = yield from in_slices(checked, _WORDS_PER_SLICE)

    def _take(self, ctx: Context, args: Arguments) -> None:
        if args.accept(b"DISTANCE"):
            if not args:
                raise ReplyError("DISTANCE arg is given but no DISTANCE comes after")
            error = "bad distance given, distance must be a natural number between 1 to 4"
            self._distance = args.integer_or(error, 1, 4)
        elif args.accept(b"TERMS"):
            use, name = (args.required("TERM arg is given but no TERM params comes after") for _ in range(2))
            if use.upper() not in self._lists:
                raise ReplyError("bad format, exlude/include operation was not given")
            if (words := ctx.service(Dictionaries).words.get(name)) is None:
                raise ReplyError(f"Dict does not exist: {shown(name)}")
            self._lists[use.upper()].append(words)
            while args and args.peek() not in _KEYWORDS:
                args.word()  # Redis documents terms after the dictionary, and ignores them
        elif args.accept(b"FULLSCOREINFO"):
            self._raw_counts = True
        elif not self.options.take(args):
            raise ReplyError(f"Unknown argument `{shown(args.word())}`")

    def find(self) -> Steps[Findings]:
        """What this node's documents and dictionaries suggest. Words that the timeout leaves unchecked get nothing."""
        yield from self._index.await_documents()
        self._index.note_dialect(self.options.dialect)
        deadline = Deadline(self._index, self.options, [])
        found: list[dict[bytes, int] | None] = []
        for term in self._terms:
            found.append((yield from deadline.limit(self._similar(term), {})))
            yield
        return len(self._index.keys), found

    def _similar(self, term: Term) -> Steps[dict[bytes, int] | None]:
        text = self._index.text
        if (yield from text.documents(term.text)):
            return None
        wanted = to_text(term.text)

        def is_near(word: bytes) -> bool:
            return loops.within_distance(to_text(word), wanted, self._distance)

        counts: dict[bytes, int] = {}
        for words in map(list, self._lists[b"INCLUDE"]):
            for at in range(0, len(words), _WORDS_PER_SLICE):
                spellings = {fold(word): word for word in words[at : at + _WORDS_PER_SLICE]}
                near = filter(is_near, spellings)
                counts |= {spellings[word]: 0 for word in near}
                yield
        for word in (yield from text.similar(term.text, self._distance)):
            documents = yield from text.documents(word)
            if documents and (term.fields is None or (yield from text.documents(word, term.fields))):
                counts[word] = len(documents)
            yield
        return counts

    def reply(self, shards: Sequence[Findings], resp3: bool) -> Steps[Reply]:
        """The suggestions for the words that no shard has, scored by the share of documents that contain them."""
        total = sum(documents for documents, _ in shards)
        divisor = 1 if self._raw_counts else max(1, total)
        results = []
        for term, *findings in zip(self._terms, *(found for _, found in shards), strict=False):
            if None not in findings:
                counts: Counter[bytes] = Counter()
                for found in findings:
                    counts.update(found)
                ranked = sorted(counts, key=lambda word: (-counts[word], word))
                results.append((term.text, [(counts[word] / divisor, word) for word in ranked]))
            yield
        if not resp3:
            label = Simple("TERM")
            return (yield from encoded([*[total] * self._raw_counts, *((label, *each) for each in results)], resp3))
        by_term = {term: [{word: score} for score, word in ranked] for term, ranked in results}
        reply = {**({Simple("total_docs"): total} if self._raw_counts else {}), Simple("results"): by_term}
        return (yield from encoded(reply, resp3))
