# Offsets of the __slots__ fields that the fast path accesses directly; part of core.pyx.

cdef struct SessionFields:
    BoolField plain, on_fast_path, resp3, ends, queues_on_fast_path, queue_broken, watch_broken, readonly
    BoolField restricted
    DequeField waiting
    DictField channels, patterns, shard_channels
    IntField last_seen, commands, written, aof_period, queue_bytes, id
    ListField out
    ObjectField db, user, tracking, mode
    OptionalListField queue
    StrField last_command
cdef struct ContextFields:
    IntField dirty, inside
    ListField words
    ObjectField session, db, command, client
    OptionalListField effects
cdef struct MessagesFields:
    BoolField round_open
    ObjectField held, channels, tracking, wanted
cdef struct StatsFields:
    IntField hits, misses, commands
cdef struct CommandStatsFields:
    FloatField microseconds
    IntField calls, failed

cdef SessionFields SESSION
cdef ContextFields CONTEXT
cdef MessagesFields MESSAGES
cdef StatsFields STATS
cdef CommandStatsFields CALLS

SESSION.db = object_field(Session, b"db", b"Database")
SESSION.plain = bool_field(Session, b"plain", b"bool")
SESSION.on_fast_path = bool_field(Session, b"on_fast_path", b"bool")
SESSION.resp3 = bool_field(Session, b"resp3", b"bool")
SESSION.waiting = deque_field(Session, b"waiting", b"deque[list[bytes]]")
SESSION.out = list_field(Session, b"out", b"list[bytes]")
SESSION.last_seen = int_field(Session, b"last_seen", b"int")
SESSION.last_command = str_field(Session, b"last_command", b"str")
SESSION.commands = int_field(Session, b"commands", b"int")
SESSION.ends = bool_field(Session, b"close_after_reply", b"bool")
SESSION.written = int_field(Session, b"written", b"int")
SESSION.aof_period = int_field(Session, b"aof_period", b"int")
SESSION.queues_on_fast_path = bool_field(Session, b"queues_on_fast_path", b"bool")
SESSION.queue = optional_list_field(Session, b"queue", b"list[tuple[Command, list[bytes]]] | None")
SESSION.queue_broken = bool_field(Session, b"queue_broken", b"bool")
SESSION.watch_broken = bool_field(Session, b"watch_broken", b"bool")
SESSION.queue_bytes = int_field(Session, b"queue_bytes", b"int")
SESSION.mode = object_field(Session, b"mode", b"Mode")
SESSION.id = int_field(Session, b"id", b"int")
SESSION.readonly = bool_field(Session, b"readonly", b"bool")
SESSION.restricted = bool_field(Session, b"restricted", b"bool")
SESSION.user = object_field(Session, b"user", b"User | None")
SESSION.tracking = object_field(Session, b"tracking", b"Tracking | None")
SESSION.channels = dict_field(Session, b"channels", b"dict[bytes, None]")
SESSION.patterns = dict_field(Session, b"patterns", b"dict[bytes, None]")
SESSION.shard_channels = dict_field(Session, b"shard_channels", b"dict[bytes, None]")
CONTEXT.session = object_field(Context, b"session", b"Session")
CONTEXT.db = object_field(Context, b"db", b"Database")
CONTEXT.dirty = int_field(Context, b"dirty", b"int")
CONTEXT.effects = optional_list_field(Context, b"effects", b"Effects | None")
CONTEXT.inside = int_field(Context, b"inside", b"int")
CONTEXT.command = object_field(Context, b"command", b"Command")
CONTEXT.words = list_field(Context, b"words", b"list[bytes]")
CONTEXT.client = object_field(Context, b"client", b"Session | None")
MESSAGES.held = object_field(Messages, b"held", b"Session | None")
MESSAGES.channels = object_field(Messages, b"channels", b"Channels[Session]")
MESSAGES.tracking = object_field(Messages, b"tracking", b"InvalidationTable")
MESSAGES.wanted = object_field(Messages, b"wanted", b"Wanted | None")
MESSAGES.round_open = bool_field(Messages, b"_round_open", b"bool")
STATS.hits = int_field(Stats, b"hits", b"int")
STATS.misses = int_field(Stats, b"misses", b"int")
STATS.commands = int_field(Stats, b"commands", b"int")
CALLS.calls = int_field(CommandStats, b"calls", b"int")
CALLS.microseconds = float_field(CommandStats, b"microseconds", b"float")
CALLS.failed = int_field(CommandStats, b"failed", b"int")

cdef BoolField IN_SCRIPT = bool_field(Context, b"in_script", b"bool")
cdef DictField READY = dict_field(BlockedClients, b"ready", b"dict[Place, None]")
cdef ObjectField SYNCED_WRITES = object_field(Propagation, b"synced", b"SyncedWrites")
cdef IntField AOF_PERIOD = int_field(SyncedWrites, b"period", b"int")
cdef IntField DB_REQUESTS = int_field(Database, b"requests", b"int")
cdef DictField HIDDEN_SLOTS = dict_field(Database, b"hidden", b"dict[int, None]")
