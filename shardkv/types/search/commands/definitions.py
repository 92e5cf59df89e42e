"""Creating, changing and dropping indexes, their aliases and their synonyms.

Replicas and the AOF get the forms that end in IFNX or IFX, which succeed if their work is done already.
"""

from collections.abc import Iterable
from functools import wraps
from typing import TYPE_CHECKING, Final

from shardkv.cluster.shared.definitions import Kind
from shardkv.declaration.grammar import block, double, flag, integer, maybe, one_of, value
from shardkv.module import OK, Context, ReplyError
from shardkv.resp.replies import Reply, SetReply
from shardkv.state.modules.steps import CHECKPOINT

from ..arguments import Arguments, Steps, shown, simple
from ..declaration import GROWS, READS, WRITES, command
from ..service import UNKNOWN_INDEX, Indexes, check_rights, open_index
from .cluster import Body, on_all_nodes

if TYPE_CHECKING:
    from ..index import Index
    from ..schema import Field

_INDEX: Final = value("index")
_ALIAS: Final = value("alias")
_SKIP: Final = maybe(flag("SKIPINITIALSCAN"))
_FIELDS: Final = block(
    "field",
    value("identifier"),
    maybe(value("attribute", token="AS")),
    one_of("type", *map(flag, ("TEXT", "TAG", "NUMERIC", "GEO", "GEOSHAPE", "VECTOR"))),
    maybe(value("option", many=True)),
    many=True,
)
_CREATE: Final = (
    _INDEX,
    maybe(one_of("data-type", flag("HASH"), flag("JSON"), token="ON")),
    maybe(block("prefixes", integer("count"), value("prefix", many=True), token="PREFIX")),
    maybe(value("filter", token="FILTER")),
    maybe(value("language", token="LANGUAGE")),
    maybe(double("score", token="SCORE")),
    *(maybe(value(token.lower(), token=token)) for token in ("LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD")),
    maybe(integer("seconds", token="TEMPORARY")),
    *(maybe(flag(token)) for token in ("MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS")),
    maybe(block("stopwords", integer("count"), maybe(value("stopword", many=True)), token="STOPWORDS")),
    _SKIP,
    flag("SCHEMA"),
    _FIELDS,
)
_ALTER: Final = (_INDEX, _SKIP, flag("SCHEMA"), flag("ADD"), _FIELDS)
_DELETED_AT_ONCE: Final = 128
#: Each pass deletes the documents that were written during the one before.
_DELETION_PASSES: Final = 8
_DROP_ACL: Final = "write slow dangerous"


def _is_lenient(ctx: Context) -> bool:
    return ctx.command.name.lower().endswith(("ifnx", "ifx"))


def _after_pending_writes(body: Body) -> Body:
    """Index earlier writes with the old schema first, so that SKIPINITIALSCAN does not depend on timing."""

    def steps(ctx: Context, words: list[bytes]) -> Steps[Reply]:
        yield from open_index(ctx, words[1], UNKNOWN_INDEX).backlog.catch_up(scan=False)
        return body(ctx, words)

    return wraps(body)(lambda ctx, words: ctx.run_steps(steps(ctx, words)))


def _check_compression(ctx: Context, fields: Iterable[Field]) -> None:
    """Warn that SQ8 has no effect on these new fields."""
    for spec in (field.vector for field in fields):
        if spec is not None and spec.algorithm == "HNSW" and spec.asks_for_sq8:
            ctx.log("warning", "COMPRESSION SQ8 has no effect: the vectors of the index keep their full size")


def _done(ctx: Context, *words: bytes) -> Reply:
    ctx.propagate()
    ctx.replicate(*words)
    return OK


@command("FT._CREATEIFNX", GROWS, *_CREATE, internal=True)
@command("FT.CREATE", GROWS, *_CREATE, complexity="O(K) for K fields; existing keys are indexed in the background")
@on_all_nodes
def create(ctx: Context, words: list[bytes]) -> Reply:
    """Creates an index over the hashes or JSON documents whose keys have one of the prefixes."""
    from ..definition_requests import requests_of
    from ..schema_parser import check_names, parse_create

    if ctx.db.index != 0:
        raise ReplyError("Cannot create index on db != 0")
    indexes = ctx.service(Indexes)
    if words[1] in indexes.indexes:
        if _is_lenient(ctx):
            return OK
        raise ReplyError("Index already exists")
    schema = parse_create(words, stored=ctx.applying_stream or _is_lenient(ctx))
    if not (ctx.applying_stream or _is_lenient(ctx)):
        check_names(schema.fields.values())
    check_rights(ctx, schema, write=schema.temporary is not None)  # a temporary index takes its documents with it
    _check_compression(ctx, schema.fields.values())
    indexes.create(schema)
    ctx.sharding.revisions.count(Kind.INDEX, schema.name)
    first, *additions = requests_of(schema)
    _done(ctx, b"FT._CREATEIFNX", *(first if additions else words)[1:])
    for request in additions:
        ctx.replicate(*request)
    return OK


