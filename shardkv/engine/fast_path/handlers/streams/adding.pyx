"""The handlers of XADD and XTRIM. Closing a node and trimming are rare, and use the value's own methods."""

from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.object cimport PyObject, PyTypeObject
from libc.string cimport memcmp, memcpy

from xxhash import xxh3_128_digest

from .....commands.streams.trimming import limit_of
from .....values.fields cimport (
    borrow_int, borrow_list, borrow_tuple, field_add, field_get, field_int, field_list, field_set, field_set_int,
    field_set_optional_int, field_set_tuple,
)
from .....values.movable_bytes cimport MovableBytes
from .....values.pack_format cimport Encoded, encode_element
from .....values.streams.nodes import ENTRY_BYTES_MAX, NAME_OVERHEAD, Node
from .....values.streams.producers import content_id
from .....values.streams import StreamValue
from ...borrowed cimport PyBytes_AS_STRING, PyBytes_GET_SIZE, PyList_GET_ITEM, PyList_GET_SIZE, Py_None, Py_SIZE, type_of
from ...core cimport FastPath
from ...keyspace cimport record_access
from ...output cimport FALLBACK, add_reply_bulk, add_reply_integer
from ...requests cimport Request, Word, is_word, parse_integer, word, write_digits
from .entries cimport (
    ADDED, FIRST_ID, HELD, LAST_ID, LENGTH, NODE, NODES, PRODUCERS, RADIX, STREAM, TOP, Id, PyTuple_GET_ITEM,
    PyType_GenericAlloc, cut_entries, find_entry, integer_size, is_later, make_id, next_id, parse_id, read_id, text_of,
    write_id,
)


cdef enum:
    FEW_WORDS = 64  #: So many words of a propagated XADD have room on the C stack.
    PACKED_MOST = 1 << 15  #: The most bytes of an entry that is packed here.

#: The fields of the latest new stream. Many small streams with the same fields share this tuple.
cdef tuple last_fields = ()
cdef long long LARGEST_ENTRY = ENTRY_BYTES_MAX
cdef long NAME_BYTES = NAME_OVERHEAD
cdef long BARE_NODE = Node(0, ()).size - 2  #: The size of a node without its fields and their number.


cdef inline long text_size(const char *text, Py_ssize_t size) noexcept:
    """The bytes of a string in a listpack."""
    cdef Encoded encoded
    encode_element(&encoded, text, size)
    return encoded.size


cdef inline char *write_number(char *at, unsigned long long number) noexcept nogil:
    cdef int size, i
    if number < 0x80:
        at[0] = <char>number
        return at + 1
    size = 0 if number < 1 << 8 else 1 if number < 1 << 16 else 2 if number < 1ULL << 32 else 3
    at[0] = <char>(0xCC + size)
    size = 1 << size
    for i in range(size, 0, -1):
        at[i] = <char>number
        number >>= 8
    return at + 1 + size


cdef inline char *write_array(char *at, long count) noexcept nogil:
    if count < 16:
        at[0] = <char>(0x90 | count)
        return at + 1
    at[0] = <char>0xDC
    at[1] = <char>(count >> 8)
    at[2] = <char>count
    return at + 3


cdef inline char *write_text(char *at, Word *text) noexcept nogil:
    if text.size < 256:
        at[0] = <char>0xC4
        at[1] = <char>text.size
        at += 2
    else:
        at[0] = <char>0xC5
        at[1] = <char>(text.size >> 8)
        at[2] = <char>text.size
        at += 3
    memcpy(at, text.text, text.size)
    return at + text.size


