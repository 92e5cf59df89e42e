# Offsets of the __slots__ fields that the lane accesses directly; part of core.pyx.

cdef struct SessionSlots:
    Py_ssize_t db, plain, on_lane, resp3, waiting, out, last_seen, last_command, commands, written, ends
    Py_ssize_t queues_on_lane, queue, queue_broken, watch_broken, queue_bytes
    Py_ssize_t id, readonly, restricted, user, tracking, channels, patterns, shard_channels
cdef struct ContextSlots:
    Py_ssize_t session, db, dirty, effects, inside, command, words, client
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

SESSION.db = slot_offset(Session, b"db")
SESSION.plain = slot_offset(Session, b"plain")
SESSION.on_lane = slot_offset(Session, b"on_lane")
SESSION.resp3 = slot_offset(Session, b"resp3")
SESSION.waiting = slot_offset(Session, b"waiting")
SESSION.out = slot_offset(Session, b"out")
SESSION.last_seen = slot_offset(Session, b"last_seen")
SESSION.last_command = slot_offset(Session, b"last_command")
SESSION.commands = slot_offset(Session, b"commands")
SESSION.ends = slot_offset(Session, b"close_after_reply")
SESSION.written = slot_offset(Session, b"written")
SESSION.queues_on_lane = slot_offset(Session, b"queues_on_lane")
SESSION.queue = slot_offset(Session, b"queue")
SESSION.queue_broken = slot_offset(Session, b"queue_broken")
SESSION.watch_broken = slot_offset(Session, b"watch_broken")
SESSION.queue_bytes = slot_offset(Session, b"queue_bytes")
SESSION.id = slot_offset(Session, b"id")
SESSION.readonly = slot_offset(Session, b"readonly")
SESSION.restricted = slot_offset(Session, b"restricted")
SESSION.user = slot_offset(Session, b"user")
SESSION.tracking = slot_offset(Session, b"tracking")
SESSION.channels = slot_offset(Session, b"channels")
SESSION.patterns = slot_offset(Session, b"patterns")
SESSION.shard_channels = slot_offset(Session, b"shard_channels")
CONTEXT.session = slot_offset(Context, b"session")
CONTEXT.db = slot_offset(Context, b"db")
CONTEXT.dirty = slot_offset(Context, b"dirty")
CONTEXT.effects = slot_offset(Context, b"effects")
CONTEXT.inside = slot_offset(Context, b"inside")
CONTEXT.command = slot_offset(Context, b"command")
CONTEXT.words = slot_offset(Context, b"words")
CONTEXT.client = slot_offset(Context, b"client")
MESSAGES.held = slot_offset(Messages, b"held")
MESSAGES.channels = slot_offset(Messages, b"channels")
MESSAGES.tracking = slot_offset(Messages, b"tracking")
MESSAGES.wanted = slot_offset(Messages, b"wanted")
STATS.hits = slot_offset(Stats, b"hits")
STATS.misses = slot_offset(Stats, b"misses")
STATS.commands = slot_offset(Stats, b"commands")
CALLS.calls = slot_offset(CommandStats, b"calls")
CALLS.microseconds = slot_offset(CommandStats, b"microseconds")
CALLS.failed = slot_offset(CommandStats, b"failed")

cdef Py_ssize_t IN_SCRIPT = slot_offset(Context, b"in_script")
cdef Py_ssize_t READY = slot_offset(Waiting, b"ready")
