"""What the handlers of lists, sets, sorted sets and hashes share.

A *family* is a data type with all its encodings: AS_LIST, AS_SET, AS_ZSET or AS_HASH. Sets with expiry times are
the family AS_TIMED_SET. A handler changes a collection within its encoding.
A change of encoding is left to the Python command.
"""

from libc.stdint cimport int64_t
from libc.string cimport memcmp

from ....keyspace.table.compact cimport Entry, KeyTable, find_cell
from ....keyspace.table.compact cimport value_of as embedded_value
from ....values import random_picks
from ....values.compact_buckets cimport (
    Bucket, CompactBuckets, Element, bytes_of, element_at, key_of, prefetch_elements, value_of,
)
from ....values.fields cimport IntField, ObjectField, field_get, field_int, int_field, object_field
from ....values.hashes import HashValue
from ....values.lists import ListValue
from ....values.pack_format cimport *
from ....values.pack_kernels cimport CompactEncoding, packed_of
from ....values.packs import Collection
from ....values.pages cimport resize_block
from ....values.quicklist import Quicklist
from ....values.sets import SetValue
from ....values.timed_sets import TimedSet
from ....values.zsets import ZSetValue
from ..borrowed cimport type_of
from ..keyspace cimport count_hit, first_key, record_lookup
from ..output cimport DONE, FALLBACK, add_reply_integer, add_reply_number
from ..requests cimport parse_integer, word

cdef extern from *:
    void prefetch_line "__builtin_prefetch"(const void *) noexcept

cdef enum:
    PREFETCHED = 2048  #: The most bytes of a compact collection that are prefetched.
    COMPARED = 64  #: The most words that ``are_distinct`` compares with each other.

cdef PyObject *CLASSES[AS_TIMED_SET + 1]
CLASSES[<int>AS_LIST] = <PyObject *>ListValue
CLASSES[<int>AS_SET] = CLASSES[<int>AS_INTSET] = <PyObject *>SetValue
CLASSES[<int>AS_ZSET] = <PyObject *>ZSetValue
CLASSES[<int>AS_HASH] = CLASSES[<int>AS_RECORD] = CLASSES[<int>AS_TIMED_HASH] = <PyObject *>HashValue
CLASSES[<int>AS_TIMED_SET] = <PyObject *>TimedSet
cdef ObjectField DATA = object_field(Collection, b"_data", b"Any")
cdef IntField COUNT = int_field(Quicklist, b"count", b"int")
cdef long SPARSE = random_picks.SPARSE


# ---- a collection

cdef void open_object(PyObject *value, OpenCollection *opened) noexcept:
    opened.value, opened.data, opened.kind = value, field_get(value, DATA), AS_OBJECT
    if type_of(opened.data) != <PyObject *>CompactBuckets and isinstance(<object>opened.data, CompactEncoding):
        opened.kind, opened.compact = (<CompactEncoding>opened.data).kind, packed_of(<CompactEncoding>opened.data)


cdef bint open_collection(Request *request, int family, OpenCollection *opened) noexcept:
    """Open the value of a key that exists, for reading. False if it has another type."""
    cdef Entry *entry = request.entry
    cdef Py_ssize_t offset = 64
    if entry.kind == AS_OBJECT and type_of(request.value) == CLASSES[family]:
        open_object(request.value, opened)
        return True
    if CLASSES[entry.kind] != CLASSES[family]:
        return False
    opened.kind, opened.value = entry.kind, NULL
    opened.compact.start = <uint8_t *>embedded_value(entry)
    cdef Py_ssize_t size = small_size(opened.kind, opened.compact.start)
    while offset < min(size + 63, <Py_ssize_t>PREFETCHED):  # Otherwise a search would wait for each cache line in turn.
        prefetch_line(<char *>entry + offset)
        offset += 64
    return True