@command("FT._ALTERIFNX", WRITES, *_ALTER, arity=-5, internal=True)
@command("FT.ALTER", WRITES, *_ALTER, arity=-5, complexity="O(N) in the background, for N keys")
@on_all_nodes
@_after_pending_writes
def alter(ctx: Context, words: list[bytes]) -> Reply:
    """Adds fields to an index."""
    from ..schema_parser import check_names, check_widening, parse_fields

    index = open_index(ctx, words[1], UNKNOWN_INDEX)
    args = Arguments(words, 2)
    skip_scan = args.accept(b"SKIPINITIALSCAN")
    if not args.accept(b"SCHEMA"):
        raise ReplyError("ALTER must be followed by SCHEMA")
    if not args.accept(b"ADD"):
        raise ReplyError("Unknown action passed to ALTER SCHEMA")
    if not args:
        raise ReplyError("No fields provided")
    fields = parse_fields(args, index.schema, skip_existing=_is_lenient(ctx))
    if not (ctx.applying_stream or _is_lenient(ctx)):
        check_names(field for name, field in fields.items() if name not in index.schema.fields)
    if not _is_lenient(ctx):
        check_widening(index.schema, fields)
    _check_compression(ctx, (field for name, field in fields.items() if name not in index.schema.fields))
    if len(fields) > len(index.schema.fields):
        index.schema.fields = fields
        ctx.sharding.revisions.count(Kind.INDEX, index.schema.name)
        index.follow_schema(rescan=not skip_scan)
    return _done(ctx, b"FT._ALTERIFNX", *words[1:])


@command("FT._DROPINDEXIFX", WRITES, _INDEX, maybe(flag("DD")), acl=_DROP_ACL, internal=True)
@command("FT.DROPINDEX", WRITES, _INDEX, maybe(flag("DD")), acl=_DROP_ACL, since="2.0.0", complexity="O(N) with DD")
@on_all_nodes
def drop_index(ctx: Context, words: list[bytes]) -> Reply:
    """Drops an index; with DD, or if it is temporary, also the keys of its documents."""
    return ctx.run_steps(_drop(ctx, words, deletes=False))


@command("FT._DROPIFX", WRITES, _INDEX, maybe(flag("KEEPDOCS")), acl=_DROP_ACL, internal=True)
@command("FT.DROP", WRITES, _INDEX, maybe(flag("KEEPDOCS")), acl=_DROP_ACL, complexity="O(N)")
@on_all_nodes
def drop(ctx: Context, words: list[bytes]) -> Reply:
    """Drops an index and, without KEEPDOCS, the keys of its documents. Deprecated: use FT.DROPINDEX."""
    return ctx.run_steps(_drop(ctx, words, deletes=True))


def _drop(ctx: Context, words: list[bytes], deletes: bool) -> Steps[Reply]:
    if len(words) > 3:
        raise ctx.command.arity_error()
    option = Arguments(words, 2).peek()
    if option not in (b"", b"DD", b"KEEPDOCS", b"_FORCEKEEPDOCS"):
        raise ReplyError(f"Unknown argument `{shown(words[2])}`")
    if _is_lenient(ctx) and ctx.service(Indexes).find(words[1]) is None:
        return OK
    index = open_index(ctx, words[1], "Unknown Index name")
    if option == b"DD" or (not option and (deletes or index.schema.temporary is not None)):
        check_rights(ctx, index.schema, write=True)
        if ctx.db.index != 0:
            raise ReplyError("Cannot delete the documents of an index from db != 0")
        yield from _delete_documents(ctx, index)
    for alias in ctx.service(Indexes).drop(index):
        ctx.sharding.revisions.count(Kind.ALIAS, alias, exists=False)
    ctx.sharding.revisions.count(Kind.INDEX, index.schema.name, exists=False)
    return _done(ctx, b"FT._DROPINDEXIFX", index.schema.name, b"_FORCEKEEPDOCS")


def _delete_documents(ctx: Context, index: Index) -> Steps[None]:
    """Many are deleted in slices. The last ones go without a break before the index, so that none is left behind."""
    passes = 0 if ctx.inside else _DELETION_PASSES
    yield from _catch_up(ctx, index)
    for _ in range(passes):
        for keys in index.keys_to_delete(_DELETED_AT_ONCE):
            _delete(ctx, keys)
            yield from _catch_up(ctx, index)
    _delete(ctx, index.current_keys())
    index.backlog.close()


