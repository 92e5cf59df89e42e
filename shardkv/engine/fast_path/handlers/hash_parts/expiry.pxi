# HEXPIRE and its family, HGETEX and HSETEX; part of hashes.pyx.
#
# These requests are left to the Python commands: one with a time that has passed, one with options after its fields,
# and one that gives a ``hashtable`` its first time.

cdef long long LATEST_TIME = LATEST

cdef enum:
    FIELDS_MOST = 256  #: The most fields of a request that is handled here.
    HEAD_WORDS = 5  #: The words of HPEXPIREAT before its fields.

cdef enum Condition:
    ALWAYS, IF_NO_TIME, IF_ANY_TIME, IF_LATER, IF_EARLIER

cdef enum Answer:  #: What HEXPIRE replies for a field.
    NO_FIELD = -2
    REFUSED = 0
    TIME_SET = 1

cdef struct Fields:  #: The block ``FIELDS numfields ...`` of a request.
    Word *words
    int count

cdef struct Expiry:  #: A time that is given to fields, and the HPEXPIREAT that propagates it.
    long long at
    int count  #: The fields that have got the time.
    Word[HEAD_WORDS + FIELDS_MOST] words
    char[DIGITS_MAX] at_digits
    char[DIGITS_MAX] count_digits


# ---- arguments

cdef bint parse_time(FastPath fast_path, Word *text, long long unit, bint relative, Expiry *expiry) except -1:
    """Parse a time in units of so many milliseconds. Return False unless it is valid and in the future."""
    cdef long long number
    if not parse_integer(text, &number) or not 0 <= number <= LATEST_TIME // unit:
        return False
    expiry.at, expiry.count = number * unit + (<long long>fast_path.context.now if relative else 0), 0
    return fast_path.now < expiry.at <= LATEST_TIME


cdef bint parse_time_option(FastPath fast_path, Word *option, Expiry *expiry) except -1:
    """Parse EX, PX, EXAT or PXAT, and the word after it."""
    cdef bint relative = is_word(option, b"EX", 2) or is_word(option, b"PX", 2)
    if not (relative or is_word(option, b"EXAT", 4) or is_word(option, b"PXAT", 4)):
        return False
    return parse_time(fast_path, option + 1, 1000 if option.text[0] in b"Ee" else 1, relative, expiry)


cdef Condition parse_condition(Word *option) noexcept:
    """Return ALWAYS for a word that is not a condition."""
    if is_word(option, b"NX", 2):
        return IF_NO_TIME
    if is_word(option, b"XX", 2):
        return IF_ANY_TIME
    if is_word(option, b"GT", 2):
        return IF_LATER
    return IF_EARLIER if is_word(option, b"LT", 2) else ALWAYS


cdef bint parse_fields(Request *request, int start, int width, Fields *fields) noexcept:
    """Parse the block of fields, which has ``width`` words for each and must reach from ``start`` to the end."""
    cdef long long count
    if start + 2 >= request.count or not is_word(&request.word[start], b"FIELDS", 6):
        return False
    if not parse_integer(&request.word[start + 1], &count) or not 0 < count <= FIELDS_MOST:
        return False
    fields[0] = Fields(&request.word[start + 2], <int>count)
    return start + 2 + count * width == request.count


# ---- giving times to fields

cdef bint open_for_times(FastPath fast_path, Request *request, OpenCollection *opened) noexcept:
    """Open an existing hash for changes. Return False unless it is a listpack, or has had times."""
    return (
        open_to_edit(request, AS_HASH, opened)
        and (opened.kind == AS_HASH or is_timed(opened))
        and has_no_expired_field(fast_path, opened)
    )


cdef int make_room_for_times(FastPath fast_path, Request *request, OpenCollection *opened) except -1:
    """Add an empty time to each row of a listpack that has no times."""
    cdef Encoded none
    if opened.kind != AS_HASH:
        return 0
    encode_integer(&none, 0)
    cdef Py_ssize_t size, rows = count_of(opened)
    cdef uint8_t *first = pack_first(opened.compact.start)
    cdef uint8_t *gap = splice(&opened.compact, first, first, rows * none.size, rows)
    cdef uint8_t *row = gap + rows * none.size
    for _ in range(rows):
        size = skip_elements(row, 2) - row
        memmove(gap, row, size)
        gap, row = write_element(gap + size, &none), row + size
    end_edit(fast_path, request, opened)
    set_kind(request, opened, AS_TIMED_HASH)
    return 0


