# Functions that encode the reply of a Python command as ``resp/encoder.py`` does, without an object for any element;
# part of core.pyx.

cdef extern from "Python.h":
    long long PyLong_AsLongLongAndOverflow(object, int *overflow) except? -1

cdef enum:
    DEPTH_MOST = 64  #: Deeper aggregates are left to the Python encoder, whose recursion is limited.

cdef object SET_REPLY = SetReply, PAIRS = Pairs, NAMED = Named, ENCODED_PARTS = EncodedParts


cdef int write_reply(FastPath fast_path, object reply, int depth) except -1:
    """Encode a reply that is inside ``depth`` aggregates."""
    cdef int overflow = 0
    cdef long long number
    cdef bint resp3 = fast_path.resp3
    if type(reply) is bytes:
        return add_reply_bulk(fast_path, PyBytes_AS_STRING(<PyObject *>reply), PyBytes_GET_SIZE(<PyObject *>reply))
    if type(reply) is int:
        number = PyLong_AsLongLongAndOverflow(reply, &overflow)
        if not overflow:
            return add_reply_integer(fast_path, number)
    if reply is None:
        return add_reply_nil(fast_path)
    if reply is OK:
        return add_reply(fast_path, b"+OK\r\n", 5)
    if type(reply) is ENCODED:
        return add_reply(fast_path, PyBytes_AS_STRING(<PyObject *>reply), PyBytes_GET_SIZE(<PyObject *>reply))
    if type(reply) is float:
        return add_reply_double(fast_path, reply)
    if depth < DEPTH_MOST:
        if type(reply) is list or type(reply) is tuple:
            add_reply_number(fast_path, c"*", len(reply))
            return write_elements(fast_path, reply, depth + 1)
        if type(reply) is SET_REPLY:
            add_reply_number(fast_path, c"~" if resp3 else c"*", len(reply.members))
            return write_elements(fast_path, reply.members, depth + 1)
        if type(reply) is dict:
            add_reply_number(fast_path, c"%" if resp3 else c"*", len(reply) * (1 if resp3 else 2))
            return write_pairs(fast_path, reply.items(), False, depth + 1)
        if type(reply) is PAIRS:
            add_reply_number(fast_path, c"*", len(reply.items) * (1 if resp3 else 2))
            return write_pairs(fast_path, reply.items, resp3, depth + 1)
        if type(reply) is NAMED:
            add_reply_number(fast_path, c"%" if resp3 else c"*", len(reply.items))
            return write_pairs(fast_path, reply.items, not resp3, depth + 1)
    text = encode(reply, resp3)
    return add_reply(fast_path, PyBytes_AS_STRING(<PyObject *>text), PyBytes_GET_SIZE(<PyObject *>text))


cdef int write_elements(FastPath fast_path, object items, int depth) except -1:
    for item in items:
        if type(item) is bytes:
            add_reply_bulk(fast_path, PyBytes_AS_STRING(<PyObject *>item), PyBytes_GET_SIZE(<PyObject *>item))
        else:
            write_reply(fast_path, item, depth)
    return DONE


cdef int write_pairs(FastPath fast_path, object pairs, bint nested, int depth) except -1:
    """Encode each pair as an array of its own if they are ``nested``, or else as two elements."""
    for pair in pairs:
        if nested:
            add_reply(fast_path, b"*2\r\n", 4)
        write_elements(fast_path, pair, depth)
    return DONE


cdef bint is_large(PyObject *reply) noexcept:
    """Whether a reply contains a string that is too long to copy."""
    cdef Py_ssize_t i
    if isinstance(<object>reply, bytes):
        return PyBytes_GET_SIZE(reply) > LARGE_STRING
    if PyList_CheckExact(reply):
        for i in range(PyList_GET_SIZE(reply)):
            if type(<object>PyList_GET_ITEM(reply, i)) is ENCODED_PARTS:
                return True
            if isinstance(<object>PyList_GET_ITEM(reply, i), bytes) and is_large(PyList_GET_ITEM(reply, i)):
                return True
    return False
