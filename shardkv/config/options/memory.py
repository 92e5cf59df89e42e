"""Memory options: the limit, eviction, encodings and lazy freeing."""

from typing import Final

from ..kinds import INT_MIN, LONG_MAX, Choice, Flag, Integer, Limit, Memory, PowerOfTwo, Text
from ..listkinds import OomScores
from ..schema import EQUAL, IMMUTABLE, Option, Table

_ALWAYS_LAZY: Final = "large values are always freed incrementally in the background"
_NO_TEMPLATES: Final = "each hash stores its own field names"
_ONE_EFFORT: Final = "defragmentation always runs at active-defrag-cycle-max"


COUNT: Final = Integer(0, LONG_MAX)
SIZE: Final = Memory(0, LONG_MAX)


class MemoryLimit(Table, title="memory"):
    """The memory limit and eviction."""

    maxmemory = Option(Limit(), 0, "Memory limit for the dataset. 0: no limit.")
    maxmemory_policy = Option(
        Choice(
            "volatile-lru",
            "volatile-lfu",
            "volatile-random",
            "volatile-ttl",
            "volatile-lrm",
            "allkeys-lru",
            "allkeys-lfu",
            "allkeys-random",
            "allkeys-lrm",
            "noeviction",
        ),
        "noeviction",
        "Which keys to evict at maxmemory: none, keys with a TTL (volatile) or any keys (allkeys). They are chosen by "
        "last access (lru), last write (lrm), access frequency (lfu), remaining TTL (ttl) or at random.",
        scope=EQUAL,
    )
    maxmemory_samples = Option(Integer(1), 5, "How many keys are sampled to choose one for eviction.")
    maxmemory_eviction_tenacity = Option(
        Integer(0, 100), 10, "How long one round of eviction may take: 0 is shortest, 100 has no limit."
    )
    lfu_log_factor = Option(Integer(0), 10, "The higher this is, the more slowly a key's LFU counter grows.")
    lfu_decay_time = Option(Integer(0), 1, "Minutes after which a key's LFU counter is decremented.")
    replica_ignore_maxmemory = Option(
        Flag(),
        True,
        "Whether a replica leaves eviction to its primary.",
        aliases=("slave-ignore-maxmemory",),
    )
    lazyfree_lazy_eviction = Option(
        Flag(),
        False,
        "Whether evictions are propagated to the AOF and replicas as UNLINK instead of DEL. Large values are always "
        "freed in the background.",
    )
    lazyfree_lazy_expire = Option(
        Flag(),
        False,
        "Whether expirations are propagated to the AOF and replicas as UNLINK instead of DEL. Large values are always "
        "freed in the background.",
    )
    lazyfree_lazy_server_del = Option(
        Flag(), False, "Whether an overwritten key is freed in the background.", no_effect=_ALWAYS_LAZY
    )
    lazyfree_lazy_user_del = Option(Flag(), False, "Whether DEL behaves as UNLINK.", no_effect=_ALWAYS_LAZY)
    lazyfree_lazy_user_flush = Option(
        Flag(),
        False,
        "Whether FLUSHDB, FLUSHALL and SCRIPT FLUSH default to ASYNC.",
        no_effect=_ALWAYS_LAZY,
    )
    activedefrag = Option(
        Flag(),
        True,
        "Whether keys and elements are moved out of thinly used pages, so that those go back to the system. Needs the "
        "compiled data plane.",
    )
    active_defrag_ignore_bytes = Option(
        Memory(1, LONG_MAX), 2 * 2**20, "Bytes that defragmentation must be able to free before it starts."
    )
    active_defrag_threshold_lower = Option(
        Integer(0, 1000), 10, "The same as a percentage of the memory that keys and elements take."
    )
    active_defrag_threshold_upper = Option(
        Integer(0, 1000),
        100,
        "Fragmentation percentage at which defragmentation runs at full effort.",
        no_effect=_ONE_EFFORT,
    )
    active_defrag_cycle_min = Option(
        Integer(1, 99), 1, "Minimum CPU percentage for defragmentation.", no_effect=_ONE_EFFORT
    )
    active_defrag_cycle_max = Option(Integer(1, 99), 25, "Maximum CPU percentage for defragmentation.")
    active_defrag_cycle_us = Option(Integer(0, 100_000), 500, "Microseconds per defragmentation cycle.")
    active_defrag_max_scan_fields = Option(
        Integer(1, LONG_MAX),
        1000,
        "Collection elements scanned per defragmentation step.",
        no_effect="steps are limited by time",
    )
    jemalloc_bg_thread = Option(
        Flag(),
        True,
        "Whether jemalloc releases memory in a background thread.",
        no_effect="empty pages go back to the system at once",
    )
    hash_seed = Option(
        Text(),
        "",
        "A seed shared between nodes so that SCAN returns keys in the same order.",
        mutable=IMMUTABLE,
        no_effect="SCAN iterates by slot, in the same order on every node",
    )
    import_mode = Option(
        Flag(),
        False,
        "Whether an import is in progress. Nothing is evicted, and expired keys are kept, visible only to importing "
        "clients (`CLIENT IMPORT-SOURCE`).",
    )
    activerehashing = Option(
        Flag(),
        True,
        "Whether the key tables are rehashed in the background.",
        no_effect="each slot has its own small table, which is resized in one step",
    )


