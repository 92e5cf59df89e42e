"""Handlers for strings."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.limits cimport LLONG_MAX
from libc.string cimport memcmp

from ....keyspace.table.compact cimport AS_OBJECT, AS_TEXT, EMBEDDED_MAX, Entry, integer_of, value_of, value_size_of
from ..borrowed cimport PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, Py_XDECREF
from ..core cimport FastPath
from ..keyspace cimport KEYS_MAX, count_hit, count_miss, record_access, record_lookup
from .many_keys cimport drop_keys, make_keys, seek_keys
from ..output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from ..requests cimport Request, Word, clear_requests, is_word, parse_integer, word, write_digits

cdef enum:
    LARGE = 64 * 1024  #: A longer string is not copied.
    FREED_AT_ONCE = 1024 * 1024  #: SET leaves a longer old value to the Python command.

cdef long long LATEST_EXPIRY = LLONG_MAX // 4


cdef inline bint is_small(Request *request) noexcept:
    """Whether the value can be copied or overwritten at no great cost: there is none, or a short string."""
    if request.entry == NULL or request.entry.kind < AS_OBJECT:
        return True
    return PyBytes_CheckExact(request.value) and PyBytes_GET_SIZE(request.value) <= LARGE


cdef inline bint is_replaceable(Request *request) noexcept:
    return is_small(request) or (PyBytes_CheckExact(request.value) and PyBytes_GET_SIZE(request.value) <= FREED_AT_ONCE)


cdef inline Word string_at(Request *request, char *buffer) noexcept:
    """The text of an existing value that is embedded or ``bytes``. An integer is written to ``buffer`` (24 bytes)."""
    cdef Entry *entry = request.entry
    if entry.kind == AS_TEXT:
        return word(value_of(entry), value_size_of(entry))
    if entry.kind == AS_OBJECT:
        return word(PyBytes_AS_STRING(request.value), PyBytes_GET_SIZE(request.value))
    cdef long long number = integer_of(entry)
    if number >= 0:
        return word(buffer, write_digits(buffer, number) - buffer)
    buffer[0] = c"-"
    return word(buffer, write_digits(buffer + 1, -<unsigned long long>number) - buffer)


cdef inline int add_reply_string(FastPath fast_path, Request *request) except -1:
    cdef char[24] buffer
    cdef Word text = string_at(request, buffer)
    return add_reply_bulk(fast_path, text.text, text.size)


cdef inline object text_of(Word *word):
    return PyBytes_FromStringAndSize(word.text, word.size)


cdef inline int put_text(FastPath fast_path, Request *request, Word *text, long long at) except -1:
    """Store a string, with an expiry unless ``at`` is 0."""
    if text.size <= EMBEDDED_MAX:
        return fast_path.embed(request, AS_TEXT, text.text, text.size, at)
    fast_path.put(request, text_of(text))
    return fast_path.expire_at(request, at) if at else 0


cdef int ping(FastPath fast_path, Request *request) except -1:
    return add_reply(fast_path, b"+PONG\r\n", 7) if request.count == 1 else FALLBACK


cdef int echo(FastPath fast_path, Request *request) except -1:
    return add_reply_bulk(fast_path, request.word[1].text, request.word[1].size)


# ---- reading


cdef int get(FastPath fast_path, Request *request) except -1:
    if request.value == NULL:
        return add_reply_nil(fast_path) if count_miss(fast_path) else FALLBACK
    if not is_small(request):
        return FALLBACK
    fast_path.hits += 1
    record_access(fast_path, request)
    return add_reply_string(fast_path, request)


cdef int strlen(FastPath fast_path, Request *request) except -1:
    cdef char[24] buffer
    if request.value == NULL:
        return add_reply_integer(fast_path, 0) if count_miss(fast_path) else FALLBACK
    if not (is_small(request) or PyBytes_CheckExact(request.value)):
        return FALLBACK
    fast_path.hits += 1
    record_access(fast_path, request)
    return add_reply_integer(fast_path, string_at(request, buffer).size)


cdef int mget(FastPath fast_path, Request *request) except -1:
    cdef Request[KEYS_MAX] few
    cdef int i, count = request.count - 1
    cdef bint can_answer = True
    cdef Request *others = make_keys(request, few, count)
    try:
        if not seek_keys(fast_path, others, 1, count):
            return FALLBACK
        for i in range(count):
            can_answer = (
                can_answer and is_small(&others[i]) and not (others[i].value == NULL and fast_path.reports_details)
            )
        if not can_answer:
            return FALLBACK
        add_reply_number(fast_path, c"*", count)
        for i in range(count):
            if others[i].value == NULL:
                fast_path.misses += 1
                add_reply_nil(fast_path)
            else:
                fast_path.hits += 1
                record_access(fast_path, &others[i])
                add_reply_string(fast_path, &others[i])
    finally:
        drop_keys(others, count)
    return DONE


# ---- setting


cdef inline bint is_comparison(Word *token) noexcept:
    return is_word(token, b"IFEQ", 4) or is_word(token, b"IFNE", 4)


cdef inline bint meets_condition(Request *request, Word *comparison) noexcept:
    """Whether a string meets a condition. ``comparison`` is the word IFEQ or IFNE, and the next word is its value."""
    cdef Word *other = comparison + 1
    cdef char[24] buffer
    cdef Word text = string_at(request, buffer)
    cdef bint equal = text.size == other.size and not memcmp(text.text, other.text, other.size)
    return equal == is_word(comparison, b"IFEQ", 4)


cdef int set_(FastPath fast_path, Request *request) except -1:
    """Handle SET with any option except GET."""
    cdef int i = 3
    cdef long long number, at = 0
    cdef bint if_missing = False, if_exists = False, keeps_ttl = False
    cdef Word *option
    cdef char[24] moment
    cdef Word[5] rewritten
    if not is_replaceable(request):
        return FALLBACK
    cdef bint compares = request.count > 4 and is_comparison(&request.word[3])
    if compares:
        if request.value == NULL or not is_small(request):
            return FALLBACK
        i = 5
    while i < request.count:
        option = &request.word[i]
        if is_word(option, b"EX", 2) or is_word(option, b"PX", 2):
            i += 1
            if (
                at
                or keeps_ttl
                or i == request.count
                or not fast_path.now
                or not parse_integer(&request.word[i], &number)
            ):
                return FALLBACK
            if option.text[0] & ~0x20 == c"E":
                number *= 1000 if 0 < number < LATEST_EXPIRY // 1000 else 0
            if number <= 0 or number > LATEST_EXPIRY:
                return FALLBACK
            at = fast_path.now + number
        elif is_word(option, b"PXAT", 4) or is_word(option, b"EXAT", 4):
            i += 1
            if at or keeps_ttl or i == request.count or not parse_integer(&request.word[i], &at):
                return FALLBACK
            if option.text[0] & ~0x20 == c"E":
                at *= 1000 if 0 < at < LATEST_EXPIRY // 1000 else 0
            if at <= fast_path.now or at > LATEST_EXPIRY:
                return FALLBACK
        elif compares:
            return FALLBACK
        elif is_word(option, b"NX", 2) and not if_exists:
            if_missing = True
        elif is_word(option, b"XX", 2) and not if_missing:
            if_exists = True
        elif is_word(option, b"KEEPTTL", 7) and not at:
            keeps_ttl = True
        else:
            return FALLBACK
        i += 1
    if compares:
        count_hit(fast_path, request)
    if (compares and not meets_condition(request, &request.word[3])) or (if_missing and request.value != NULL):
        record_lookup(fast_path, request)
        return add_reply_nil(fast_path)
    if if_exists and request.value == NULL:
        return add_reply_nil(fast_path)
    put_text(fast_path, request, &request.word[2], at)
    if at:
        record_access(fast_path, request)
        fast_path.add_dirty(1)
        rewritten[0] = word(b"SET", 3)
        rewritten[1] = request.word[1]
        rewritten[2] = request.word[2]
        rewritten[3] = word(b"PXAT", 4)
        rewritten[4] = word(moment, write_digits(moment, at) - moment)
        fast_path.propagate_words(rewritten, 5)
    else:
        if request.has_expiry and not keeps_ttl:
            fast_path.persist(request)
        if compares:  # The request is propagated without the comparison.
            record_access(fast_path, request)
            fast_path.add_dirty(1)
            fast_path.propagate_words(request.word, 3)
        else:
            fast_path.record_write(request, 1)
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef int set_with_ttl(FastPath fast_path, Request *request, long long unit) except -1:
    cdef long long number
    cdef char[24] moment
    cdef Word[5] rewritten
    if not is_small(request) or not fast_path.now or not parse_integer(&request.word[2], &number):
        return FALLBACK
    if number <= 0 or number > LATEST_EXPIRY // unit:
        return FALLBACK
    number = fast_path.now + number * unit
    put_text(fast_path, request, &request.word[3], number)
    record_access(fast_path, request)
    fast_path.add_dirty(1)
    rewritten[0] = word(b"SET", 3)
    rewritten[1] = request.word[1]
    rewritten[2] = request.word[3]
    rewritten[3] = word(b"PXAT", 4)
    rewritten[4] = word(moment, write_digits(moment, number) - moment)
    fast_path.propagate_words(rewritten, 5)
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef int setex(FastPath fast_path, Request *request) except -1:
    return set_with_ttl(fast_path, request, 1000)


cdef int psetex(FastPath fast_path, Request *request) except -1:
    return set_with_ttl(fast_path, request, 1)


cdef int setnx(FastPath fast_path, Request *request) except -1:
    if request.value != NULL:
        record_lookup(fast_path, request)
        return add_reply_integer(fast_path, 0)
    put_text(fast_path, request, &request.word[2], 0)
    fast_path.record_write(request, 1)
    return add_reply_integer(fast_path, 1)


cdef int mset(FastPath fast_path, Request *request) except -1:
    cdef Request[KEYS_MAX] few
    cdef int i, count = request.count // 2
    if not request.count & 1:
        return FALLBACK
    cdef Request *others = make_keys(request, few, count)
    try:
        if not seek_keys(fast_path, others, 2, count):
            return FALLBACK
        for i in range(count):
            if others[i].has_expiry or not is_small(&others[i]):
                return FALLBACK
        for i in range(count):
            if i:
                fast_path.locate(&others[i])  # The same key may be given twice.
            put_text(fast_path, &others[i], &request.word[2 * i + 2], 0)
            record_access(fast_path, &others[i])
        fast_path.add_dirty(count)
        fast_path.propagate(request.start, request.end - request.start)
    finally:
        drop_keys(others, count)
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef int msetex(FastPath fast_path, Request *request) except -1:
    """Handle MSETEX with EX or PX and no condition."""
    cdef Request[KEYS_MAX] others
    cdef Word *expiry = &request.word[request.count - 2]
    cdef long long count, at, unit = 1000 if is_word(expiry, b"EX", 2) else is_word(expiry, b"PX", 2)
    cdef int i
    if (
        fast_path.reports_changes
        or not fast_path.now
        or not parse_integer(&request.word[1], &count)
        or not 0 < count <= KEYS_MAX
    ):
        return FALLBACK
    if (
        request.count != 2 * count + 4
        or not unit
        or not parse_integer(expiry + 1, &at)
        or not 0 < at < LATEST_EXPIRY // unit
    ):
        return FALLBACK
    at = fast_path.now + at * unit
    clear_requests(others, count)
    try:
        for i in range(count):
            if not fast_path.seek_entry(&others[i], &request.word[2 * i + 2]) or not is_small(&others[i]):
                return FALLBACK
            if fast_path.clustered and others[i].slot != others[0].slot:
                return FALLBACK
        for i in range(count):
            fast_path.locate(&others[i])  # The same key may be given twice.
            put_text(fast_path, &others[i], &request.word[2 * i + 3], at)
            record_access(fast_path, &others[i])
        fast_path.add_dirty(count)
    finally:
        for i in range(count):
            Py_XDECREF(others[i].key)
    if fast_path.sinks:
        propagate_sets(fast_path, &request.word[2], count, b"%d" % at)
    return add_reply_integer(fast_path, 1)


cdef int propagate_sets(FastPath fast_path, Word *pairs, int count, bytes at) except -1:
    """Propagate a SET with PXAT for each key and value, as one transaction."""
    cdef int i
    if fast_path.propagation_size:
        fast_path.flush_propagation()
    for i in range(count):
        fast_path.propagation.add(
            <object>fast_path.db, [b"SET", text_of(&pairs[2 * i]), text_of(&pairs[2 * i + 1]), b"PXAT", at]
        )
    fast_path.propagation.flush()
    fast_path.propagated = True
    return 0


# ---- reading and changing


cdef int delex(FastPath fast_path, Request *request) except -1:
    """Handle DELEX with IFEQ or IFNE."""
    cdef Word[2] rewritten
    if request.count != 4 or request.value == NULL or not is_small(request):
        return FALLBACK
    if not is_comparison(&request.word[2]):
        return FALLBACK
    fast_path.hits += 1
    record_lookup(fast_path, request)
    if not meets_condition(request, &request.word[2]):
        return add_reply_integer(fast_path, 0)
    fast_path.remove(request)
    fast_path.add_dirty(1)
    rewritten[0] = word(b"DEL", 3)
    rewritten[1] = request.word[1]
    fast_path.propagate_words(rewritten, 2)
    return add_reply_integer(fast_path, 1)


cdef int getset(FastPath fast_path, Request *request) except -1:
    cdef Word[3] rewritten
    if not is_small(request) or request.has_expiry:
        return FALLBACK
    if request.value == NULL:
        fast_path.misses += 1
        add_reply_nil(fast_path)
    else:
        count_hit(fast_path, request)
        add_reply_string(fast_path, request)
    put_text(fast_path, request, &request.word[2], 0)
    record_access(fast_path, request)
    fast_path.add_dirty(1)
    rewritten[0] = word(b"SET", 3)
    rewritten[1] = request.word[1]
    rewritten[2] = request.word[2]
    fast_path.propagate_words(rewritten, 3)
    return DONE


cdef int getex(FastPath fast_path, Request *request) except -1:
    """Handle GETEX without an option, or with EX or PX."""
    cdef long long number
    cdef char[24] moment
    cdef Word[3] rewritten
    if request.count == 2:
        return get(fast_path, request)
    if request.value == NULL or request.count != 4 or not is_small(request) or not fast_path.now:
        return FALLBACK
    if not parse_integer(&request.word[3], &number) or number <= 0:
        return FALLBACK
    if is_word(&request.word[2], b"EX", 2) and number < LATEST_EXPIRY // 1000:
        number *= 1000
    elif not is_word(&request.word[2], b"PX", 2) or number > LATEST_EXPIRY:
        return FALLBACK
    get(fast_path, request)
    number += fast_path.now
    fast_path.expire_at(request, number)
    fast_path.add_dirty(1)
    rewritten[0] = word(b"PEXPIREAT", 9)
    rewritten[1] = request.word[1]
    rewritten[2] = word(moment, write_digits(moment, number) - moment)
    fast_path.propagate_words(rewritten, 3)
    return DONE


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("ping", ping)
    fast_path.add_entry_handler("echo", echo)
    fast_path.add_entry_handler("get", get)
    fast_path.add_entry_handler("strlen", strlen)
    fast_path.add_entry_handler("mget", mget)
    fast_path.add_entry_handler("set", set_)
    fast_path.add_entry_handler("setex", setex)
    fast_path.add_entry_handler("psetex", psetex)
    fast_path.add_entry_handler("setnx", setnx)
    fast_path.add_entry_handler("mset", mset)
    fast_path.add_entry_handler("getset", getset)
    fast_path.add_entry_handler("getex", getex)
    fast_path.add_entry_handler("msetex", msetex)
    fast_path.add_entry_handler("delex", delex)
