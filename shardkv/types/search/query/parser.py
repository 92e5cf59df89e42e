"""The grammar of queries. Dialect 1 differs from the later ones mainly in how far its operators reach."""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Final

from shardkv.errors import ReplyError

from ..arguments import Steps, shown, to_number
from ..slicing import in_slices
from ..text.words import fold, split_in_slices
from . import conditions, nodes
from .conditions import PATTERNS, WORDS
from .lexer import COMPARISONS, MAX_TOKENS, TOKENS_PER_SLICE, Token, Tokens, unescape
from .nodes import Node
from .restrictions import check_fields

if TYPE_CHECKING:
    from ..schema import Schema
    from .options import QueryOptions

MAX_DEPTH: Final = 100
_MAX_FUZZINESS: Final = 3
_FIELD_KINDS: Final[dict[type[Node], str]] = {
    nodes.Range: "NUMERIC",
    nodes.Radius: "GEO",
    nodes.Shape: "GEOSHAPE",
    nodes.VectorRange: "VECTOR",
}
_OPERAND_STARTS: Final = frozenset((*WORDS, *PATTERNS, "PARAM", "QUOTED", "FIELD", "(", "-", "~", "%", '"'))


def parse_query(text: bytes, schema: Schema, options: QueryOptions) -> Steps[Node]:
    """The tree of a query, with parameters filled in and without stop words."""
    tokens = Tokens(options.dialect, options.params)
    yield from tokens.read(text)
    stopwords = schema.stopword_set() if options.stopwords else frozenset()
    root = yield from (_Modern if tokens.modern else _Dialect1)(tokens, schema, stopwords).query()
    yield from _check(root, schema)
    yield from check_fields(root, schema, options)
    return root


def _check(root: Node, schema: Schema) -> Steps[None]:
    level = [root]
    for _ in range(2 * MAX_DEPTH):
        if not (level := [child for node in level for child in node.children]):
            break
        if len(level) > TOKENS_PER_SLICE:
            yield
    else:
        raise _too_deep(0)
    seen = set()
    for name in nodes.distance_names(root):
        if name in schema.fields:
            raise ReplyError(f"Property `{shown(name)}` already exists in schema")
        if name in seen:
            raise ReplyError(f"Property `{shown(name)}` specified more than once")
        seen.add(name)


def _too_deep(offset: int) -> ReplyError:
    return ReplyError(
        f"Syntax error at offset {offset}: Parser stack overflow. A query may be nested {MAX_DEPTH} levels deep"
    )


def _joined(kind: type[Node], operands: Iterable[Node]) -> Node:
    """A union or intersection without stop words. If the first operand is of that kind, the others are added to it."""
    first, *others = [node for node in operands if not isinstance(node, nodes.Nothing)] or [nodes.Nothing()]
    if others and (type(first) is not kind or first.fields is not None or first.has_attributes):
        first = kind(children=[first])
    first.children += others
    return first


