# Offsets of the __slots__ fields that the fast path accesses directly; part of core.pyx.

cdef struct SessionSlots:
    Py_ssize_t db, plain, on_fast_path, resp3, waiting, out, last_seen, last_command, commands, written, aof_period, ends
    Py_ssize_t queues_on_fast_path, queue, queue_broken, watch_broken, queue_bytes
    Py_ssize_t id, readonly, restricted, user, tracking, channels, patterns, shard_channels, mode
cdef struct ContextSlots:
    Py_ssize_t session, db, dirty, effects, inside, command, words, client, requester
cdef struct MessagesSlots:
    Py_ssize_t held, channels, tracking, wanted, round_open
cdef struct StatsSlots:
    Py_ssize_t hits, misses, commands
cdef struct CommandStatsSlots:
    Py_ssize_t calls, microseconds, failed

cdef SessionSlots SESSION
cdef ContextSlots CONTEXT
cdef MessagesSlots MESSAGES
cdef StatsSlots STATS
cdef CommandStatsSlots CALLS

SESSION.db = field_offset(Session, b"db", b"Database")
SESSION.plain = field_offset(Session, b"plain", b"bool")
SESSION.on_fast_path = field_offset(Session, b"on_fast_path", b"bool")
SESSION.resp3 = field_offset(Session, b"resp3", b"bool")
SESSION.waiting = field_offset(Session, b"waiting", b"deque[list[bytes]]")
SESSION.out = field_offset(Session, b"out", b"list[bytes]")
SESSION.last_seen = field_offset(Session, b"last_seen", b"int")
SESSION.last_command = field_offset(Session, b"last_command", b"str")
SESSION.commands = field_offset(Session, b"commands", b"int")
SESSION.ends = field_offset(Session, b"close_after_reply", b"bool")
SESSION.written = field_offset(Session, b"written", b"int")
SESSION.aof_period = field_offset(Session, b"aof_period", b"int")
SESSION.queues_on_fast_path = field_offset(Session, b"queues_on_fast_path", b"bool")
SESSION.queue = field_offset(Session, b"queue", b"list[tuple[Command, list[bytes]]] | None")
SESSION.queue_broken = field_offset(Session, b"queue_broken", b"bool")
SESSION.watch_broken = field_offset(Session, b"watch_broken", b"bool")
SESSION.queue_bytes = field_offset(Session, b"queue_bytes", b"int")
SESSION.mode = field_offset(Session, b"mode", b"Mode")
SESSION.id = field_offset(Session, b"id", b"int")
SESSION.readonly = field_offset(Session, b"readonly", b"bool")
SESSION.restricted = field_offset(Session, b"restricted", b"bool")
SESSION.user = field_offset(Session, b"user", b"User | None")
SESSION.tracking = field_offset(Session, b"tracking", b"Tracking | None")
SESSION.channels = field_offset(Session, b"channels", b"dict[bytes, None]")
SESSION.patterns = field_offset(Session, b"patterns", b"dict[bytes, None]")
SESSION.shard_channels = field_offset(Session, b"shard_channels", b"dict[bytes, None]")
CONTEXT.session = field_offset(Context, b"session", b"Session")
CONTEXT.db = field_offset(Context, b"db", b"Database")
CONTEXT.dirty = field_offset(Context, b"dirty", b"int")
CONTEXT.effects = field_offset(Context, b"effects", b"Effects | None")
CONTEXT.inside = field_offset(Context, b"inside", b"int")
CONTEXT.command = field_offset(Context, b"command", b"Command")
CONTEXT.words = field_offset(Context, b"words", b"list[bytes]")
CONTEXT.client = field_offset(Context, b"client", b"Session | None")
CONTEXT.requester = field_offset(Context, b"requester", b"Session | None")
MESSAGES.held = field_offset(Messages, b"held", b"Session | None")
MESSAGES.channels = field_offset(Messages, b"channels", b"Channels[Session]")
MESSAGES.tracking = field_offset(Messages, b"tracking", b"InvalidationTable")
MESSAGES.wanted = field_offset(Messages, b"wanted", b"Wanted | None")
MESSAGES.round_open = field_offset(Messages, b"_round_open", b"bool")
STATS.hits = field_offset(Stats, b"hits", b"int")
STATS.misses = field_offset(Stats, b"misses", b"int")
STATS.commands = field_offset(Stats, b"commands", b"int")
CALLS.calls = field_offset(CommandStats, b"calls", b"int")
CALLS.microseconds = field_offset(CommandStats, b"microseconds", b"float")
CALLS.failed = field_offset(CommandStats, b"failed", b"int")

cdef Py_ssize_t IN_SCRIPT = field_offset(Context, b"in_script", b"bool")
cdef Py_ssize_t READY = field_offset(BlockedClients, b"ready", b"dict[Place, None]")
cdef Py_ssize_t SYNCED_WRITES = field_offset(Propagation, b"synced", b"SyncedWrites")
cdef Py_ssize_t AOF_PERIOD = field_offset(SyncedWrites, b"period", b"int")
