"""The sections of ``INFO search``, under the names that Redis 8 gives them."""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .index import Index
    from .options import SearchOptions


def info_sections(indexes: list[Index], settings: SearchOptions) -> dict[str, object]:
    """The fields of each section."""
    sizes = [index.memory() for index in indexes]
    failures = [index.failures[None].count for index in indexes]
    vectors: list[Any] = [each for index in indexes for each in index.fields.values() if each.field.kind == "VECTOR"]
    cursors = sum(index.cursors for index in indexes)
    sections: dict[str, dict[str, object]] = {
        "indexes": {
            "number_of_indexes": len(indexes),
            "number_of_active_indexes_indexing": sum(index.backlog.scanning for index in indexes),
            "total_indexing_time": round(sum(index.backlog.seconds for index in indexes) * 1000, 3),
        },
        "fields_statistics": _fields(indexes),
        "memory": {
            **_in_bytes_and_megabytes("used_memory_indexes", sum(sizes)),
            **_in_bytes_and_megabytes("smallest_memory_index", min(sizes, default=0)),
            **_in_bytes_and_megabytes("largest_memory_index", max(sizes, default=0)),
            "used_memory_vector_index": sum(each.memory() for each in vectors),
        },
        "cursors": {
            "global_idle_user": cursors,
            "global_idle_internal": 0,  # shards send their rows in one reply
            "global_total_user": cursors,
            "global_total_internal": 0,
        },
        "garbage_collector": {
            "gc_bytes_collected": sum(index.sweeps.freed for index in indexes),
            "gc_total_cycles": sum(index.sweeps.count for index in indexes),
            "gc_total_ms_run": round(sum(index.sweeps.seconds for index in indexes) * 1000),
            "gc_total_docs_not_collected": sum(len(index.retired) for index in indexes),
            "gc_marked_deleted_vectors": sum(each.deleted for each in vectors),
        },
        "warnings_and_errors": {
            "errors_indexing_failures": sum(failures),
            "errors_for_index_with_max_failures": max(failures, default=0),
        },
        "dialect_statistics": {f"dialect_{n}": int(any(n in index.dialects for index in indexes)) for n in range(1, 5)},
        "runtime_configurations": _configuration(settings),
    }
    return {
        f"search_{title}": {f"search_{name}": value for name, value in fields.items()}
        for title, fields in sections.items()
    }


def _in_bytes_and_megabytes(name: str, size: int) -> dict[str, object]:
    return {name: size, f"{name}_human": f"{size / (1 << 20):.6f}"}


def _fields(indexes: list[Index]) -> dict[str, object]:
    """For each type, how many fields there are, how many have each option, and their indexing errors."""
    counts: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for index in indexes:
        for field in index.schema.fields.values():
            algorithm = field.vector and field.vector.algorithm
            counts[field.kind].update(
                {
                    field.kind.title(): 1,
                    "Sortable": field.sortable,
                    "NoIndex": field.noindex,
                    "CaseSensitive": field.case_sensitive,
                    "Flat": algorithm == "FLAT",
                    "HNSW": algorithm == "HNSW",
                    "IndexErrors": index.failures[field.name].count if field.name in index.failures else 0,
                }
            )
    return {
        f"fields_{kind.lower()}": ",".join(f"{name}={n:d}" for name, n in found.items() if n or name == "IndexErrors")
        for kind, found in counts.items()
    }


def _configuration(settings: SearchOptions) -> dict[str, object]:
    return {
        "minimal_term_prefix": settings.search_min_prefix,
        "minimal_stem_length": settings.search_min_stem_len,
        "maximal_prefix_expansions": settings.search_max_prefix_expansions,
        "query_timeout_ms": settings.search_timeout,
        "timeout_policy": settings.search_on_timeout,
        "cursor_max_idle_time": settings.search_cursor_max_idle,
        "max_search_results": settings.search_max_search_results,
        "max_aggregate_results": settings.search_max_aggregate_results,
        "gc_scan_size": settings.search_gc_scan_size,
        "min_phonetic_term_length": settings.search_min_phonetic_term_len,
        "bm25std_tanh_factor": settings.search_bm25std_tanh_factor,
    }
