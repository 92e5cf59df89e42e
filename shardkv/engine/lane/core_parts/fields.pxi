# Offsets of the __slots__ fields that the lane accesses directly; part of core.pyx.

cdef struct SessionSlots:
    Py_ssize_t db, plain, on_lane, resp3, waiting, out, last_seen, last_command, commands, written, ends
    Py_ssize_t queues_on_lane, queue, queue_broken, watch_broken, queue_bytes
    Py_ssize_t id, readonly, restricted, user, tracking, channels, patterns, shard_channels, mode
cdef struct ContextSlots:
    Py_ssize_t session, db, dirty, effects, inside, command, words, client, requester
cdef struct MessagesSlots:
    Py_ssize_t held, channels, tracking, wanted
cdef struct StatsSlots:
    Py_ssize_t hits, misses, commands
cdef struct CommandStatsSlots:
    Py_ssize_t calls, microseconds, failed

cdef SessionSlots SESSION
cdef ContextSlots CONTEXT
cdef MessagesSlots MESSAGES
cdef StatsSlots STATS
cdef CommandStatsSlots CALLS

SESSION.db = field_offset(Session, b"db")
SESSION.plain = field_offset(Session, b"plain")
SESSION.on_lane = field_offset(Session, b"on_lane")
SESSION.resp3 = field_offset(Session, b"resp3")
SESSION.waiting = field_offset(Session, b"waiting")
SESSION.out = field_offset(Session, b"out")
SESSION.last_seen = field_offset(Session, b"last_seen")
SESSION.last_command = field_offset(Session, b"last_command")
SESSION.commands = field_offset(Session, b"commands")
SESSION.ends = field_offset(Session, b"close_after_reply")
SESSION.written = field_offset(Session, b"written")
SESSION.queues_on_lane = field_offset(Session, b"queues_on_lane")
SESSION.queue = field_offset(Session, b"queue")
SESSION.queue_broken = field_offset(Session, b"queue_broken")
SESSION.watch_broken = field_offset(Session, b"watch_broken")
SESSION.queue_bytes = field_offset(Session, b"queue_bytes")
SESSION.mode = field_offset(Session, b"mode")
SESSION.id = field_offset(Session, b"id")
SESSION.readonly = field_offset(Session, b"readonly")
SESSION.restricted = field_offset(Session, b"restricted")
SESSION.user = field_offset(Session, b"user")
SESSION.tracking = field_offset(Session, b"tracking")
SESSION.channels = field_offset(Session, b"channels")
SESSION.patterns = field_offset(Session, b"patterns")
SESSION.shard_channels = field_offset(Session, b"shard_channels")
CONTEXT.session = field_offset(Context, b"session")
CONTEXT.db = field_offset(Context, b"db")
CONTEXT.dirty = field_offset(Context, b"dirty")
CONTEXT.effects = field_offset(Context, b"effects")
CONTEXT.inside = field_offset(Context, b"inside")
CONTEXT.command = field_offset(Context, b"command")
CONTEXT.words = field_offset(Context, b"words")
CONTEXT.client = field_offset(Context, b"client")
CONTEXT.requester = field_offset(Context, b"requester")
MESSAGES.held = field_offset(Messages, b"held")
MESSAGES.channels = field_offset(Messages, b"channels")
MESSAGES.tracking = field_offset(Messages, b"tracking")
MESSAGES.wanted = field_offset(Messages, b"wanted")
STATS.hits = field_offset(Stats, b"hits")
STATS.misses = field_offset(Stats, b"misses")
STATS.commands = field_offset(Stats, b"commands")
CALLS.calls = field_offset(CommandStats, b"calls")
CALLS.microseconds = field_offset(CommandStats, b"microseconds")
CALLS.failed = field_offset(CommandStats, b"failed")

cdef Py_ssize_t IN_SCRIPT = field_offset(Context, b"in_script")
cdef Py_ssize_t READY = field_offset(BlockedClients, b"ready")
