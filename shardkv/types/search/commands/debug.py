"""FT.DEBUG: what this node's indexes hold, and control over their sweeps and expiry.

Subcommands that describe structures of Redis without a counterpart here, such as its tries, do not exist. Lists of ids
include removed documents until they are swept.
"""

from annotationlib import Format
from array import array
from collections.abc import Callable
from inspect import isgenerator, signature
from itertools import chain, islice
from math import inf
from typing import TYPE_CHECKING, Any, Final

from shardkv.declaration.grammar import maybe, value
from shardkv.module import OK, Context, ReplyError, Simple
from shardkv.resp.replies import Reply

from ....module import Reach
from ..arguments import Arguments, Steps, number_text, shown, to_integer, with_simple_strings
from ..declaration import READS, command
from ..service import UNKNOWN_INDEX, Indexes, check_rights
from ..slicing import in_slices

if TYPE_CHECKING:
    from ..index import Index

_DONE: Final = Simple("DONE")
_GRAMMAR: Final = (value("subcommand"), maybe(value("argument", many=True)))
_ACL: Final = "admin slow dangerous"
_PER_SLICE: Final = 256


@command("_FT.DEBUG", READS, *_GRAMMAR, acl=_ACL, internal=True)
@command(
    "FT.DEBUG", READS, *_GRAMMAR, acl=_ACL, complexity="O(N) for the N entries that are shown", reach=Reach.ONE_SHARD
)
def debug(ctx: Context, words: list[bytes]) -> Reply:
    """Shows the terms, tags and document ids of an index on this node, or frees its removed documents. See HELP."""
    name = shown(words[1]).upper()
    if name == "HELP":
        return [each.encode() for each in (*_OF_INDEX, *_OF_NODE)]
    run = _OF_INDEX.get(name) or _OF_NODE.get(name)
    if run is None:
        raise ReplyError(f"ERR unknown subcommand '{shown(words[1])}'. Try FT.DEBUG HELP.")
    arguments: list[Any] = [*words[2:]] if name in _OF_INDEX else [ctx, *words[2:]]
    try:
        signature(run, annotation_format=Format.STRING).bind(*arguments)
    except TypeError:
        raise ReplyError(f"ERR wrong number of arguments for 'FT.DEBUG|{name}' command") from None

    def steps() -> Steps[Reply]:
        if name in _OF_INDEX:
            arguments[0] = yield from _current_index(ctx, arguments[0], write=run is _expire)
        reply = run(*arguments)
        return (yield from reply) if isgenerator(reply) else reply

    return ctx.run_steps(steps())


def _current_index(ctx: Context, name: bytes, *, write: bool) -> Steps[Index]:
    """Unlike ``open_index``, this does not count as a use of a temporary index."""
    index = ctx.service(Indexes).find(name)
    if index is not None:
        check_rights(ctx, index.schema, write=write)
        yield from index.catch_up()
    if index is None or index.dropped:
        raise ReplyError(UNKNOWN_INDEX)
    return index


def _field(index: Index, name: bytes, *kinds: str) -> Any:
    values = index.fields.get(name)
    if values is None or values.field.kind not in kinds:
        raise ReplyError("Could not find given field in index spec")
    return values


# ---- documents


def _id_of_key(index: Index, key: bytes) -> int:
    return index.ids.get(key) or 0


def _key_of_id(index: Index, word: bytes) -> bytes:
    doc = to_integer(word)
    if doc is None:
        raise ReplyError("bad id given")
    if not 0 < doc <= index.last_id or doc not in index.keys:
        raise ReplyError("document was removed")
    return index.keys[doc]


def _document(index: Index, key: bytes) -> Reply:
    from ..text.postings import HIGHEST_FREQUENCY, LENGTH

    doc = index.ids.get(key)
    if doc is None:
        raise ReplyError("Document not found in index")
    [length], [highest] = (index.text.norms(array("I", [doc]), which) for which in (LENGTH, HIGHEST_FREQUENCY))
    sortables = [
        {"index": at, "field": b"%b AS %b" % (index.schema.fields[name].path, name), "value": column.get(doc)}
        for at, (name, column) in enumerate(index.columns.items())
    ]
    own_score = index.scores.get(doc)
    score = number_text(index.default_score if own_score is None else own_score)
    norms = {"num_tokens": int(length), "max_freq": int(highest)}
    return with_simple_strings({"internal_id": doc, "score": score, **norms, "sortables": sortables})


# ---- fields


def _terms(index: Index) -> Steps[list[bytes]]:
    from ..text.analysis import display

    return in_slices(map(display, chain.from_iterable(index.text.terms())), _PER_SLICE)


def _ids_of_term(index: Index, term: bytes) -> list[int]:
    from ..text.analysis import from_display

    ids = index.text.ids(term) or index.text.ids(from_display(term))
    if not ids:
        raise ReplyError("Can not find the inverted index")
    return list(ids)