cdef int begin_node(PyObject *stream, object id, Word *words, long width) except -1:
    """Add the first node to a stream, as ``StreamValue._begin`` does."""
    global last_fields
    made = PyType_GenericAlloc(<PyTypeObject *>Node, 0)
    cdef PyObject *node = <PyObject *>made
    cdef long i, size = BARE_NODE + integer_size(width), names = 0
    for i in range(width):
        names += NAME_BYTES + words[2 * i].size
        size += text_size(words[2 * i].text, words[2 * i].size)
    field_set_int(node, NODE.first, id)
    field_set_int(node, NODE.last, id)
    fields = tuple([text_of(&words[2 * i]) for i in range(width)])
    if fields != last_fields:
        last_fields = fields
    field_set_tuple(node, NODE.fields, last_fields)
    field_set_int(node, NODE.count, 0)
    field_set_int(node, NODE.deleted, 0)
    field_set(node, NODE.data, MovableBytes.__new__(MovableBytes))
    field_set_int(node, NODE.size, size)
    field_list(stream, NODES).append(made)
    field_add(stream, HELD, names)
    field_set_optional_int(stream, RADIX, None)
    return 0


cdef int append(FastPath fast_path, PyObject *stream, Id id, Word *words, int count) except -1:
    """The compiled version of ``StreamValue.append``."""
    cdef PyObject *nodes = borrow_list(stream, NODES)
    cdef PyObject *node = NULL
    cdef PyObject *data
    cdef PyObject *fields
    cdef PyObject *field
    cdef Id first
    cdef long long most_bytes
    cdef long most, entries, written = 0, size, width = count // 2
    cdef bint same
    cdef char *start
    cdef char *at
    cdef int i
    cdef object shown = make_id(id)
    # The options are read directly, because their descriptors would cost a call.
    options = fast_path.engine.config.__dict__
    most = options["stream_node_max_entries"]
    most_bytes = options["stream_node_max_bytes"]
    if not 0 < most_bytes <= LARGEST_ENTRY:
        most_bytes = LARGEST_ENTRY
    for i in range(count):
        written += words[i].size
    if PyList_GET_SIZE(nodes):
        node = PyList_GET_ITEM(nodes, PyList_GET_SIZE(nodes) - 1)
        data = field_get(node, NODE.data)
        entries = field_int(node, NODE.count)
        if (
            type_of(data) != <PyObject *>MovableBytes
            or field_int(node, NODE.size) + written >= most_bytes
            or (most and entries + field_int(node, NODE.deleted) >= most)
        ):
            node = NULL
    elif written + count <= PACKED_MOST:
        begin_node(stream, shown, words, width)
        node = PyList_GET_ITEM(nodes, 0)
        data, entries = field_get(node, NODE.data), 0
    if node == NULL or written + count > PACKED_MOST:
        (<object>stream).append(shown, [words[i].text[: words[i].size] for i in range(count)], most, most_bytes)
        return 0
    fields = borrow_tuple(node, NODE.fields)
    same = Py_SIZE(fields) == width
    for i in range(width):
        if not same:
            break
        field = PyTuple_GET_ITEM(fields, i)
        same = PyBytes_GET_SIZE(field) == words[2 * i].size and memcmp(
            PyBytes_AS_STRING(field), words[2 * i].text, words[2 * i].size
        ) == 0
    read_id(borrow_int(node, NODE.first), &first)
    size = 2 + integer_size(<long long>(id.ms - first.ms)) + integer_size(<long long>(id.seq - first.seq))
    for i in range(width if same else 0):
        written -= words[2 * i].size  # The node has the names, and room that stays unused would not be counted.
    start = (<MovableBytes>data).reserve(written + 3 * (width if same else count) + 24)
    at = write_array(start, 2 + width + (not same))
    at = write_number(at, id.ms - first.ms)
    at = write_number(at, id.seq)
    if same:
        size += integer_size(width + 3)
    else:
        size += integer_size(width) + integer_size(2 * width + 4)
        at = write_array(at, width)
        for i in range(width):
            size += text_size(words[2 * i].text, words[2 * i].size)
            at = write_text(at, &words[2 * i])
    for i in range(width):
        size += text_size(words[2 * i + 1].text, words[2 * i + 1].size)
        at = write_text(at, &words[2 * i + 1])
    written = at - start
    (<MovableBytes>data).size += written
    if entries >= 127:
        size += integer_size(entries + 1) - integer_size(entries)
    field_add(node, NODE.count, 1)
    field_add(node, NODE.size, size)
    field_set_int(node, NODE.last, shown)
    field_add(stream, HELD, written)
    field_add(stream, LENGTH, 1)
    field_add(stream, ADDED, 1)
    field_set_int(stream, LAST_ID, shown)
    field_set_optional_int(stream, TOP, shown)
    if field_int(stream, LENGTH) == 1:
        field_set_int(stream, FIRST_ID, shown)
    return 0


