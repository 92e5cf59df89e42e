"""Handlers for JSON commands with a simple path (``$.a.b[2]``) and small values. All else is left to Python."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.number cimport PyNumber_Add
from cpython.ref cimport Py_XDECREF
from libc.math cimport isfinite
from libc.string cimport memcpy

from ...core cimport FastPath
from ...keyspace cimport KEYS_MAX, count_miss, record_access
from ...output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from ...requests cimport Request, Word, clear_requests, is_word, parse_integer, word, write_digits
from .....types.json import nodes
from .....types.json.document import Document
from .....types.json.kernels cimport SIZE, Text, append_in_page, find, member_end, reach, rebuilt, replace_in_page
from .....types.json.storage cimport Storage

cdef enum:
    LONGEST_PATH = 256  #: A path of up to this many bytes cannot come near the limit of nesting.

cdef Py_ssize_t PAGE = nodes.PAGE, AT_ONCE = nodes.AT_ONCE
cdef Py_ssize_t MAX_VALUE_DEPTH = nodes.MAX_VALUE_DEPTH
cdef long long MAX_SIZE = nodes.MAX_SIZE
cdef object dumps = None, number = None, compacted = None, text_of = None, parse_at_once = None, path_of = None


cdef int import_json_functions() except -1:
    """Import the JSON functions at their first use, because most nodes never need them."""
    global dumps, number, compacted, text_of, parse_at_once, path_of
    from .....types.json.codec import dumps, number
    from .....types.json.compacting import compacted
    from .....types.json.paging import text_of
    from .....types.json.paths import path_of
    from .....types.json.parsing import parse_at_once


cdef inline bint is_name_byte(char byte) noexcept:
    return c"a" <= byte | 0x20 <= c"z" or c"0" <= byte <= c"9" or byte in b"_-:"


cdef bytes quote(const char *text, Py_ssize_t size):
    cdef bytes name = PyBytes_FromStringAndSize(NULL, size + 2)
    cdef char *out = PyBytes_AS_STRING(name)
    out[0] = out[size + 1] = c'"'
    memcpy(out + 1, text, size)
    return name


cdef inline bint is_legacy(Word *path) noexcept:
    return path.text[0] != c"$"


cdef tuple location_of(Word *path):
    """Return the location that a simple path names, or None. Every handler calls this first, so it does the late
    imports."""
    cdef const char *at = path.text
    cdef const char *end = at + path.size
    cdef Word key
    cdef long long index
    cdef char opener
    cdef list keys = []
    if parse_at_once is None:
        import_json_functions()
    if not 0 < path.size <= LONGEST_PATH:
        return None
    at += at[0] == c"$" or (at[0] == c"." and path.size == 1)
    while at < end:
        opener = c"."
        if at != path.text or not is_name_byte(at[0]):  # A legacy path may start with a name.
            opener = at[0]
            at += 1
        key.text = at
        while at < end and is_name_byte(at[0]):
            at += 1
        key.size = at - key.text
        if opener == c"." and key.size:
            keys.append(quote(key.text, key.size))
        elif opener == c"[" and at < end and at[0] == c"]" and parse_integer(&key, &index):
            keys.append(index)
            at += 1
        else:
            return None
    return tuple(keys)


cdef inline object root_of(Request *request):
    """The root of the document at the key; None for no key or another type."""
    if request.value == NULL or type(<object>request.value) is not Document:
        return None
    return (<Storage>request.value).load()


cdef inline Py_ssize_t size_of(object node) except -1:
    return len(<bytes>node) if type(node) is bytes else <Py_ssize_t>(<tuple>node)[SIZE]


cdef bytes match_text(Request *request, tuple location):
    root = root_of(request)
    node = None if root is None or location is None else find(root, location)
    if node is None or type(node) is bytes:
        return node
    return text_of(node) if size_of(node) <= AT_ONCE else None


cdef bytes parse_small_value(Word *text, Py_ssize_t level):
    """The compact text of a value that may stand inside of ``level`` containers."""
    if text.size > PAGE or level > MAX_VALUE_DEPTH:
        return None
    return compacted(text.text[:text.size], MAX_VALUE_DEPTH - level)


cdef int add_reply_match(FastPath fast_path, bytes text, bint legacy) except -1:
    if legacy:
        return add_reply_bulk(fast_path, text, len(text))
    add_reply_number(fast_path, c"$", len(text) + 2)
    add_reply(fast_path, b"[", 1)
    add_reply(fast_path, text, len(text))
    return add_reply(fast_path, b"]\r\n", 3)


cdef bint store_root(FastPath fast_path, Request *request, object root) except -1:
    """Store a document's new root, and record the change. Return False if the root is None or too large."""
    if root is None or size_of(root) > MAX_SIZE:
        return False
    (<Storage>request.value).store(root)
    fast_path.record_write(request, 1)
    return True