class Encodings(Table, title="encodings"):
    """Size limits of the compact encodings that OBJECT ENCODING reports."""

    hash_max_listpack_entries = Option(
        COUNT, 512, "Maximum number of fields in a listpack hash.", aliases=("hash-max-ziplist-entries",)
    )
    hash_max_listpack_value = Option(
        SIZE, 64, "Maximum length of a field or value in a listpack hash.", aliases=("hash-max-ziplist-value",)
    )
    hash_min_template_entries = Option(
        COUNT,
        0,
        "Minimum number of fields for a hash to use a template (shared field names). 0: disabled.",
        no_effect=_NO_TEMPLATES,
    )
    hash_max_template_entries = Option(
        COUNT, 0, "Maximum number of fields for a hash to use a template. 0: no limit.", no_effect=_NO_TEMPLATES
    )
    hash_rdb_load_min_template_entries = Option(
        COUNT, 0, "Like hash-min-template-entries, while loading a snapshot.", no_effect=_NO_TEMPLATES
    )
    hash_rdb_load_max_template_entries = Option(
        COUNT, 0, "Like hash-max-template-entries, while loading a snapshot.", no_effect=_NO_TEMPLATES
    )
    hash_rdb_load_template_disassembly_threshold = Option(
        COUNT, 0, "How many loaded hashes must have the same fields to share them.", no_effect=_NO_TEMPLATES
    )
    list_max_listpack_size = Option(
        Integer(INT_MIN),
        -2,
        "Maximum number of elements per list node, or -1 to -5 for a size of 4, 8, 16, 32 or 64 kB.",
        aliases=("list-max-ziplist-size",),
    )
    list_compress_depth = Option(
        Integer(0),
        0,
        "Number of nodes left uncompressed at each end of a list. 0: no compression.",
        no_effect="lists are never compressed",
    )
    set_max_intset_entries = Option(COUNT, 512, "Maximum number of members in an intset.")
    set_max_listpack_entries = Option(COUNT, 128, "Maximum number of members in a listpack set.")
    set_max_listpack_value = Option(SIZE, 64, "Maximum length of a member in a listpack set.")
    zset_max_listpack_entries = Option(
        COUNT, 128, "Maximum number of members in a listpack sorted set.", aliases=("zset-max-ziplist-entries",)
    )
    zset_max_listpack_value = Option(
        SIZE, 64, "Maximum length of a member in a listpack sorted set.", aliases=("zset-max-ziplist-value",)
    )
    bitmap_default_roaring = Option(
        Flag(),
        False,
        "Whether SETBIT, BITFIELD and BITOP store the compressed type bitmap, and convert the strings that they write "
        "to. Commands for strings, such as GET, refuse that type.",
        scope=EQUAL,
    )
    hll_sparse_max_bytes = Option(SIZE, 3000, "Maximum size of a sparse HyperLogLog.")
    stream_node_max_bytes = Option(SIZE, 4096, "Maximum bytes per stream node. 0: no limit.")
    stream_node_max_entries = Option(COUNT, 100, "Maximum entries per stream node. 0: no limit.")
    stream_idmp_duration = Option(
        Integer(1, 86_400), 100, "Seconds for which a stream tracks idempotent IDs (XADD IDMP); see XCFGSET."
    )
    stream_idmp_maxsize = Option(
        Integer(1, 10_000), 100, "How many idempotent IDs a stream tracks for each producer; see XCFGSET."
    )
    array_slice_size = Option(
        PowerOfTwo("array-slice-size", 256, 65_536),
        4096,
        "How many indexes ARINFO counts as one slice: a power of two. It does not change how arrays are stored.",
    )
    array_sparse_kmax = Option(
        Integer(0, 256), 10, "Maximum number of elements in a slice that ARINFO counts as sparse."
    )
    array_sparse_kmin = Option(
        Integer(0, 256),
        5,
        "The number of elements below which a dense slice becomes sparse again.",
        no_effect="dense and sparse arrays have the same layout",
    )