cdef bint deduplicate(FastPath fast_path, Request *request, bint named, int data_at, Id *id) except -1:
    """Return whether an idempotent XADD repeats an entry. If it does, ``id`` becomes that entry's ID. Otherwise ``id``
    is recorded for the producer."""
    cdef object producers = <object>field_get(request.value, PRODUCERS), producer = text_of(&request.word[3])
    cdef int at
    cdef char[24] length
    cdef char *end
    if named:
        iid = text_of(&request.word[4])
    elif request.count == data_at + 2:  # This computes the ``content_id`` of one pair.
        end = write_digits(length, request.word[data_at].size)
        end[0] = c":"
        iid = xxh3_128_digest(
            length[: end + 1 - length] + text_of(&request.word[data_at]) + text_of(&request.word[data_at + 1])
        )
    else:
        iid = content_id([text_of(&request.word[at]) for at in range(data_at, request.count)])
    if fast_path.now >= <long long>producers._next_sweep:
        producers.expire(fast_path.now)
    ids = (<dict>producers.by_name).get(producer)
    first = None if ids is None else ids.get(iid)
    if first is None:
        if ids is None or len(ids) < producers.maxsize:
            producers.record(producer, iid, make_id(id[0]))
        else:  # The new ID replaces the oldest, which is the usual case for a busy producer.
            ids[iid] = make_id(id[0])
            producers._bytes += len(iid) - len(ids.popitem(False)[0])
            producers.added += 1
        return False
    producers.duplicates += 1
    read_id(<PyObject *>first, id)
    return True


cdef int parse_threshold(Request *request, int at, long long *most, bint *approximate) noexcept:
    """Parse ``[~|=] length`` from the word ``at`` on. Returns the word of the length, 0 if Python must parse it."""
    cdef Word *sign = &request.word[at]
    approximate[0] = sign.size == 1 and sign.text[0] == c"~"
    at += approximate[0] or (sign.size == 1 and sign.text[0] == c"=")
    return at if at < request.count and parse_integer(&request.word[at], most) and most[0] >= 0 else 0


cdef bint needs_trimming(PyObject *stream, long long most, bint approximate) noexcept:
    cdef long long excess = field_int(stream, LENGTH) - most
    return excess > 0 and (
        not approximate or excess >= field_int(PyList_GET_ITEM(borrow_list(stream, NODES), 0), NODE.count)
    )


cdef bint trim_first_node(PyObject *stream, long count) except -1:
    """Delete the first ``count`` entries of the first node. Return False, with nothing changed, if that would empty the
    node or if it is a listpack."""
    cdef PyObject *node = PyList_GET_ITEM(borrow_list(stream, NODES), 0)
    cdef Id first
    cdef Py_ssize_t size = find_entry(node, count, &first) if count < field_int(node, NODE.count) else -1
    if size < 0:
        return False
    cut_entries(stream, node, 0, size, count)
    field_set_int(stream, FIRST_ID, make_id(first))
    return True


cdef int xtrim(FastPath fast_path, Request *request) except -1:
    """Handle an XTRIM MAXLEN that deletes nothing, the usual case for a capped stream."""
    cdef long long most
    cdef bint approximate
    if (
        not is_word(&request.word[2], b"MAXLEN", 6)
        or parse_threshold(request, 3, &most, &approximate) != request.count - 1
    ):
        return FALLBACK
    if request.value != NULL:
        if type_of(request.value) != STREAM or needs_trimming(request.value, most, approximate):
            return FALLBACK
        record_access(fast_path, request)
    return add_reply_integer(fast_path, 0)