cdef bint open_to_edit(Request *request, int family, OpenCollection *opened) noexcept:
    """Open a collection for changes. The caller must call ``end_edit`` before any key is added or removed."""
    if not open_collection(request, family, opened):
        return False
    if opened.value == NULL:
        opened.compact.before = opened.compact.start - <uint8_t *>request.entry
        opened.compact.owner = find_cell(<KeyTable>request.table, first_key(request))
        opened.compact.count, opened.compact.resize = &(<KeyTable>request.table).tally.keys, resize_block
    return True


cdef int create_collection(
    FastPath fast_path, Request *request, int family, int kind, OpenCollection *opened
) except -1:
    """Store an empty collection at a new key, and open it for changes. The caller must add to it."""
    cdef uint8_t[INTSET_HEADER] empty
    if kind == AS_OBJECT:
        made = (<object>CLASSES[family])()
        made.enlarge()
        fast_path.put(request, made)
        open_object(<PyObject *>made, opened)
    else:
        write_empty(empty, kind)
        fast_path.embed(request, kind, empty, small_size(kind, empty), 0)
        open_to_edit(request, family, opened)
    return 0


cdef int end_edit(FastPath fast_path, Request *request, OpenCollection *opened) except -1:
    """Update ``request.entry``, because the changes may have moved an embedded collection."""
    if opened.value == NULL:
        request.entry = <Entry *>(opened.compact.start - opened.compact.before)
    return 0


cdef int record_changes(FastPath fast_path, Request *request, OpenCollection *opened, Py_ssize_t changes) except -1:
    """Record that a request has changed this many elements, and propagate it verbatim. Delete the key if it is
    empty."""
    if not changes:
        return record_lookup(fast_path, request)
    end_edit(fast_path, request, opened)
    fast_path.record_write(request, changes)
    return 0 if count_of(opened) else fast_path.remove(request)


cdef Py_ssize_t count_of(OpenCollection *opened) noexcept:
    if not is_large(opened):
        return small_rows(opened.kind, opened.compact.start)
    return (
        (<CompactBuckets>opened.data).count
        if type_of(opened.data) == <PyObject *>CompactBuckets
        else field_int(opened.data, COUNT)
    )


# ---- the members of a set, or the fields of a hash

cdef bint find_key(OpenCollection *opened, Word *key, ElementText *value) noexcept:
    """Whether there is a member or a field. ``value``, unless NULL, gets the value of a field."""
    cdef Encoded wanted
    cdef Element *element
    cdef int64_t number
    cdef Py_ssize_t row
    if is_large(opened):
        element = (<CompactBuckets>opened.data).find(as_text(key))
        if element != NULL and value != NULL:
            value.word = word(value_of(element).start, value_of(element).size)
        return element != NULL
    if opened.kind == AS_INTSET:
        return is_integer(key.text, key.size, &number) and find_number(opened.compact.start, number, &row)
    encode(&wanted, key)
    cdef uint8_t *at = find_row(opened.compact.start, width_of(opened.kind), &wanted, &row)
    if at != NULL and value != NULL:
        read_element_text(next_element(at), value)
    return at != NULL


cdef bint delete_key(OpenCollection *opened, Word *key) except -1:
    """Delete a member or a field, and return whether it existed."""
    cdef Encoded wanted
    cdef int64_t number
    cdef Py_ssize_t row
    if is_large(opened):
        return (<CompactBuckets>opened.data).discard(as_text(key))
    if opened.kind == AS_INTSET:
        if not (is_integer(key.text, key.size, &number) and find_number(opened.compact.start, number, &row)):
            return False
        delete_number(&opened.compact, row)
        return True
    encode(&wanted, key)
    cdef uint8_t *at = find_row(opened.compact.start, width_of(opened.kind), &wanted, &row)
    if at != NULL:
        replace_elements(&opened.compact, at, width_of(opened.kind), NULL, 0)
    return at != NULL


cdef int remove_keys(FastPath fast_path, Request *request, OpenCollection *opened) except -1:
    """Handle SREM or HDEL for an open collection."""
    cdef int i, removed = 0
    for i in range(2, request.count):
        removed += delete_key(opened, &request.word[i])
    record_changes(fast_path, request, opened, removed)
    return add_reply_integer(fast_path, removed)