cdef inline bint is_allowed(Condition condition, int64_t old, int64_t new) noexcept:
    """Whether a field may get a new time. One without a time, whose ``old`` is 0, counts as living forever."""
    if not old:
        return condition != IF_ANY_TIME and condition != IF_LATER
    return new > old if condition == IF_LATER else new < old if condition == IF_EARLIER else condition != IF_NO_TIME


cdef int set_time(OpenCollection *opened, Word *field, Condition condition, Expiry *expiry) except -1:
    """Give a time to a field of a hash that has room for it, and return the ``Answer``."""
    cdef Encoded element
    cdef Py_ssize_t row
    cdef uint8_t *at
    if is_large(opened):
        if not find_key(opened, field, NULL):
            return NO_FIELD
        if condition != ALWAYS and not is_allowed(condition, deadline_of(times_of(opened), field), expiry.at):
            return REFUSED
        set_deadline(times_of(opened), field, expiry.at)
    else:
        encode(&element, field)
        at = find_row(opened.compact.start, 3, &element, &row)
        if at == NULL:
            return NO_FIELD
        at = skip_elements(at, 2)
        if not is_allowed(condition, element_integer(at), expiry.at):
            return REFUSED
        encode_integer(&element, expiry.at)
        replace_elements(&opened.compact, at, 1, &element, 1)
    expiry.words[<int>HEAD_WORDS + expiry.count] = field[0]
    expiry.count += 1
    return TIME_SET


cdef int schedule(FastPath fast_path, Request *request, int64_t first) except -1:
    """Register a hash for active expiry, as ``Database.note_fields`` does."""
    hashes = (<object>fast_path.db).hash_times
    cdef int64_t known = deadline_of(<PyObject *>hashes, &request.word[1])
    if known and known <= first:
        return 0
    cdef int64_t earliest = next_deadline(<PyObject *>hashes)
    fast_path.called_python |= not earliest or first < earliest  # The expire cycle rests until the earliest time.
    return set_deadline(<PyObject *>hashes, &request.word[1], first)


cdef int record_times(FastPath fast_path, Request *request, OpenCollection *opened, Expiry *expiry) except -1:
    """End the changes of a hash, and complete ``expiry.words``. Return their number, or 0 if no field got the time."""
    end_edit(fast_path, request, opened)
    if not expiry.count:
        record_lookup(fast_path, request)
        return 0
    schedule(fast_path, request, next_expiry(opened))
    record_access(fast_path, request)
    fast_path.add_dirty(expiry.count)
    expiry.words[0], expiry.words[1], expiry.words[3] = word(b"HPEXPIREAT", 10), request.word[1], word(b"FIELDS", 6)
    expiry.words[2] = word(expiry.at_digits, write_digits(expiry.at_digits, expiry.at) - expiry.at_digits)
    expiry.words[4] = word(expiry.count_digits, write_digits(expiry.count_digits, expiry.count) - expiry.count_digits)
    return <int>HEAD_WORDS + expiry.count


cdef int propagate_times(FastPath fast_path, Request *request, OpenCollection *opened, Expiry *expiry) except -1:
    """End a request that has changed nothing but times."""
    cdef int count = record_times(fast_path, request, opened, expiry)
    if count:
        fast_path.propagate_words(expiry.words, count)
    return DONE


# ---- the commands

cdef int expire_fields(FastPath fast_path, Request *request, long long unit, bint relative) except -1:
    cdef OpenCollection opened
    cdef Expiry expiry
    cdef Fields fields
    cdef Condition condition = parse_condition(&request.word[3])
    cdef int i
    if not (
        parse_fields(request, 3 + (condition != ALWAYS), 1, &fields)
        and parse_time(fast_path, &request.word[2], unit, relative, &expiry)
        and (request.value == NULL or open_for_times(fast_path, request, &opened))
    ):
        return FALLBACK
    add_reply_number(fast_path, c"*", fields.count)
    if request.value == NULL:
        for i in range(fields.count):
            add_reply_integer(fast_path, NO_FIELD)
        return DONE
    make_room_for_times(fast_path, request, &opened)
    for i in range(fields.count):
        add_reply_integer(fast_path, set_time(&opened, &fields.words[i], condition, &expiry))
    return propagate_times(fast_path, request, &opened, &expiry)


