# Writes the nodes of a stream as Redis's listpacks; part of slot_writer.pyx.

cdef PyObject *LISTPACK = <PyObject *>Listpack
cdef ObjectField NODE_DATA = object_field(Node, b"data", b"bytes | Buffer")

cdef enum:
    #: The flag of an entry whose fields are those of its node.
    SAME_FIELDS = 2


cdef inline int add_encoded(Buffer *pack, Encoded *encoded) except -1:
    reserve(pack, encoded.size)
    write_element(<uint8_t *>pack.start + pack.size, encoded)
    pack.size += encoded.size
    return 0


cdef int add_integer(Buffer *pack, int64_t number) except -1:
    cdef Encoded encoded
    encode_integer(&encoded, number)
    return add_encoded(pack, &encoded)


cdef int add_text(Buffer *pack, const char *text, Py_ssize_t size) except -1:
    cdef Encoded encoded
    encode_element(&encoded, text, min(size, <Py_ssize_t>DISPUTED_MIN))  # with a longer one the listpack is not used
    return add_encoded(pack, &encoded)


cdef int begin_pack(Buffer *pack) except -1:
    pack.size = 0
    reserve(pack, PACK_HEADER)
    pack.size = PACK_HEADER
    return 0


cdef bint put_pack(Buffer *out, Buffer *pack, Py_ssize_t count, bint compressed) except -1:
    """Write the assembled listpack, unless it must be left to Python."""
    if pack.size + 1 >= DISPUTED_MIN:
        return False
    put_byte(pack, PACK_END)
    write_header(<uint8_t *>pack.start, pack.size, count)  # elements take two bytes at least: the count is a short one
    put_blob(out, pack.start, pack.size, NULL, compressed)
    return True


cdef int put_id(Buffer *out, object id) except -1:
    put_length(out, PyLong_AsUnsignedLongLongMask(id >> 64))
    return put_length(out, PyLong_AsUnsignedLongLongMask(id))


cdef int put_key_of_node(Buffer *out, object id) except -1:
    cdef uint64_t high = PyLong_AsUnsignedLongLongMask(id >> 64), low = PyLong_AsUnsignedLongLongMask(id)
    cdef int place
    put_byte(out, 16)
    for place in range(8):
        put_byte(out, <int>(high >> 8 * (7 - place) & 255))
    for place in range(8):
        put_byte(out, <int>(low >> 8 * (7 - place) & 255))
    return 0


cdef bint put_node(Buffer *out, Buffer *pack, object node, bint compressed) except -1:
    """Write a node's entries as Redis's listpack; False if it must be left to Python."""
    cdef PyObject *data = field_get(<PyObject *>node, NODE_DATA)
    cdef object first = node.first
    cdef tuple fields = node.fields
    cdef uint64_t sequence = PyLong_AsUnsignedLongLongMask(first)
    cdef Py_ssize_t entries = node.count, width = len(fields), elements, own, i, place, size = 0
    cdef int64_t ms = 0, step = 0
    cdef const char *text = NULL
    cdef Packed packed, names
    cdef PyObject *field
    if kind_of(data) == LISTPACK:
        put_blob(out, PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data), NULL, compressed)
        return True
    cdef bytes flat = bytes(<object>data)  # a copy, unless the node holds bytes
    packed.at = <const uint8_t *>PyBytes_AS_STRING(<PyObject *>flat)
    packed.end = packed.at + len(flat)
    begin_pack(pack)
    add_integer(pack, entries)
    add_integer(pack, 0)
    add_integer(pack, width)
    for i in range(width):
        field = PyTuple_GET_ITEM(<PyObject *>fields, i)
        add_text(pack, PyBytes_AS_STRING(field), PyBytes_GET_SIZE(field))
    add_integer(pack, 0)
    elements = 4 + width
    for i in range(entries):
        if (
            pack.size >= DISPUTED_MIN
            or not next_list(&packed, &size)
            or not next_integer(&packed, &ms)
            or not next_integer(&packed, &step)
        ):
            return False
        step = <int64_t>(<uint64_t>step - sequence)
        if size > 2 and next_list(&packed, &own):
            if size != 3 + own:
                return False
            add_integer(pack, 0)
            add_integer(pack, ms)
            add_integer(pack, step)
            add_integer(pack, own)
            names = packed
            for place in range(own):
                if not next_binary(&packed, &text, &size):
                    return False
            for place in range(own):
                if pack.size >= DISPUTED_MIN or not next_binary(&names, &text, &size):
                    return False
                add_text(pack, text, size)
                if not next_binary(&packed, &text, &size):
                    return False
                add_text(pack, text, size)
            add_integer(pack, 2 * own + 4)
            elements += 2 * own + 5
        else:
            if size != 2 + width:
                return False
            add_integer(pack, SAME_FIELDS)
            add_integer(pack, ms)
            add_integer(pack, step)
            for place in range(width):
                if pack.size >= DISPUTED_MIN or not next_binary(&packed, &text, &size):
                    return False
                add_text(pack, text, size)
            add_integer(pack, width + 3)
            elements += width + 4
    return put_pack(out, pack, elements, compressed)
