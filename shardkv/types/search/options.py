"""The ``search-*`` options, under the names that Redis 8 gives them."""

from collections.abc import Sequence
from typing import Final

from ...config.kinds import LONG_MAX, BadValue, Choice, Flag, Integer, Kind, Text
from ...config.schema import IMMUTABLE, Option, Table

#: The largest number of results; FT.CONFIG shows it as "unlimited".
UNLIMITED: Final = 1 << 31

_COUNT: Final = Integer(0, LONG_MAX)
_POSITIVE: Final = Integer(1, LONG_MAX)
_NO_FORK: Final = "deleted documents are removed by a background job, without a fork"
_NO_THREADS: Final = "queries and indexing run in slices on the main thread"
_NO_ITERATORS: Final = "queries are evaluated on bitmaps"
_OWN_LAYOUT: Final = "indexes have another layout here"
_BUILT_IN: Final = "only the built-in scorers and tokenizers exist"
_NO_COORDINATOR: Final = "shards are asked over the cluster's own connections"
_NO_MEMORY_CHECK: Final = "the scan of existing keys pauses at maxmemory, until there is room"
_GROWS: Final = "indexes grow as needed"


class _Scorer(Choice):
    """The name of a scorer, kept in upper case."""

    def parse(self, words: Sequence[str]) -> str:
        name = words[0].upper()
        if name not in self.choices:
            raise BadValue("Invalid default scorer value")
        return name


def _internal[T](name: str, kind: Kind[T], default: T, why: str) -> Option[T]:
    """An option whose name in Redis begins with ``search-_``."""
    return Option(
        kind, default, "An internal setting of Redis.", aliases=(f"search-_{name}",), hidden=True, no_effect=why
    )