cdef bint are_distinct(Word *words, int count, int step) noexcept:
    """Whether the words at every ``step``-th position are distinct. False if there are too many to tell."""
    cdef int i, j
    if count > COMPARED * step:
        return False
    for i in range(step, count, step):
        for j in range(0, i, step):
            if words[i].size == words[j].size and memcmp(words[i].text, words[j].text, words[i].size) == 0:
                return False
    return True


cdef int insert_words(Packed *compact, uint8_t *at, Word *words, int count, bint backwards) except -1:
    """Add elements to a listpack in one step."""
    cdef Encoded encoded
    cdef Py_ssize_t size = 0
    cdef int i
    for i in range(count):
        encode(&encoded, &words[i])
        size += encoded.size
    at = splice(compact, at, at, size, count)
    for i in range(count):
        if count > 1:
            encode(&encoded, &words[count - 1 - i if backwards else i])
        at = write_element(at, &encoded)
    return 0


cdef Word key_at(OpenCollection *opened, Py_ssize_t row, ElementText *text) noexcept:
    """Return the member or field in this row of a compact collection."""
    if opened.kind == AS_INTSET:
        text.word.text = spell_integer(intset_member(opened.compact.start, row), text.digits, &text.word.size)
    else:
        read_element_text(seek_element(opened.compact.start, row * width_of(opened.kind)), text)
    return text.word


cdef bytes draw_key(FastPath fast_path, OpenCollection *opened):
    """Draw a member or a field, as ``random_picks.pick`` does."""
    cdef ElementText text
    if is_large(opened):
        return bytes_of(key_of((<CompactBuckets>opened.data).draw(fast_path.engine.rng)))
    cdef Word key = key_at(opened, <Py_ssize_t>(<double>fast_path.engine.rng.random() * count_of(opened)), &text)
    return key.text[: key.size]


cdef int add_reply_rows(FastPath fast_path, OpenCollection *opened, bint keys, bint values) except -1:
    """Write all keys, all values, or both, without a header."""
    cdef ElementText text
    cdef Bucket *bucket
    cdef uint8_t *at
    cdef Py_ssize_t i, place
    if is_large(opened):
        for i in range((<CompactBuckets>opened.data).bucket_count):
            bucket = &(<CompactBuckets>opened.data).buckets[i]
            prefetch_elements(bucket)
            for place in range(bucket.count):
                if keys:
                    add_reply_text(fast_path, key_of(element_at(bucket, place)))
                if values:
                    add_reply_text(fast_path, value_of(element_at(bucket, place)))
    elif opened.kind == AS_INTSET:
        for i in range(count_of(opened)):
            key_at(opened, i, &text)
            add_reply_bulk(fast_path, text.word.text, text.word.size)
    else:
        at = pack_first(opened.compact.start)
        while at[0] != PACK_END:
            if keys:
                add_reply_element(fast_path, at)
            if values:
                add_reply_element(fast_path, next_element(at))
            at = skip_elements(at, width_of(opened.kind))
    return DONE


cdef int add_reply_random(FastPath fast_path, Request *request, OpenCollection *opened) except -1:
    """Reply to SRANDMEMBER or HRANDFIELD with one element or a small share of them, drawn as in
    ``random_picks.sample``."""
    cdef long long count = 1
    cdef dict found = {}
    if request.count > 2:
        if (
            request.count > 3
            or not parse_integer(&request.word[2], &count)
            or not 0 < count <= ELEMENTS_MOST
            or count * SPARSE > count_of(opened)
        ):
            return FALLBACK
        add_reply_number(fast_path, c"*", count)
    while len(found) < count:
        found[draw_key(fast_path, opened)] = None
    for key in found:
        add_reply_bulk(fast_path, <bytes>key, len(<bytes>key))
    return count_hit(fast_path, request)