cdef bint is_option(Word *name) noexcept:
    return (
        is_word(name, b"INDENT", 6) or is_word(name, b"NEWLINE", 7) or is_word(name, b"SPACE", 5)
        or is_word(name, b"FORMAT", 6) or is_word(name, b"NOESCAPE", 8)
    )


cdef int get_matches(FastPath fast_path, Request *request, Word *path) except -1:
    """Handle JSON.GET with wildcards, slices or filters."""
    root = root_of(request)
    if root is None or not 2 < path.size <= LONGEST_PATH or is_legacy(path) or path.text[1] not in b".[":
        return FALLBACK
    cdef bytes text = path.text[:path.size]
    text = path_of(text).array_at_once(root) if text.isascii() else None
    if text is None:
        return FALLBACK
    fast_path.hits += 1
    record_access(fast_path, request)
    return add_reply_bulk(fast_path, text, len(text))


cdef int get(FastPath fast_path, Request *request) except -1:
    cdef Word path = request.word[2] if request.count == 3 else word(b".", 1)
    location = location_of(&path)
    if request.count > 3 or is_option(&path):
        return FALLBACK
    if location is None:
        return get_matches(fast_path, request, &path)
    if request.value == NULL:
        return add_reply_nil(fast_path) if count_miss(fast_path) else FALLBACK
    text = match_text(request, location)
    if text is None:
        return FALLBACK
    fast_path.hits += 1
    record_access(fast_path, request)
    return add_reply_match(fast_path, text, is_legacy(&path))


cdef list matches_at_keys(FastPath fast_path, Request *request, Request *others, int count):
    """The match in each document of JSON.MGET, with None for a missing key; None if Python has to answer."""
    cdef list texts = []
    cdef int i
    location = location_of(&request.word[count + 1])
    if location is None:
        return None
    fast_path.prefetch_other_keys(others, &request.word[1], 1, count)
    for i in range(count):
        if i and (
            not fast_path.seek(&others[i], &request.word[i + 1])
            or (fast_path.clustered and others[i].slot != request.slot)
        ):
            return None
        text = match_text(&others[i], location)
        if text is None and (others[i].value != NULL or fast_path.reports_details):
            return None
        texts.append(text)
    return texts


cdef int mget(FastPath fast_path, Request *request) except -1:
    cdef Request[KEYS_MAX] others
    cdef int i, count = request.count - 2
    if not 0 < count <= KEYS_MAX:
        return FALLBACK
    clear_requests(others, count)
    others[0] = request[0]
    try:
        texts = matches_at_keys(fast_path, request, others, count)
        if texts is None:
            return FALLBACK
        add_reply_number(fast_path, c"*", count)
        for i in range(count):
            if texts[i] is None:
                fast_path.misses += 1
                add_reply_nil(fast_path)
            else:
                fast_path.hits += 1
                record_access(fast_path, &others[i])
                add_reply_match(fast_path, texts[i], is_legacy(&request.word[count + 1]))
    finally:
        for i in range(1, count):
            Py_XDECREF(others[i].key)
    return DONE