def _tags(index: Index, name: bytes) -> Steps[list[Any]]:
    values = _field(index, name, "TAG")
    tags = chain.from_iterable(values.tags.starting())
    return in_slices(([tag, list(values.documents(tag))] for tag in tags), _PER_SLICE)


def _tag_summary(index: Index, name: bytes, *options: bytes) -> Steps[Reply]:
    args, limit, with_counts, with_ids = Arguments(options), 0, False, False
    while args:
        match args.word().upper():
            case b"LIMIT":
                limit = args.integer("LIMIT")
            case b"COUNT_VALUE_ENTRIES":
                with_counts = True
            case b"DUMP_ID_ENTRIES":
                with_counts = with_ids = True
            case other:
                raise ReplyError(f"Unknown argument `{shown(other)}`")
    tags = yield from _tags(index, name)
    rows = [
        [b"value", tag, b"num_entries", len(ids), *[b"entries", ids] * with_ids] for tag, ids in islice(tags, limit)
    ]
    return [b"num_values", len(tags), *[b"values", rows] * with_counts]


def _number_blocks(index: Index, name: bytes) -> Steps[list[list[int]]]:
    values = _field(index, name, "NUMERIC", "GEO")
    return in_slices((list(block.documents) for block, _ in values.spans(-inf, inf)), 1)


def _number_summary(index: Index, name: bytes) -> Reply:
    values = _field(index, name, "NUMERIC", "GEO")
    blocks = [block.documents for block, _ in values.spans(-inf, inf)]
    last, empty = max((ids.max() for ids in blocks if ids), default=0), sum(not ids for ids in blocks)
    return [b"numRanges", len(blocks), b"numEntries", values.records, b"lastDocId", last, b"emptyLeaves", empty]


def _shapes(index: Index, name: bytes) -> Reply:
    ids = _field(index, name, "GEOSHAPE").documents
    return [b"num_docs", len(ids), b"docs", [[b"id", doc] for doc in ids]]


def _vectors(index: Index, name: bytes) -> Reply:
    return with_simple_strings(list(chain(*_field(index, name, "VECTOR").summary().items())))


# ---- sweeps and expiry


def _sweep(index: Index, timeout: bytes = b"") -> Steps[Reply]:
    yield from index.finish_sweep()
    index.start_sweep(forced=True)
    yield from index.finish_sweep()
    return _DONE


def _sweep_in_background(index: Index) -> Reply:
    index.start_sweep(forced=True)
    return OK


def _stop_sweeps(index: Index) -> Reply:
    index.sweeps.stopped = True
    return OK


def _continue_sweeps(index: Index) -> Reply:
    if not index.sweeps.stopped:
        raise ReplyError("GC is already running periodically")
    index.sweeps.stopped = False
    index.start_sweep()
    return OK


def _finish_sweeps(ctx: Context) -> Steps[Reply]:
    for index in list(ctx.service(Indexes).indexes.values()):
        yield from index.finish_sweep()
    return _DONE


def _idle_limit(index: Index) -> int:
    if index.schema.temporary is None:
        raise ReplyError("Index is not temporary")
    return index.schema.temporary


def _time_to_live(index: Index) -> int:
    limit = _idle_limit(index)
    if index.expiry_paused:
        raise ReplyError("Index does not have a timer")
    return max(0, limit + (index.used_at - index.keyspace.now) // 1000)


def _pause_expiry(index: Index) -> Reply:
    _time_to_live(index)
    index.expiry_paused = True
    return OK


def _expire(index: Index) -> Reply:
    index.used_at, index.expiry_paused = index.keyspace.now - _idle_limit(index) * 1000, False
    return OK


def _delete_cursors(ctx: Context) -> Reply:
    from ..aggregate.cursors import Cursors

    cursors = ctx.service(Cursors)
    for number in list(cursors.open):
        cursors.close(number)
    return OK


#: Each takes the index and the remaining arguments, and returns the reply or steps that do.
_OF_INDEX: Final[dict[str, Callable[..., Any]]] = {
    "DOCIDTOID": _id_of_key,
    "IDTODOCID": _key_of_id,
    "DOCINFO": _document,
    "DUMP_TERMS": _terms,
    "DUMP_INVIDX": _ids_of_term,
    "DUMP_TAGIDX": _tags,
    "INFO_TAGIDX": _tag_summary,
    "DUMP_NUMIDX": _number_blocks,
    "NUMIDX_SUMMARY": _number_summary,
    "DUMP_GEOMIDX": _shapes,
    "VECSIM_INFO": _vectors,
    "GC_FORCEINVOKE": _sweep,
    "GC_FORCEBGINVOKE": _sweep_in_background,
    "GC_STOP_SCHEDULE": _stop_sweeps,
    "GC_CONTINUE_SCHEDULE": _continue_sweeps,
    "TTL": _time_to_live,
    "TTL_PAUSE": _pause_expiry,
    "TTL_EXPIRE": _expire,
}
_OF_NODE: Final[dict[str, Callable[..., Any]]] = {
    "GC_WAIT_FOR_JOBS": _finish_sweeps,
    "DELETE_LOCAL_CURSORS": _delete_cursors,
}