class _Parser(ABC):
    """The operands, which are much the same in all dialects."""

    def __init__(self, tokens: Tokens, schema: Schema, stopwords: frozenset[bytes]) -> None:
        self.tokens = tokens
        self._schema = schema
        self.stopwords = stopwords
        self._depth = 0
        self._in_field = False

    @abstractmethod
    def expression(self, after: str) -> Steps[Node]:
        """All that belongs to the operator ``after``: an opening parenthesis, a colon, a minus or a tilde."""

    @abstractmethod
    def words(self) -> Steps[Node]:
        """An operand that starts with a word, a number or a parameter."""

    def query(self) -> Steps[Node]:
        tokens = self.tokens
        if tokens.next.kind == "END":
            return nodes.Nothing()
        root = nodes.Everything() if tokens.accept("*") else (yield from self.expression("("))
        if tokens.modern and tokens.accept("=>"):
            nearest = yield from conditions.knn(tokens, self.field_name)
            nearest.children = [] if isinstance(root, nodes.Everything | nodes.Nothing) else [root]
            return nearest
        tokens.take("END")
        return root

    def operand(self) -> Steps[Node]:
        tokens = self.tokens
        self._depth += 1
        if self._depth > MAX_DEPTH:
            raise _too_deep(tokens.next.offset)
        node = yield from self._bare_operand()
        while tokens.next.kind == "=>" and tokens.after_next.kind != "[":
            tokens.take()
            yield from conditions.attributes(tokens, node)
        self._depth -= 1
        if tokens.pause_is_due():
            yield
        return node

    def _bare_operand(self) -> Steps[Node]:
        tokens = self.tokens
        match kind := tokens.next.kind:
            case "(":
                tokens.take()
                star = tokens.modern and not self._in_field and tokens.accept("*")
                node = nodes.Everything() if star else (yield from self.expression("("))
                tokens.take(")")
                return node
            case "-" | "~":
                node = yield from self.expression(tokens.take().kind)
                if isinstance(node, nodes.Nothing):
                    return node
                return (nodes.Negation if kind == "-" else nodes.Optional)(children=[node])
            case "FIELD" if not (tokens.modern and self._in_field):
                return (yield from self._of_field())
            case "%":
                return self._fuzzy()
            case "QUOTED" | '"':
                return (yield from self._phrase())
            case _ if kind in PATTERNS:
                pattern = conditions.pattern(tokens)
                pattern.text = fold(pattern.text)
                return pattern
        return (yield from self.words())

    def word(self) -> Node:
        kind = self.tokens.next.kind
        text = fold(self.tokens.word(*WORDS))
        if kind == "WORD":
            return nodes.Nothing() if text in self.stopwords else nodes.Term(text)
        return nodes.Term(text, verbatim=self.tokens.modern and to_number(text) is not None)

    def field_name(self, token: Token, kind: str | None = None) -> bytes:
        """The name in a token. From dialect 2 on the schema must have that field, and of this kind if one is given."""
        name = unescape(token.text)
        if self.tokens.modern:
            field = self._schema.fields.get(name)
            if field is None or kind not in (None, field.kind):
                fault = "Unknown field" if field is None else f"Expected a {kind} field"
                raise ReplyError(f"{fault} at offset {token.offset} near {shown(name)}")
        return name

    def _fuzzy(self) -> Node:
        distance = 0
        while distance < _MAX_FUZZINESS and self.tokens.accept("%"):
            distance += 1
        text = fold(self.tokens.word(*WORDS, "QUOTED"))
        for _ in range(distance):
            self.tokens.take("%")
        return nodes.Pattern("FUZZY", text, distance)

    def _phrase(self) -> Steps[Node]:
        tokens = self.tokens
        kind, text, offset = tokens.take()
        if kind == "QUOTED":
            words = (yield from split_in_slices(text, MAX_TOKENS + 1)) or [fold(text)]
            tokens.count(len(words), offset)
            if text.startswith(b"$") and text[1:].replace(b"_", b"a").isalnum():
                words = [fold(text)]
        else:
            words = []
            while not words or not tokens.accept('"'):
                token = tokens.take(*WORDS)
                if (word := fold(unescape(token.text))) not in self.stopwords:
                    words.append(word)
                elif len(words) < 2:
                    raise tokens.error(token)
                if tokens.pause_is_due():
                    yield
        quoted: Iterator[Node] = (nodes.Term(word, verbatim=True) for word in words)
        terms = yield from in_slices(quoted, TOKENS_PER_SLICE)
        return terms[0] if len(terms) == 1 and not (tokens.modern and text) else nodes.Phrase(children=terms)

    def _of_field(self) -> Steps[Node]:
        tokens = self.tokens
        first = tokens.take()
        names = [self.field_name(first)]
        if tokens.next.kind in COMPARISONS:
            return conditions.comparison(tokens, self.field_name(first, "NUMERIC"))
        while tokens.accept("|"):
            self.field_name(first, "TEXT")
            names.append(self.field_name(tokens.take(*WORDS), "TEXT"))
            if tokens.pause_is_due():
                yield
        tokens.take(":")
        if len(names) == 1 and tokens.accept("{"):
            return (yield from conditions.tags(tokens, self.field_name(first, "TAG")))
        if len(names) == 1 and tokens.accept("["):
            condition = conditions.bracketed(tokens, names[0])
            self.field_name(first, _FIELD_KINDS[type(condition)])
            return condition
        self._in_field = True
        found = yield from self.expression(":")
        self._in_field = False
        self.field_name(first, "TEXT")
        fields = frozenset(names)
        for count, node in enumerate(found.walk(), 1):
            node.fields = fields if node.fields is None else node.fields & fields
            if count % TOKENS_PER_SLICE == 0:
                yield
        return found


class _Modern(_Parser):
    """Dialects 2 to 4: prefixes take one operand, and an intersection binds tighter than a union."""

    def expression(self, after: str) -> Steps[Node]:
        if after != "(":
            return (yield from self.operand())
        choices: list[Node] = []
        while not choices or self.tokens.accept("|"):
            operands = [(yield from self.operand())]
            while self.tokens.next.kind in _OPERAND_STARTS:
                operands.append((yield from self.operand()))
            choices.append(_joined(nodes.Intersection, operands))
        return _joined(nodes.Union, choices)

    def words(self) -> Steps[Node]:
        tokens = self.tokens
        if tokens.pause_is_due():
            yield
        if tokens.after_next.kind != "(" or tokens.next.kind != "WORD" or tokens.next.text.lower() != b"ismissing":
            return self.word()
        field = [tokens.take(kind) for kind in ("WORD", "(", "FIELD", ")")][2]
        return nodes.Missing(self.field_name(field))


#: In dialect 1, the operands that still belong to an operator when they follow its first one.
_REACH: Final = {
    "(": _OPERAND_STARTS,
    "~": _OPERAND_STARTS - {"~"},
    "-": _OPERAND_STARTS - {"~", "-", '"'},
    ":": frozenset[str](),
}


class _Dialect1(_Parser):
    """A row of plain words is one operand, a union binds tighter than an intersection, and prefixes reach far."""

    def expression(self, after: str) -> Steps[Node]:
        operands: list[Node] = []
        while not operands or self.tokens.next.kind in _REACH[after]:
            choices = [(yield from self.operand())]
            while self.tokens.accept("|"):
                choices.append((yield from self.operand()))
            operands.append(_joined(nodes.Union, choices))
        return _joined(nodes.Intersection, operands)

    def words(self) -> Steps[Node]:
        row = [self.word()]
        while self.tokens.next.kind in WORDS and not isinstance(row[0], nodes.Nothing):
            token = self.tokens.next
            if len(row) == 1 and fold(token.text) in self.stopwords:
                break
            row.append(self.word())
            if self.tokens.pause_is_due():
                yield
        return _joined(nodes.Intersection, row)
