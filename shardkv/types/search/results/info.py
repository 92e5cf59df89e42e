"""FT.INFO and FT.TAGVALS: the numbers of one shard, and the reply from those of all shards."""

from collections import Counter
from dataclasses import astuple
from math import nan
from typing import TYPE_CHECKING, Any, Final

from shardkv.errors import ReplyError

from ..arguments import Steps, simple, with_simple_strings
from ..backlog import SMALL_DATABASE
from ..fields.tags import TagIndex
from ..index import BYTES_PER_DOCUMENT, Failures, Index
from ..options import SearchOptions

if TYPE_CHECKING:
    from shardkv.resp.replies import Reply

    from ..schema import Field, Schema

_MB: Final = 1 << 20


def index_info(index: Index, all_cursors: int) -> Steps[dict[str, Any]]:
    """This shard's numbers, as plain data. They show the progress of a long scan instead of waiting for it."""
    yield from index.catch_up(scan=index.keyspace.size(0) <= SMALL_DATABASE)
    sizes: Counter[str] = Counter()
    for each in index.fields.values():
        sizes[each.field.kind] += each.memory()
    text = index.text
    tag_postings = sum(each.posting_bytes for each in index.fields.values() if isinstance(each, TagIndex))
    counts = {
        "num_docs": len(index.keys),
        "max_doc_id": index.last_id,
        "num_terms": len(text),
        "num_records": text.records + sum(each.records for each in index.fields.values()),
        "inverted_sz_mb": (text.posting_bytes + sizes["NUMERIC"] + sizes["GEO"] + tag_postings) / _MB,
        "vector_index_sz_mb": sizes["VECTOR"] / _MB,
        "total_inverted_index_blocks": len(text) + text.sealed_blocks,
        "offset_vectors_sz_mb": 0.0,  # positions are part of the postings
        "doc_table_size_mb": len(index.keys) * BYTES_PER_DOCUMENT / 2 / _MB,
        "sortable_values_size_mb": index.value_bytes / _MB,
        "key_table_size_mb": len(index.ids) * BYTES_PER_DOCUMENT / 2 / _MB,
        "tag_overhead_sz_mb": (sizes["TAG"] - tag_postings) / _MB,
        "text_overhead_sz_mb": (text.memory() - text.posting_bytes) / _MB,
        "total_index_memory_sz_mb": index.memory() / _MB,
        "geoshapes_sz_mb": sizes["GEOSHAPE"] / _MB,
    }
    work = {
        "seconds": index.backlog.seconds,
        "scanning": index.backlog.scanning,
        "progress": index.backlog.progress,
        "cursors": index.cursors,
        "all_cursors": all_cursors,
        "sweeps": index.sweeps.count,
        "swept_bytes": index.sweeps.freed,
        "sweep_ms": index.sweeps.seconds * 1000,
        "last_sweep_ms": index.sweeps.last_seconds * 1000,
    }
    failures = [[name, *astuple(each)] for name, each in index.failures.items()]
    return {"counts": counts, "work": work, "failures": failures}


def _ratio(amount: float, count: float) -> float:
    return amount / count if count else nan


def info_reply(index: Index, parts: list[dict[str, Any]], resp3: bool) -> Reply:
    """The reply to FT.INFO."""
    schema = index.schema
    counts, work = ({name: sum(part[s][name] for part in parts) for name in parts[0][s]} for s in ("counts", "work"))
    failures = {name: Failures() for name in (None, *schema.fields)}
    for name, count, error, key in (entry for part in parts for entry in part["failures"] if entry[1]):
        failures[name] = Failures(failures.get(name, Failures()).count + count, error, key)
    reply = {
        "index_name": simple(schema.name),
        "index_options": list(map(simple, schema.flags())),
        "index_definition": _definition(schema),
        "attributes": [_attribute(field, resp3) for field in schema.fields.values()],
        **counts,
        "records_per_doc_avg": _ratio(counts["num_records"], counts["num_docs"]),
        "bytes_per_record_avg": _ratio(counts["inverted_sz_mb"] * _MB, counts["num_records"]),
        "offsets_per_term_avg": nan,
        "offset_bits_per_record_avg": nan,
        "hash_indexing_failures": failures[None].count,
        **_activity(index, work, len(parts)),
        **({} if schema.stopwords is None else {"stopwords_list": schema.stopwords}),
        "dialect_stats": {f"dialect_{number}": int(number in index.dialects) for number in range(1, 5)},
        **_errors(failures[None]),
        "field statistics": [_names(field) | _errors(failures[field.name]) for field in schema.fields.values()],
    }
    return with_simple_strings(reply)


