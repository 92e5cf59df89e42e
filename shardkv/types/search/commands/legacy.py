"""The document commands from before indexes followed hashes. They now read and write those hashes."""

from typing import TYPE_CHECKING, Final

from shardkv.declaration.flags import KeyUse
from shardkv.declaration.grammar import double, flag, key, maybe, value
from shardkv.module import OK, Context, ReplyError, Simple
from shardkv.resp.replies import Reply
from shardkv.values.hashes import HashValue

from ..arguments import Arguments, Steps, shown, to_number
from ..declaration import GROWS, READS, WRITES, command
from ..service import UNKNOWN_INDEX, open_index

if TYPE_CHECKING:
    from ..documents import Source
    from ..schema import Schema

_INDEX: Final = value("index")
_FLAGS: Final = (b"NOSAVE", b"REPLACE", b"PARTIAL", b"NOCREATE")
_VALUED: Final = (b"LANGUAGE", b"PAYLOAD", b"IF")
_ADD: Final = (
    _INDEX,
    key("key", KeyUse.RW | KeyUse.UPDATE),
    double("score"),
    *(maybe(flag(token.decode())) for token in _FLAGS),
    *(maybe(value(token.decode().lower(), token=token.decode())) for token in _VALUED),
    value("field-and-value", many=True, token="FIELDS"),
)


def _add_options(args: Arguments) -> dict[bytes, bytes]:
    from ..text.languages import language_named

    options = {}
    while not args.accept(b"FIELDS"):
        word = args.required("No field list found")
        if word.upper() not in _FLAGS + _VALUED:
            raise ReplyError(f"Unknown keyword `{shown(word)}` provided")
        options[word.upper()] = args.word(shown(word)) if word.upper() in _VALUED else b""
    if len(args) % 2:
        raise ReplyError("Fields must be specified in FIELD VALUE pairs")
    if language_named(options.get(b"LANGUAGE", b"english")) is None:
        raise ReplyError("Unsupported language")
    return options


def _check_score(word: bytes) -> float:
    score = to_number(word)
    if score is None:
        raise ReplyError("Could not parse document score")
    if not 0 <= score <= 1:
        raise ReplyError("Score must be between 0 and 1")
    return score


def _special_fields(schema: Schema, options: dict[bytes, bytes]) -> list[bytes]:
    """The score, the language and the payload as hash fields. A schema that names no such field gets one."""
    pairs = []
    for kind in ("score", "language", "payload"):
        if (given := options.get(kind.upper().encode())) is not None:
            field = getattr(schema, f"{kind}_field") or f"__{kind}".encode()
            setattr(schema, f"{kind}_field", field)
            pairs += [field, given]
    return pairs


def _holds(condition: bytes, source: Source) -> bool:
    from ..expressions.parser import MATCHED_TERMS, MissingValue, parse_expression

    expression = parse_expression(condition)
    for name in expression.properties:
        if name != MATCHED_TERMS and name not in source.schema.fields and source.lookup(name) is None:
            raise ReplyError(f"Property `{shown(name)}` not loaded nor in pipeline")
    try:
        return bool(expression.evaluate(list(map(source.lookup, expression.properties))))
    except MissingValue:
        return False


@command("FT.SAFEADD", GROWS, *_ADD, arity=-4, acl="write", internal=True)
@command("FT.ADD", GROWS, *_ADD, arity=-4, acl="write")
def add(ctx: Context, words: list[bytes]) -> Reply:
    """Stores a document as a hash. Deprecated: use HSET."""
    from ..documents import HashSource

    name, score, args = words[2], _check_score(words[3]), Arguments(words, 4)
    options = _add_options(args)
    if score != 1 or b"PARTIAL" in options:
        options[b"SCORE"] = words[3]
    schema = open_index(ctx, words[1], UNKNOWN_INDEX).schema
    held = ctx.read(name, HashValue)
    if held is None and b"NOCREATE" in options:
        raise ReplyError("Document does not exist")
    if held is not None:
        if b"REPLACE" not in options:
            raise ReplyError("Document already exists")
        if b"IF" in options and not _holds(options[b"IF"], HashSource(schema, name, held, ctx.now)):
            return Simple("NOADD")
    pairs = words[args.at :] + _special_fields(schema, options)
    if not pairs:
        raise ReplyError("Fields must be specified in FIELD VALUE pairs")
    if b"PARTIAL" in options:
        ctx.edit(name, HashValue, HashValue).update(pairs, ctx.config)
    else:
        ctx.store(name, HashValue.of(pairs, ctx.config))
    ctx.touch(name, "hset")
    return OK


@command("FT.DEL", WRITES, _INDEX, key("key", KeyUse.RM | KeyUse.DELETE), maybe(flag("DD")), acl="write")
def delete(ctx: Context, words: list[bytes]) -> Reply:
    """Deletes a document's key. Deprecated: use DEL."""
    if len(words) > 4:
        raise ctx.command.arity_error()
    open_index(ctx, words[1], "Unknown Index name")
    return ctx.call([b"DEL", words[2]])


def _documents(ctx: Context, words: list[bytes], *, many: bool) -> Steps[Reply]:
    index = open_index(ctx, words[1], "Unknown Index name")
    if index.backlog.scanning:  # These keys need not wait for their turn.
        prefixes = tuple(index.schema.prefixes)
        index.backlog.note(name for name in words[2:] if name.startswith(prefixes) and name not in index.ids)
    yield from index.catch_up(scan=False)
    index.check_open()
    sources = (
        index.source(name) if name in index.ids and index.keyspace.visible(0, name) else None for name in words[2:]
    )
    found = [source and [word for pair in source.load_all().items() for word in pair] for source in sources]
    return found if many else found[0]


@command("FT.GET", READS, _INDEX, key("key", KeyUse.RO | KeyUse.ACCESS), acl="read")
def get(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the fields of an indexed document. Deprecated: use HGETALL."""
    return ctx.run_steps(_documents(ctx, words, many=False))


@command("FT.MGET", READS, _INDEX, key("key", KeyUse.RO | KeyUse.ACCESS, many=True), acl="read", complexity="O(N)")
def get_many(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the fields of several indexed documents. Deprecated: use HGETALL."""
    return ctx.run_steps(_documents(ctx, words, many=True))


@command("FT.SYNADD", WRITES, arity=-1, internal=True)
def add_synonyms(ctx: Context, words: list[bytes]) -> Reply:
    """Always fails, as in Redis."""
    raise ReplyError("No longer supported, use FT.SYNUPDATE")