cdef int propagate_xadd(FastPath fast_path, Request *request, int id_at, Word id, long long length) except -1:
    """Propagate an XADD with ``id`` in place of ``*``. Unless ``length`` is -1, it replaces the approximate threshold
    in front of the ID."""
    cdef char[24] digits
    cdef Word[FEW_WORDS] few
    cdef Word *words = &few[0] if request.count <= FEW_WORDS else <Word *>PyMem_Malloc(request.count * sizeof(Word))
    if words == NULL:
        raise MemoryError
    try:
        memcpy(words, request.word, request.count * sizeof(Word))
        if words[id_at].text[0] == c"*":
            words[id_at] = id
        if length >= 0:
            words[id_at - 2], words[id_at - 1] = word(b"=", 1), word(digits, write_digits(digits, length) - digits)
        return fast_path.propagate_words(words, request.count)
    finally:
        if request.count > FEW_WORDS:
            PyMem_Free(words)


cdef int xadd(FastPath fast_path, Request *request) except -1:
    """Handle XADD with ``*`` or an explicit ID. The options may be IDMP or IDMPAUTO, and then MAXLEN without LIMIT."""
    cdef PyObject *stream = request.value
    cdef char[48] text
    cdef Id id, last
    cdef long long most = -1
    cdef int at = 2, star, threshold = 0, count = request.count
    cdef bint approximate = False
    if stream != NULL and type_of(stream) != STREAM:
        return FALLBACK
    cdef bint named = is_word(&request.word[2], b"IDMP", 4)
    cdef bint idempotent = named or is_word(&request.word[2], b"IDMPAUTO", 8)
    if idempotent:
        at = 4 + named
        if (
            stream == NULL
            or field_get(stream, PRODUCERS) == Py_None
            or not (request.word[3].size and request.word[4].size)
        ):
            return FALLBACK
    if count > at + 3 and is_word(&request.word[at], b"MAXLEN", 6):
        threshold = parse_threshold(request, at + 1, &most, &approximate)
        if not threshold:
            return FALLBACK
        at = threshold + 1
    star = at
    at += 1
    if at >= count or (count - at) & 1:
        return FALLBACK
    last.ms = last.seq = 0
    if stream != NULL:
        read_id(borrow_int(stream, LAST_ID), &last)
    if not (request.word[star].size == 1 and request.word[star].text[0] == c"*"):
        if idempotent or not parse_id(&request.word[star], &id, 0) or not is_later(id, last):
            return FALLBACK
    elif not fast_path.now:
        return FALLBACK
    elif <unsigned long long>fast_path.now > last.ms:
        id.ms = fast_path.now
        id.seq = 0
    else:
        id = next_id(last)
        if not id.seq:
            return FALLBACK
    if idempotent and deduplicate(fast_path, request, named, at, &id):
        record_access(fast_path, request)
        return add_reply_bulk(fast_path, text, write_id(text, id) - text)
    if stream == NULL:
        made = StreamValue()
        stream = <PyObject *>made
        fast_path.put(request, made)
    append(fast_path, stream, id, &request.word[at], count - at)
    if threshold and needs_trimming(stream, most, approximate):
        if trim_first_node(stream, field_int(stream, LENGTH) - most) or (<object>stream).trim_length(
            most, approximately=approximate, limit=limit_of(fast_path.engine.config) if approximate else 0
        ):
            fast_path.next_event = "xtrim"
    record_access(fast_path, request)
    fast_path.add_dirty(1)
    at = write_id(text, id) - text
    if PyList_GET_SIZE(<PyObject *>fast_path.sinks):
        propagate_xadd(fast_path, request, star, word(text, at), field_int(stream, LENGTH) if approximate else -1)
    return add_reply_bulk(fast_path, text, at)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_handler("xadd", xadd)
    fast_path.add_handler("xtrim", xtrim)