def _activity(index: Index, work: dict[str, Any], shards: int) -> dict[str, Any]:
    return {
        "total_indexing_time": round(work["seconds"] * 1000, 3),
        "indexing": min(1, work["scanning"]),
        "percent_indexed": work["progress"] / shards,
        "number_of_uses": index.uses,
        "cleaning": 0,
        "gc_stats": {
            "bytes_collected": float(work["swept_bytes"]),
            "total_ms_run": work["sweep_ms"],
            "total_cycles": float(work["sweeps"]),
            "average_cycle_time_ms": _ratio(work["sweep_ms"], work["sweeps"]),
            "last_run_time_ms": work["last_sweep_ms"] / shards,
            "gc_numeric_trees_missed": 0.0,
            "gc_blocks_denied": 0.0,
        },
        "cursor_stats": {
            "global_idle": work["all_cursors"],
            "global_total": work["all_cursors"],
            "index_capacity": index.keyspace.options(SearchOptions).search_index_cursor_limit * shards,
            "index_total": work["cursors"],
        },
    }


def _definition(schema: Schema) -> dict[str, Any]:
    definition = {
        "key_type": "JSON" if schema.on_json else "HASH",
        "prefixes": list(map(simple, schema.prefixes)),
        "filter": schema.filter,
        "default_language": None if schema.language == "english" else schema.language,
        "language_field": schema.language_field,
        "default_score": schema.score,
        "score_field": schema.score_field,
        "payload_field": schema.payload_field,
        "indexes_all": "true" if schema.index_all else None,
    }
    given = ((name, value) for name, value in definition.items() if value is not None)
    return {name: simple(value) if isinstance(value, bytes) else value for name, value in given}


def _names(field: Field) -> dict[str, Any]:
    return {"identifier": simple(field.path), "attribute": simple(field.name)}


def _errors(failures: Failures) -> dict[str, Any]:
    names = ("indexing failures", "last indexing error", "last indexing error key")
    return {"Index Errors": dict(zip(names, astuple(failures), strict=True))}


def _attribute(field: Field, resp3: bool) -> Any:
    pairs = _names(field) | {"type": field.kind}
    if field.vector is not None:
        pairs |= field.vector.info()
    elif field.kind == "TEXT":
        pairs["WEIGHT"] = field.weight
    elif field.kind == "TAG":
        pairs["SEPARATOR"] = simple(field.separator)
    elif field.kind == "GEOSHAPE":
        pairs["coord_system"] = "FLAT" if field.flat else "SPHERICAL"
    flags = list(map(simple, field.flags()))
    return pairs | {"flags": flags} if resp3 else [*(item for pair in pairs.items() for item in pair), *flags]


def tag_values(index: Index, name: bytes) -> Steps[list[bytes]]:
    """The tags that this shard's documents have in a field, in order."""
    values = index.fields.get(name)
    if not isinstance(values, TagIndex):
        raise ReplyError("Not a tag field" if name in index.schema.fields else "No such field")
    yield from index.await_documents()
    found = []
    for tags in values.tags.starting():
        found += [tag for tag in tags if values.documents(tag).intersect(index.live)]
        yield
    index.check_open()
    return found
