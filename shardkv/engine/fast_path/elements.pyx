"""What the handlers of lists, sets, sorted sets and hashes share. A type is named by the first kind of its *family*.

A handler changes a collection within its encoding. A change of encoding is left to the Python command.
"""

from libc.stdint cimport int64_t
from libc.string cimport memcmp

from ...keyspace.table.compact cimport Entry, KeyTable, find_cell
from ...keyspace.table.compact cimport value_of as embedded_value
from ...values import random_picks
from ...values.compact_buckets cimport (
    Bucket, CompactBuckets, Element, bytes_of, element_at, key_of, prefetch_elements, value_of,
)
from ...values.fields cimport IntField, ObjectField, field_get, field_int, int_field, object_field
from ...values.hashes import HashValue
from ...values.lists import ListValue
from ...values.pack_format cimport *
from ...values.pack_kernels cimport Small, packed_of
from ...values.packs import Collection
from ...values.pages cimport resize_block
from ...values.quicklist import Quicklist
from ...values.sets import SetValue
from ...values.zsets import ZSetValue
from .borrowed cimport type_of
from .keyspace cimport first_key, hit, used
from .output cimport DONE, FALLBACK, add_reply_integer, add_reply_number
from .requests cimport integer, word

cdef extern from *:
    void prefetch_line "__builtin_prefetch"(const void *) noexcept

cdef enum:
    PREFETCHED = 2048  #: bytes of a listpack encoding
    COMPARED = 64  #: words that are compared with each other

cdef PyObject *CLASSES[AS_TIMED_HASH + 1]
CLASSES[<int>AS_LIST] = <PyObject *>ListValue
CLASSES[<int>AS_SET] = CLASSES[<int>AS_INTSET] = <PyObject *>SetValue
CLASSES[<int>AS_ZSET] = <PyObject *>ZSetValue
CLASSES[<int>AS_HASH] = CLASSES[<int>AS_RECORD] = CLASSES[<int>AS_TIMED_HASH] = <PyObject *>HashValue
cdef ObjectField DATA = object_field(Collection, b"_data", b"Any")
cdef IntField COUNT = int_field(Quicklist, b"count", b"int")
cdef long SPARSE = random_picks.SPARSE


# ---- a collection

cdef void hold_object(PyObject *value, Held *held) noexcept:
    held.value, held.data, held.kind = value, field_get(value, DATA), AS_OBJECT
    if type_of(held.data) != <PyObject *>CompactBuckets and isinstance(<object>held.data, Small):
        held.kind, held.small = (<Small>held.data).kind, packed_of(<Small>held.data)


cdef bint hold(Request *request, int family, Held *held) noexcept:
    """Open the value of a key that exists, for reading. False if it has another type."""
    cdef Entry *entry = request.entry
    cdef Py_ssize_t offset = 64
    if entry.kind == AS_OBJECT and type_of(request.value) == CLASSES[family]:
        hold_object(request.value, held)
        return True
    if CLASSES[entry.kind] != CLASSES[family]:
        return False
    held.kind, held.value = entry.kind, NULL
    held.small.start = <uint8_t *>embedded_value(entry)
    cdef Py_ssize_t size = small_size(held.kind, held.small.start)
    while offset < min(size + 63, <Py_ssize_t>PREFETCHED):  # a walk would wait for one line after the other
        prefetch_line(<char *>entry + offset)
        offset += 64
    return True


cdef bint hold_to_edit(Request *request, int family, Held *held) noexcept:
    """``hold``, for changes that end with ``edited`` before any key is added or removed."""
    if not hold(request, family, held):
        return False
    if held.value == NULL:
        held.small.before = held.small.start - <uint8_t *>request.entry
        held.small.owner = find_cell(<KeyTable>request.table, first_key(request))
        held.small.count, held.small.resize = &(<KeyTable>request.table).tally.keys, resize_block
    return True


cdef int create(FastPath fast_path, Request *request, int family, int kind, Held *held) except -1:
    """Store an empty collection at a new key, and hold it to edit. The caller must add to it."""
    cdef uint8_t[INTSET_HEADER] empty
    if kind == AS_OBJECT:
        made = (<object>CLASSES[family])()
        made.enlarge()
        fast_path.put(request, made)
        hold_object(<PyObject *>made, held)
    else:
        write_empty(empty, kind)
        fast_path.embed(request, kind, empty, small_size(kind, empty), 0)
        hold_to_edit(request, family, held)
    return 0


cdef int edited(FastPath fast_path, Request *request, Held *held) except -1:
    """Follow the entry of an embedded collection, which may have moved."""
    if held.value == NULL:
        request.entry = <Entry *>(held.small.start - held.small.before)
    return 0


cdef int record_changes(FastPath fast_path, Request *request, Held *held, Py_ssize_t changes) except -1:
    """End a request that has changed so many elements, and is propagated as it is. An empty collection is deleted."""
    if not changes:
        return used(fast_path, request)
    edited(fast_path, request, held)
    fast_path.changed(request, changes)
    return 0 if count_of(held) else fast_path.remove(request)


cdef Py_ssize_t count_of(Held *held) noexcept:
    if not is_large(held):
        return small_rows(held.kind, held.small.start)
    return (<CompactBuckets>held.data).count if type_of(held.data) == <PyObject *>CompactBuckets else field_int(held.data, COUNT)