cdef bint set_document(FastPath fast_path, Request *request, Word *text) except -1:
    cdef bint exists = request.value != NULL
    if text.size > AT_ONCE:
        return False
    if exists and (type(<object>request.value) is not Document or (<Storage>request.value).size > AT_ONCE):
        return False
    root = parse_at_once(text.text[:text.size])
    if root is None or (exists and not store_root(fast_path, request, root)):
        return False
    if exists:
        record_access(fast_path, request)  # The command uses the key twice: it looks it up, and replaces its value.
        return True
    fast_path.put(request, Document(root))
    fast_path.record_write(request, 1)
    return True


cdef object with_new_member(object root, tuple location, bytes value):
    """The root with a member added to an object that lies within a page, or None."""
    cdef Text at = NULL
    cdef list trail = []
    name = location[len(location) - 1]
    page = reach(root, location[:len(location) - 1], &at, trail)
    if type(name) is not bytes or type(page) is not bytes or at[0] != c"{" or find(root, location) is not None:
        return None
    member = b"".join((b"" if at[1] == c"}" else b",", name, b":", value))
    at = member_end(at) - 1
    return rebuilt(page, at, at, member, trail, len(trail))


cdef bint set_member(FastPath fast_path, Request *request, tuple location) except -1:
    root, value = root_of(request), parse_small_value(&request.word[3], len(location))
    if root is None or value is None:
        return False
    return store_root(
        fast_path, request, replace_in_page(root, location, value) or with_new_member(root, location, value)
    )


cdef int set_(FastPath fast_path, Request *request) except -1:
    location = location_of(&request.word[2]) if request.count == 4 else None
    if location is None:
        return FALLBACK
    if not (
        set_member(fast_path, request, location) if location else set_document(fast_path, request, &request.word[3])
    ):
        return FALLBACK
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef object sum_of(bytes old, Word *increment):
    """The sum of two numbers; None if they are something else, or near the limits of their types."""
    cdef Word held = word(old, len(old))
    cdef long long first, second
    if parse_integer(&held, &first) and parse_integer(increment, &second):
        return first + second
    other = parse_small_value(increment, 0)
    if other is None or old[0] not in b"-0123456789" or other[0] not in b"-0123456789":
        return None
    total = PyNumber_Add(number(old), number(other))  # Cython's own addition keeps the sign in -0.0 + 0.
    return total if type(total) is float and isfinite(<double>total) else None


cdef int numincrby(FastPath fast_path, Request *request) except -1:
    cdef Text start = NULL
    cdef Text end
    cdef char[24] decimal
    cdef list trail = []
    cdef bytes text
    location = location_of(&request.word[2]) if request.count == 4 else None
    page = None if location is None else reach(root_of(request), location, &start, trail)
    if type(page) is not bytes:
        return FALLBACK
    end = member_end(start)
    total = sum_of(start[:end - start], &request.word[3])
    if total is None:
        return FALLBACK
    text = decimal[:write_digits(decimal, total) - decimal] if type(total) is int and total >= 0 else dumps(total)
    if not store_root(fast_path, request, rebuilt(page, start, end, text, trail, len(trail))):
        return FALLBACK
    return (
        fast_path.respond([total]) if fast_path.resp3 else add_reply_match(fast_path, text, is_legacy(&request.word[2]))
    )


cdef int arrappend(FastPath fast_path, Request *request) except -1:
    cdef Py_ssize_t length = 0
    cdef int i
    if not 4 <= request.count <= 16:
        return FALLBACK
    root, location = root_of(request), location_of(&request.word[2])
    for i in range(3, request.count):
        value = None if root is None or location is None else parse_small_value(&request.word[i], len(location) + 1)
        if value is None:
            return FALLBACK
        root = append_in_page(root, location, value, &length)
    if not store_root(fast_path, request, root):
        return FALLBACK
    if not is_legacy(&request.word[2]):
        add_reply_number(fast_path, c"*", 1)
    return add_reply_integer(fast_path, length)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_handler("json.get", get)
    fast_path.add_handler("json.mget", mget)
    fast_path.add_handler("json.set", set_)
    fast_path.add_handler("json.numincrby", numincrby)
    fast_path.add_handler("json.arrappend", arrappend)