cdef int hexpire(FastPath fast_path, Request *request) except -1:
    return expire_fields(fast_path, request, 1000, relative=True)


cdef int hpexpire(FastPath fast_path, Request *request) except -1:
    return expire_fields(fast_path, request, 1, relative=True)


cdef int hexpireat(FastPath fast_path, Request *request) except -1:
    return expire_fields(fast_path, request, 1000, relative=False)


cdef int hpexpireat(FastPath fast_path, Request *request) except -1:
    return expire_fields(fast_path, request, 1, relative=False)


cdef int hgetex(FastPath fast_path, Request *request) except -1:
    """Handle HGETEX with a time."""
    cdef OpenCollection opened
    cdef Expiry expiry
    cdef Fields fields
    cdef int i
    if not (
        parse_fields(request, 4, 1, &fields)
        and parse_time_option(fast_path, &request.word[2], &expiry)
        and (request.value == NULL or open_for_times(fast_path, request, &opened))
    ):
        return FALLBACK
    add_reply_values(fast_path, request, &opened, fields.words, fields.count)
    if request.value == NULL:
        return DONE
    make_room_for_times(fast_path, request, &opened)
    for i in range(fields.count):
        set_time(&opened, &fields.words[i], ALWAYS, &expiry)
    return propagate_times(fast_path, request, &opened, &expiry)


cdef int count_present(OpenCollection *opened, Fields *pairs) noexcept:
    cdef int i, present = 0
    for i in range(pairs.count):
        present += find_key(opened, &pairs.words[2 * i], NULL)
    return present


cdef list texts_of(Word *words, int count):
    cdef int i
    return [words[i].text[: words[i].size] for i in range(count)]


cdef int hsetex(FastPath fast_path, Request *request) except -1:
    """Handle HSETEX with a time, and perhaps FNX or FXX before it. It is propagated as HSET and HPEXPIREAT."""
    cdef OpenCollection opened
    cdef Expiry expiry
    cdef Fields pairs
    cdef bint if_none = is_word(&request.word[2], b"FNX", 3), if_all = is_word(&request.word[2], b"FXX", 3)
    cdef bint exists = request.value != NULL
    cdef int i, count, option = 2 + (if_none or if_all)
    if not (
        parse_fields(request, option + 2, 2, &pairs)
        and parse_time_option(fast_path, &request.word[option], &expiry)
        and (not exists or open_for_times(fast_path, request, &opened))
    ):
        return FALLBACK
    if (if_none or if_all) and (count_present(&opened, &pairs) if exists else 0) != (pairs.count if if_all else 0):
        if exists:
            record_lookup(fast_path, request)
        return add_reply_integer(fast_path, 0)
    cdef bint fits_listpack = kind_for(fast_path, AS_HASH, 0, 0, pairs.words, 2 * pairs.count) == AS_HASH
    if not (fits_listpack or (exists and is_large(&opened))):
        return FALLBACK
    if set_fields(fast_path, request, pairs.words, 2 * pairs.count, keep_times=True) < 0:
        return FALLBACK
    open_to_edit(request, AS_HASH, &opened)
    make_room_for_times(fast_path, request, &opened)
    for i in range(pairs.count):
        set_time(&opened, &pairs.words[2 * i], ALWAYS, &expiry)
    count = record_times(fast_path, request, &opened, &expiry)
    fast_path.add_dirty(pairs.count)
    fast_path.next_event = "hexpire"
    if fast_path.sinks:
        values = [b"HSET", <object>request.key, *texts_of(pairs.words, 2 * pairs.count)]
        propagate_effects(fast_path, request, [values, texts_of(expiry.words, count)])
    return add_reply_integer(fast_path, 1)