# ---- the members of a set, or the fields of a hash

cdef bint find_key(Held *held, Word *key, Spelled *value) noexcept:
    """Whether there is a member or a field. ``value``, unless NULL, gets the value of a field."""
    cdef Encoded wanted
    cdef Element *element
    cdef int64_t number
    cdef Py_ssize_t row
    if is_large(held):
        element = (<CompactBuckets>held.data).find(as_text(key))
        if element != NULL and value != NULL:
            value.word = word(value_of(element).start, value_of(element).size)
        return element != NULL
    if held.kind == AS_INTSET:
        return is_integer(key.text, key.size, &number) and find_number(held.small.start, number, &row)
    encode(&wanted, key)
    cdef uint8_t *at = find_row(held.small.start, width_of(held.kind), &wanted, &row)
    if at != NULL and value != NULL:
        spell(next_element(at), value)
    return at != NULL


cdef bint delete_key(Held *held, Word *key) except -1:
    """Returns whether it existed."""
    cdef Encoded wanted
    cdef int64_t number
    cdef Py_ssize_t row
    if is_large(held):
        return (<CompactBuckets>held.data).discard(as_text(key))
    if held.kind == AS_INTSET:
        if not (is_integer(key.text, key.size, &number) and find_number(held.small.start, number, &row)):
            return False
        delete_number(&held.small, row)
        return True
    encode(&wanted, key)
    cdef uint8_t *at = find_row(held.small.start, width_of(held.kind), &wanted, &row)
    if at != NULL:
        replace_elements(&held.small, at, width_of(held.kind), NULL, 0)
    return at != NULL


cdef int remove_keys(FastPath fast_path, Request *request, Held *held) except -1:
    """SREM or HDEL."""
    cdef int i, removed = 0
    for i in range(2, request.count):
        removed += delete_key(held, &request.word[i])
    record_changes(fast_path, request, held, removed)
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


cdef int insert_words(Packed *small, uint8_t *at, Word *words, int count, bint backwards) except -1:
    """Add elements to a listpack in one step."""
    cdef Encoded encoded
    cdef Py_ssize_t size = 0
    cdef int i
    for i in range(count):
        encode(&encoded, &words[i])
        size += encoded.size
    at = splice(small, at, at, size, count)
    for i in range(count):
        if count > 1:
            encode(&encoded, &words[count - 1 - i if backwards else i])
        at = write_element(at, &encoded)
    return 0


cdef Word key_at(Held *held, Py_ssize_t row, Spelled *spelled) noexcept:
    """Of a listpack encoding."""
    if held.kind == AS_INTSET:
        spelled.word.text = spell_integer(intset_member(held.small.start, row), spelled.digits, &spelled.word.size)
    else:
        spell(seek_element(held.small.start, row * width_of(held.kind)), spelled)
    return spelled.word


cdef bytes random_key(FastPath fast_path, Held *held):
    """As ``random_picks.pick``."""
    cdef Spelled spelled
    if is_large(held):
        return bytes_of(key_of((<CompactBuckets>held.data).draw(fast_path.engine.rng)))
    cdef Word key = key_at(held, <Py_ssize_t>(<double>fast_path.engine.rng.random() * count_of(held)), &spelled)
    return key.text[: key.size]


cdef int add_reply_rows(FastPath fast_path, Held *held, bint keys, bint values) except -1:
    """Write all keys, all values, or both, without a header."""
    cdef Spelled spelled
    cdef Bucket *bucket
    cdef uint8_t *at
    cdef Py_ssize_t i, place
    if is_large(held):
        for i in range((<CompactBuckets>held.data).bucket_count):
            bucket = &(<CompactBuckets>held.data).buckets[i]
            prefetch_elements(bucket)
            for place in range(bucket.count):
                if keys:
                    add_reply_text(fast_path, key_of(element_at(bucket, place)))
                if values:
                    add_reply_text(fast_path, value_of(element_at(bucket, place)))
    elif held.kind == AS_INTSET:
        for i in range(count_of(held)):
            key_at(held, i, &spelled)
            add_reply_bulk(fast_path, spelled.word.text, spelled.word.size)
    else:
        at = pack_first(held.small.start)
        while at[0] != PACK_END:
            if keys:
                add_reply_element(fast_path, at)
            if values:
                add_reply_element(fast_path, next_element(at))
            at = skip_elements(at, width_of(held.kind))
    return DONE


cdef int add_reply_random(FastPath fast_path, Request *request, Held *held) except -1:
    """SRANDMEMBER or HRANDFIELD, of one key or of a small part of all, as ``random_picks.sample`` draws them."""
    cdef long long count = 1
    cdef dict found = {}
    if request.count > 2:
        if request.count > 3 or not integer(&request.word[2], &count) or not 0 < count <= MANY or count * SPARSE > count_of(held):
            return FALLBACK
        add_reply_number(fast_path, c"*", count)
    while len(found) < count:
        found[random_key(fast_path, held)] = None
    for key in found:
        add_reply_bulk(fast_path, <bytes>key, len(<bytes>key))
    return hit(fast_path, request)