def _catch_up(ctx: Context, index: Index) -> Steps[None]:
    """Afterwards the index has seen every write, so a key that has left it is not deleted."""
    yield CHECKPOINT
    ctx.service(Indexes)  # reports the writes that came meanwhile
    for _ in index.backlog.catch_up(above_maxmemory=True):
        yield CHECKPOINT
    ctx.service(Indexes)
    for _ in index.backlog.catch_up():
        pass
    if index.dropped:
        raise ReplyError("Unknown Index name")


def _delete(ctx: Context, keys: list[bytes]) -> None:
    for key in keys:
        if ctx.delete(key):
            ctx.replicate(b"DEL", key)


@command("FT._LIST", READS, acl="slow admin", since="2.0.0", complexity="O(N)")
def list_indexes(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the names of all indexes."""
    return SetReply(list(map(simple, ctx.service(Indexes).indexes)))


def _aliases_for(ctx: Context, name: bytes) -> dict[bytes, bytes]:
    """The table of aliases, if the client may use this index."""
    indexes = ctx.service(Indexes)
    if name not in indexes.indexes:
        raise ReplyError("Unknown index name (or name is an alias itself)")
    open_index(ctx, name)
    return indexes.aliases


@command("FT._ALIASADDIFNX", GROWS, _ALIAS, _INDEX, internal=True)
@command("FT.ALIASADD", GROWS, _ALIAS, _INDEX)
@on_all_nodes
def add_alias(ctx: Context, words: list[bytes]) -> Reply:
    """Gives an index another name."""
    _, alias, name = words
    aliases = _aliases_for(ctx, name)
    if alias in aliases and not (_is_lenient(ctx) and aliases[alias] == name):
        raise ReplyError("Alias already exists")
    aliases[alias] = name
    ctx.sharding.revisions.count(Kind.ALIAS, alias)
    return _done(ctx, b"FT._ALIASADDIFNX", alias, name)


@command("FT.ALIASUPDATE", GROWS, _ALIAS, _INDEX)
@on_all_nodes
def update_alias(ctx: Context, words: list[bytes]) -> Reply:
    """Adds an alias, or moves it to another index."""
    _, alias, name = words
    aliases = _aliases_for(ctx, name)
    open_index(ctx, aliases.get(alias, name))
    aliases[alias] = name
    ctx.sharding.revisions.count(Kind.ALIAS, alias)
    return _done(ctx, *words)


@command("FT._ALIASDELIFX", WRITES, _ALIAS, internal=True)
@command("FT.ALIASDEL", WRITES, _ALIAS)
@on_all_nodes
def delete_alias(ctx: Context, words: list[bytes]) -> Reply:
    """Removes an alias."""
    aliases = ctx.service(Indexes).aliases
    if words[1] not in aliases:
        if _is_lenient(ctx):
            return OK
        raise ReplyError("Alias does not exist")
    open_index(ctx, aliases[words[1]])
    del aliases[words[1]]
    ctx.sharding.revisions.count(Kind.ALIAS, words[1], exists=False)
    return _done(ctx, b"FT._ALIASDELIFX", words[1])


@command("FT.ALIASLIST", READS, _INDEX, since="8.10.0", complexity="O(N)")
def list_aliases(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the aliases of an index."""
    return SetReply([alias for alias, name in _aliases_for(ctx, words[1]).items() if name == words[1]])


@command("FT.SYNUPDATE", GROWS, _INDEX, value("group"), _SKIP, value("term", many=True), since="1.2.0")
@on_all_nodes
@_after_pending_writes
def update_synonyms(ctx: Context, words: list[bytes]) -> Reply:
    """Adds terms to a synonym group. Without SKIPINITIALSCAN the existing keys are indexed again."""
    from ..text.words import fold

    index = open_index(ctx, words[1], UNKNOWN_INDEX)
    args = Arguments(words, 3)
    skip_scan = args.accept(b"SKIPINITIALSCAN")
    for term in words[args.at :]:
        groups = index.schema.synonyms.setdefault(fold(term), [])
        if words[2] not in groups:
            groups.append(words[2])
    index.follow_schema(rescan=not skip_scan)
    ctx.sharding.revisions.count(Kind.INDEX, index.schema.name)
    return _done(ctx, *words)


@command("FT.SYNDUMP", READS, _INDEX, since="1.2.0", complexity="O(N)")
def dump_synonyms(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the synonym groups of each term."""
    return {term: list(groups) for term, groups in open_index(ctx, words[1], UNKNOWN_INDEX).schema.synonyms.items()}
