"""The sections of ``INFO search``, under the names that Redis 8 gives them."""

from collections import Counter
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from .index import Index
    from .options import SearchOptions
    from .tally import Tally

#: The statistics whose extremes are shown.
RANKED: Final = ("bytes", "failures")


def statistics_of(index: Index) -> dict[Any, int]:
    """An index's share of the sections. Those of fields are named by their type and option."""
    vectors: list[Any] = [each for each in index.fields.values() if each.field.kind == "VECTOR"]
    found: dict[Any, int] = {
        "indexes": 1,
        "scanning": index.backlog.scanning,
        "indexing_us": round(index.backlog.seconds * 1e6),
        "bytes": index.memory(),
        "vector_bytes": sum(each.memory() for each in vectors),
        "cursors": index.cursors,
        "swept_bytes": index.sweeps.freed,
        "sweeps": index.sweeps.count,
        "sweeping_us": round(index.sweeps.seconds * 1e6),
        "retired": len(index.retired),
        "deleted_vectors": sum(each.deleted for each in vectors),
        "failures": index.failures[None].count,
        **{f"dialect_{number}": 1 for number in index.dialects},
    }
    found |= index.field_counts
    for name, failures in index.failures.items():
        if name is not None:
            found[index.schema.fields[name].kind, "IndexErrors"] += failures.count
    return found


def info_sections(statistics: Tally, settings: SearchOptions) -> dict[str, object]:
    """The fields of each section."""
    sums = statistics.sums()
    smallest, largest = statistics.extremes("bytes")
    sections: dict[str, dict[str, object]] = {
        "indexes": {
            "number_of_indexes": sums["indexes"],
            "number_of_active_indexes_indexing": sums["scanning"],
            "total_indexing_time": sums["indexing_us"] / 1000 if sums["indexes"] else 0,
        },
        "fields_statistics": _fields(sums),
        "memory": {
            **_in_bytes_and_megabytes("used_memory_indexes", sums["bytes"]),
            **_in_bytes_and_megabytes("smallest_memory_index", smallest),
            **_in_bytes_and_megabytes("largest_memory_index", largest),
            "used_memory_vector_index": sums["vector_bytes"],
        },
        "cursors": {
            "global_idle_user": sums["cursors"],
            "global_idle_internal": 0,  # shards send their rows in one reply
            "global_total_user": sums["cursors"],
            "global_total_internal": 0,
        },
        "garbage_collector": {
            "gc_bytes_collected": sums["swept_bytes"],
            "gc_total_cycles": sums["sweeps"],
            "gc_total_ms_run": round(sums["sweeping_us"] / 1000),
            "gc_total_docs_not_collected": sums["retired"],
            "gc_marked_deleted_vectors": sums["deleted_vectors"],
        },
        "warnings_and_errors": {
            "errors_indexing_failures": sums["failures"],
            "errors_for_index_with_max_failures": statistics.extremes("failures")[1],
        },
        "dialect_statistics": {f"dialect_{n}": min(1, sums[f"dialect_{n}"]) for n in range(1, 5)},
        "runtime_configurations": _configuration(settings),
    }
    return {
        f"search_{title}": {f"search_{name}": value for name, value in fields.items()}
        for title, fields in sections.items()
    }


def _in_bytes_and_megabytes(name: str, size: int) -> dict[str, object]:
    return {name: size, f"{name}_human": f"{size / (1 << 20):.6f}"}


def _fields(sums: Counter[Any]) -> dict[str, object]:
    """For each type, how many fields there are, how many have each option, and their indexing errors."""
    counts: dict[str, list[str]] = {}
    for name, count in sums.items():
        if isinstance(name, tuple) and sums[name[0], name[0].title()] and (count or name[1] == "IndexErrors"):
            counts.setdefault(name[0], []).append(f"{name[1]}={count}")
    return {f"fields_{kind.lower()}": ",".join(options) for kind, options in counts.items()}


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
