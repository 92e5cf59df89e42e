"""Cuts a compact text into a tree and joins it again, each in one call. ``parsing`` and ``access`` do it in steps."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport uint32_t
from libc.string cimport memchr, memcpy

from . import nodes
from .kernels cimport KIND, LENGTH, NAME, PARTS, SIZE, VALUE, Record, Text, after_string, index_of, member_end

cdef object Tree = nodes.Tree, Member = nodes.Member, new_tuple = tuple.__new__
cdef Py_ssize_t FILL = nodes.FILL, PAGE = nodes.PAGE, FANOUT = nodes.FANOUT


cdef inline char closer_of(char kind) noexcept:
    return kind if kind == c'"' else kind + 2


cdef bytes enclosed(char kind, Text start, Text end):
    cdef bytes page = PyBytes_FromStringAndSize(start - 1, end - start + 2)
    PyBytes_AS_STRING(page)[0] = kind
    PyBytes_AS_STRING(page)[end - start + 1] = closer_of(kind)
    return page


cdef object tree_of(char kind, list parts, list counts, object names):
    cdef Py_ssize_t size = 0, i
    cdef list branches = []
    if len(parts) > FANOUT:
        for i in range(0, len(parts), FANOUT):
            branches.append(tree_of(kind, parts[i:i + FANOUT], counts[i:i + FANOUT], None))
        return tree_of(kind, branches, [(<tuple>branch)[LENGTH] for branch in branches], names)
    for part in parts:
        if type(part) is Member:
            size += len((<tuple>part)[NAME])
            part = (<tuple>part)[VALUE]
        size += len(<bytes>part) if type(part) is bytes else <Py_ssize_t>(<tuple>part)[SIZE]
    return new_tuple(Tree, (<int>kind, tuple(parts), tuple(counts), sum(counts), size, names))


cdef object string_tree(Text start, Text end):
    cdef Py_ssize_t length = end - start - 2
    cdef Text escape = <Text>memchr(start, c"\\", end - start)
    while escape != NULL:  # in compact text each escape stands for one byte
        length -= 5 if escape[1] == c"u" else 1
        escape = <Text>memchr(escape + 2, c"\\", end - escape - 2)
    return tree_of(c'"', [start[:end - start]], [length], None)


cdef object large_value(Text start, Text end):
    cdef char kind = start[0]
    cdef Text at = start + 1
    cdef Text page = at
    cdef Text value
    cdef Text after
    cdef Py_ssize_t position = 0, pending = 0
    cdef list parts = [], counts = []
    cdef bytes name = b""
    # A member of an object has at least five bytes.
    cdef bytes room = PyBytes_FromStringAndSize(NULL, (end - start) // 5 * sizeof(Record) if kind == c"{" else 0)
    cdef Record *records = <Record *>PyBytes_AS_STRING(room)
    if kind == c'"':
        return string_tree(start, end)
    while at < end:
        value = at
        if kind == c"{":
            value = after_string(at) + 1
            name = at[:value - 1 - at]
            records[position] = Record(<uint32_t>hash(name), position)
        after = member_end(value)
        if pending and after - page > PAGE:
            parts.append(enclosed(kind, page, at - 1))
            counts.append(pending)
            page, pending = at, 0
        position, pending, at = position + 1, pending + 1, after + 1
        if after - page >= FILL or at == end:
            if after - value > PAGE:
                parts.append(new_tuple(Member, (name, large_value(value, after))))
            else:
                parts.append(enclosed(kind, page, after))
            counts.append(pending)
            page, pending = at, 0
    return tree_of(kind, parts, counts, index_of(room[:position * sizeof(Record)], 0) if kind == c"{" else None)


def paged(bytes text not None):
    """The value of a valid compact text."""
    return text if len(text) <= PAGE else large_value(text, <Text>text + len(text))


cdef Py_ssize_t put(char *out, Py_ssize_t at, Text piece, Py_ssize_t size) noexcept:
    if out != NULL:
        memcpy(out + at, piece, size)
    return at + size


cdef Py_ssize_t write_parts(tuple tree, char kind, char *out, Py_ssize_t at) except -1:
    cdef bint comma = False
    for part in <tuple>tree[PARTS]:
        at = put(out, at, b",", comma)
        comma = kind != c'"'
        if type(part) is bytes:
            at = put(out, at, PyBytes_AS_STRING(part) + 1, len(<bytes>part) - 2)
        elif type(part) is Tree:
            at = write_parts(<tuple>part, kind, out, at)
        else:
            name = <bytes>(<tuple>part)[NAME]
            at = put(out, put(out, at, name, len(name)), b":", kind == c"{")
            at = write_tree(<tuple>(<tuple>part)[VALUE], out, at)
    return at


cdef Py_ssize_t write_tree(tuple tree, char *out, Py_ssize_t at) except -1:
    """Returns the offset after the text. Without ``out`` it only measures."""
    cdef char kind = <int>tree[KIND]
    cdef char closer = closer_of(kind)
    return put(out, write_parts(tree, kind, out, put(out, at, &kind, 1)), &closer, 1)


def text_of(node):
    if type(node) is not Tree:
        return node
    text = PyBytes_FromStringAndSize(NULL, write_tree(<tuple>node, NULL, 0))
    write_tree(<tuple>node, PyBytes_AS_STRING(text), 0)
    return text