class SearchOptions(Table, title="search"):
    """Limits and defaults of queries."""

    search_timeout = Option(_COUNT, 0, "Milliseconds that a query may run. 0: no limit.")
    search_on_timeout = Option(
        Choice("return", "fail", "return-strict"),
        "fail",
        "Whether a query that times out returns partial results or an error. return-strict is the same as return.",
    )
    search_on_oom = Option(
        Choice("return", "fail", "ignore"),
        "fail",
        "Whether a query returns partial results or an error while maxmemory keeps existing keys out of its index. "
        "ignore is the same as return.",
    )
    search_default_dialect = Option(Integer(1, 4), 1, "The dialect of queries without DIALECT.")
    search_default_scorer = Option(
        _Scorer(
            "BM25STD", "BM25STD.NORM", "BM25STD.TANH", "BM25", "TFIDF", "TFIDF.DOCNORM", "DISMAX", "DOCSCORE", "HAMMING"
        ),
        "BM25STD",
        "The scorer of queries without SCORER.",
    )
    search_bm25std_tanh_factor = Option(Integer(1, 10_000), 4, "BM25STD.TANH divides scores by this before tanh.")
    search_min_prefix = Option(_POSITIVE, 1, "The minimum length of a prefix, suffix or infix in a query.")
    search_max_prefix_expansions = Option(
        _POSITIVE,
        200_000,
        "The most terms that patterns expand to. Further ones are an error, or are ignored if you give this option.",
    )
    search_min_stem_len = Option(Integer(2), 4, "Shorter words are not stemmed.")
    search_min_phonetic_term_len = Option(_POSITIVE, 3, "Shorter words are not matched phonetically.")
    search_multi_text_slop = Option(
        Integer(0), 100, "The gap in positions between the strings of a JSON array.", mutable=IMMUTABLE
    )
    search_max_search_results = Option(Integer(0, UNLIMITED), 1_000_000, "The largest LIMIT of FT.SEARCH.")
    search_max_aggregate_results = Option(Integer(0, UNLIMITED), UNLIMITED, "The largest LIMIT of FT.AGGREGATE.")
    search_max_aggregate_groups = Option(Integer(1, 1 << 26), 1_000_000, "The most groups of a GROUPBY on one shard.")
    search_cursor_max_idle = Option(_POSITIVE, 300_000, "Milliseconds after which an unused cursor is deleted.")
    search_index_cursor_limit = Option(_COUNT, 128, "The maximum number of open cursors per index.")
    search__print_profile_clock = Option(
        Flag(), True, "Whether FT.PROFILE reports times.", aliases=("search-_print-profile-clock",), hidden=True
    )

    search_workers = Option(Integer(0, 8192), 0, "Threads for queries.", no_effect=_NO_THREADS)
    search_min_operation_workers = Option(Integer(0, 8192), 4, "Threads for loading.", no_effect=_NO_THREADS)
    search_threads = Option(_POSITIVE, 20, "Threads of the coordinator.", mutable=IMMUTABLE, no_effect=_NO_THREADS)
    search_io_threads = Option(
        _POSITIVE, 1, "I/O threads of the coordinator.", mutable=IMMUTABLE, no_effect=_NO_THREADS
    )
    search_workers_priority_bias_threshold = Option(
        _COUNT, 1, "Urgent tasks that run before others.", mutable=IMMUTABLE, no_effect=_NO_THREADS
    )
    search_indexer_yield_every_ops = Option(
        _POSITIVE, 1000, "Operations between pauses of loading.", no_effect=_NO_THREADS
    )
    search_conn_per_shard = Option(_COUNT, 0, "Connections to each shard.", no_effect=_NO_COORDINATOR)
    search_cursor_reply_threshold = Option(
        _POSITIVE, 1, "Replies that a shard's cursor reads ahead.", no_effect=_NO_COORDINATOR
    )
    search_topology_validation_timeout = Option(
        _COUNT, 30_000, "Milliseconds to wait for connections to all shards.", no_effect=_NO_COORDINATOR
    )
    search_connect_timeout = Option(_COUNT, 10_000, "Milliseconds to connect to a shard.", no_effect=_NO_COORDINATOR)
    search_monitor_expiration = Option(
        Flag(), True, "Leaves expired keys and fields out of results.", no_effect="they are always left out"
    )
    search_bg_index_sleep_duration_us = Option(
        Integer(1, 999_999), 1, "Microseconds of a pause of indexing.", no_effect=_NO_THREADS
    )
    search__bg_index_mem_pct_thr = _internal("bg-index-mem-pct-thr", Integer(0, 100), 100, _NO_MEMORY_CHECK)
    search__bg_index_oom_pause_time = _internal("bg-index-oom-pause-time", _COUNT, 0, _NO_MEMORY_CHECK)
    search__free_resource_on_thread = _internal("free-resource-on-thread", Flag(), True, _NO_THREADS)
    search__max_foreground_timeout_limit = _internal(
        "max-foreground-timeout-limit", _COUNT, 60_000, "only search-timeout and TIMEOUT limit a query"
    )
    search__numeric_compress = _internal("numeric-compress", Flag(), False, _OWN_LAYOUT)
    search__numeric_ranges_parents = _internal("numeric-ranges-parents", Integer(0, 2), 0, _OWN_LAYOUT)
    search__prioritize_intersect_union_children = _internal(
        "prioritize-intersect-union-children", Flag(), False, _NO_ITERATORS
    )
    search_bg_index_sleep_gap = Option(
        _POSITIVE, 100, "Keys scanned between pauses of indexing.", mutable=IMMUTABLE, no_effect=_NO_THREADS
    )
    search_no_gc = Option(Flag(), False, "Disables garbage collection.", mutable=IMMUTABLE, no_effect=_NO_FORK)
    search_gc_scan_size = Option(_POSITIVE, 100, "Blocks per collection.", no_effect=_NO_FORK)
    search_fork_gc_run_interval = Option(_POSITIVE, 30, "Seconds between collections.", no_effect=_NO_FORK)
    search_fork_gc_retry_interval = Option(_POSITIVE, 5, "Seconds before a collection is retried.", no_effect=_NO_FORK)
    search_fork_gc_clean_threshold = Option(_COUNT, 100, "Deletions that start a collection.", no_effect=_NO_FORK)
    search_fork_gc_sleep_before_exit = Option(_COUNT, 0, "Seconds before the collector exits.", no_effect=_NO_FORK)
    search_union_iterator_heap = Option(_POSITIVE, 20, "Terms from which a union uses a heap.", no_effect=_NO_ITERATORS)
    search_max_doctablesize = Option(
        Integer(1, 100_000_000), 1_000_000, "Buckets of the document table.", mutable=IMMUTABLE, no_effect=_GROWS
    )
    search_vss_max_resize = Option(_COUNT, 0, "Bytes by which a vector index grows at once.", no_effect=_GROWS)
    search_no_mem_pools = Option(Flag(), False, "Disables memory pools.", mutable=IMMUTABLE, no_effect=_OWN_LAYOUT)
    search_raw_docid_encoding = Option(
        Flag(), False, "Stores document ids uncompressed.", mutable=IMMUTABLE, no_effect=_OWN_LAYOUT
    )
    search_partial_indexed_docs = Option(
        Flag(),
        False,
        "Skips writes to fields outside the schema.",
        mutable=IMMUTABLE,
        no_effect="every write indexes its document again",
    )
    search_tiered_hnsw_buffer_limit = Option(
        _COUNT, 1024, "Vectors that may wait for a worker thread.", mutable=IMMUTABLE, no_effect=_NO_THREADS
    )
    search_ext_load = Option(Text(), "", "A library of scorers and expanders.", mutable=IMMUTABLE, no_effect=_BUILT_IN)
    search_friso_ini = Option(
        Text(), "", "The configuration of the Chinese tokenizer.", mutable=IMMUTABLE, no_effect=_BUILT_IN
    )
    search_enable_unstable_features = Option(
        Flag(), False, "Enables preview features.", no_effect="COLLECT is always available"
    )
