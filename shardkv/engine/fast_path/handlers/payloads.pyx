"""Handlers of DUMP and RESTORE, for short strings and for collections in a compact encoding."""

from libc.limits cimport LLONG_MAX
from libc.stdint cimport uint8_t

from ....keyspace.table.compact cimport AS_OBJECT
from ....persist.rdb import opcodes
from ....persist.rdb.key_loader cimport Form, Limits, read_payload
from ....persist.rdb.slot_writer cimport write_payload
from ....values.pack_format cimport AS_HASH, AS_INTSET, AS_LIST, AS_SET, AS_TIMED_HASH, AS_ZSET, small_size
from ..core cimport FastPath
from ..keyspace cimport count_hit, count_miss, record_access
from ..output cimport FALLBACK, add_reply, add_reply_bulk, add_reply_nil
from ..requests cimport Request, Word, is_word, parse_integer, word, write_digits

cdef enum:
    FOOTER = 10  #: The bytes of the version and the checksum in a payload.
    WORDS_MOST = 8  #: RESTORE with each option once.
    FREQ_MAX = 255

cdef long long LATEST_EXPIRY = LLONG_MAX // 4
cdef int VERSION_FIELD_TIMES = opcodes.VERSION_FIELD_TIMES, VERSION_READ = opcodes.VERSION_READ
cdef int VERSION_VALKEY = opcodes.VERSION_VALKEY, VERSION_VALKEY_READ = opcodes.VERSION_VALKEY_READ


cdef struct Options:
    bint replace, absolute
    long long idle, frequency  #: -1 if it is not given


cdef int dump(FastPath fast_path, Request *request) except -1:
    cdef Py_ssize_t size
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_nil(fast_path)
    cdef const char *payload = write_payload(request.entry, fast_path.engine.config.rdbcompression, &size)
    if payload == NULL:
        return FALLBACK
    add_reply_bulk(fast_path, payload, size)
    return count_hit(fast_path, request)


cdef bint read_options(Request *request, Options *options) noexcept:
    cdef int at = 4
    cdef long long number
    options[0] = Options(False, False, -1, -1)
    while at < request.count:
        if is_word(&request.word[at], b"REPLACE", 7):
            options.replace = True
        elif is_word(&request.word[at], b"ABSTTL", 6):
            options.absolute = True
        elif at + 1 == request.count or not parse_integer(&request.word[at + 1], &number) or number < 0:
            return False
        elif is_word(&request.word[at], b"IDLETIME", 8) and options.frequency < 0:
            options.idle = number
            at += 1
        elif is_word(&request.word[at], b"FREQ", 4) and options.idle < 0 and number <= FREQ_MAX:
            options.frequency = number
            at += 1
        else:
            return False
        at += 1
    return True


cdef void set_limits(FastPath fast_path, Limits *limits) noexcept:
    limits.most[<int>AS_SET], limits.longest[<int>AS_SET] = fast_path.set_most, fast_path.set_longest
    limits.most[<int>AS_ZSET], limits.longest[<int>AS_ZSET] = fast_path.zset_most, fast_path.zset_longest
    limits.most[<int>AS_HASH], limits.longest[<int>AS_HASH] = fast_path.hash_most, fast_path.hash_longest
    limits.most[<int>AS_INTSET], limits.longest[<int>AS_INTSET] = fast_path.intset_most, 0
    limits.most[<int>AS_LIST], limits.longest[<int>AS_LIST] = fast_path.node_count_most, 0
    limits.list_bytes = fast_path.node_size_most


cdef bint is_replaceable(FastPath fast_path, Request *request) except -1:
    """Whether the value that a key has can go without further steps, such as a count of its use."""
    if request.entry.kind == AS_OBJECT or request.entry.kind >= AS_TIMED_HASH or fast_path.is_blessed(request):
        return False
    return fast_path.usage == NULL or fast_path.recent_stamp != 0


cdef int propagate(FastPath fast_path, Request *request, long long at, bint is_recent) except -1:
    """Propagate a RESTORE with an absolute time ``at``, unless that is 0, and in the lowest version of the format."""
    cdef Word[WORDS_MOST + 1] words
    cdef char[24] moment
    cdef int index, count = request.count
    if not at and not is_recent:
        return fast_path.propagate(request.start, request.end - request.start)
    for index in range(count):
        words[index] = request.word[index]
    if is_recent:
        fast_path.locate(request)
        words[3].text = write_payload(request.entry, fast_path.engine.config.rdbcompression, &words[3].size)
    if at:
        words[2], words[count] = word(moment, write_digits(moment, at) - moment), word(b"ABSTTL", 6)
        count += 1
    return fast_path.propagate_words(words, count)


cdef int restore(FastPath fast_path, Request *request) except -1:
    cdef Word *payload = &request.word[3]
    cdef Options options
    cdef Limits limits
    cdef Form form
    cdef long long at
    if request.count > WORDS_MOST or payload.size <= FOOTER or not read_options(request, &options):
        return FALLBACK
    if request.value != NULL and not (options.replace and is_replaceable(fast_path, request)):
        return FALLBACK
    if not parse_integer(&request.word[2], &at) or not 0 <= at <= LATEST_EXPIRY:
        return FALLBACK
    if at and not options.absolute:
        if not fast_path.now:
            return FALLBACK
        at += fast_path.now
    cdef const uint8_t *footer = <const uint8_t *>payload.text + payload.size - FOOTER
    cdef int version = footer[0] | footer[1] << 8
    if 0 < at <= fast_path.now or not (0 < version <= VERSION_READ or VERSION_VALKEY <= version <= VERSION_VALKEY_READ):
        return FALLBACK
    set_limits(fast_path, &limits)
    value = read_payload(<const uint8_t *>payload.text, payload.size, &limits, &form)
    if value is None:
        return FALLBACK
    if request.value != NULL:
        fast_path.remove(request)
        fast_path.locate(request)
    if form.start != NULL:
        fast_path.embed(request, form.kind, form.start, small_size(form.kind, form.start), at)
    else:
        fast_path.put(request, value)
        if at:
            fast_path.expire_at(request, at)
    fast_path.next_event = None  # The expiry has no event of its own.
    record_access(fast_path, request)
    if options.idle >= 0 or options.frequency >= 0:
        idle, frequency = options.idle if options.idle >= 0 else None, options.frequency if options.idle < 0 else None
        (<object>fast_path.db).mark(<object>request.key, fast_path.context.now // 1000, idle, frequency)
    fast_path.add_dirty(1)
    propagate(fast_path, request, 0 if options.absolute else at, VERSION_FIELD_TIMES < version != VERSION_VALKEY)
    return add_reply(fast_path, b"+OK\r\n", 5)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("dump", dump)
    fast_path.add_entry_handler("restore", restore)