class Kernel(Table, title="kernel and threads"):
    """Operating system and thread settings."""

    io_threads = Option(
        Integer(1, 128),
        1,
        "Threads that read and write client sockets, counting the main thread, which runs all commands. Needs Linux "
        "and the compiled data plane; TLS clients stay on the main thread.",
        mutable=IMMUTABLE,
    )
    io_threads_always_active = Option(
        Flag(), False, "Spread busy clients over all I/O threads, instead of over as many as their load needs."
    )
    prefetch_batch_max_size = Option(
        Integer(0, 128), 16, "Number of keys that I/O threads prefetch.", no_effect="the data plane has a fixed window"
    )
    lookahead = Option(
        Integer(1), 16, "How many pipelined commands are parsed ahead.", no_effect="the data plane has a fixed window"
    )
    io_threads_do_reads = Option(
        Flag(), False, "Whether I/O threads also read.", mutable=IMMUTABLE, no_effect="they always do"
    )
    dynamic_hz = Option(
        Flag(),
        True,
        "Whether hz rises with the number of clients.",
        no_effect="background tasks are scheduled by deadline, so their rate need not change",
    )
    disable_thp = Option(
        Flag(),
        True,
        "Whether to disable transparent huge pages for the process if the host always enables them. They increase "
        "copy-on-write during snapshots. Linux only.",
        mutable=IMMUTABLE,
    )
    oom_score_adj = Option(
        Choice("no", "yes", "relative", "absolute"),
        "no",
        "Whether to set the OOM killer score from oom-score-adj-values: added to the initial score (yes or relative), "
        "or as given (absolute). Linux only.",
    )
    oom_score_adj_values = Option(
        OomScores(),
        (0, 200, 800),
        "The OOM scores of a primary, a replica and a snapshot child.",
    )
    server_cpulist = Option(
        Text(),
        "",
        "CPU affinity of the node, such as 0,2-5 or 0-10:2. Empty: all. Linux only.",
        mutable=IMMUTABLE,
        aliases=("server_cpulist",),
    )
    bio_cpulist = Option(
        Text(),
        "",
        "CPU affinity of background threads.",
        mutable=IMMUTABLE,
        aliases=("bio_cpulist",),
        no_effect="background threads are short-lived and inherit the node's affinity",
    )
    aof_rewrite_cpulist = Option(
        Text(),
        "",
        "CPU affinity of the AOF rewrite child.",
        mutable=IMMUTABLE,
        aliases=("aof_rewrite_cpulist",),
    )
    bgsave_cpulist = Option(
        Text(),
        "",
        "CPU affinity of the snapshot child.",
        mutable=IMMUTABLE,
        aliases=("bgsave_cpulist",),
    )
    crash_log_enabled = Option(
        Flag(),
        True,
        "Whether a crash in native code writes Python stack traces to the log.",
    )
    crash_memcheck_enabled = Option(
        Flag(),
        True,
        "Whether the crash report includes a memory test.",
        no_effect="crash reports contain only stack traces",
    )
    use_exit_on_panic = Option(
        Flag(),
        False,
        "Whether a panic calls exit instead of abort.",
        hidden=True,
        no_effect="the node never calls abort",
    )
    watchdog_period = Option(
        Integer(0),
        0,
        "Log a stack trace when the node stalls for this many milliseconds (at least 2000 / hz). 0: disabled.",
        hidden=True,
    )
