"""Keeps the root of a document in a movable block, unless it is large. ``document.py`` documents the class.

A block has the text of a small root as it is. A tree is written there item by item: a tag, a number, and for a text or
a sequence its content. The root that was used last also stays an object, because a command often asks for it again.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from cpython.ref cimport Py_INCREF
from cpython.tuple cimport PyTuple_New, PyTuple_SET_ITEM
from libc.stdint cimport uint32_t
from libc.string cimport memcpy

from ...values.owned_block cimport OwnedBlock
from ...values.pages cimport allocate_block, block_room, free_block, room_of
from . import nodes

cdef enum:  # tags; no JSON text begins with one
    TEXT = 1
    NUMBER, NOTHING, TUPLE, LIST, TREE, MEMBER
    HEAD = 5  #: the bytes of a tag and its number

cdef object Tree = nodes.Tree, Member = nodes.Member, new_tuple = tuple.__new__
cdef Py_ssize_t MOVABLE_MAX = nodes.MOVABLE_MAX, SIZE = Tree._fields.index("size")

cdef PyObject *last_used = NULL
cdef object last_root = None


cdef Py_ssize_t packed_size(object item) except -1:
    cdef Py_ssize_t size = HEAD
    if type(item) is bytes:
        return HEAD + len(<bytes>item)
    if item is not None and type(item) is not int:
        for part in item:
            size += packed_size(part)
    return size


cdef inline char *write_head(char *at, char tag, uint32_t number) noexcept:
    at[0] = tag
    memcpy(at + 1, &number, sizeof(number))
    return at + <int>HEAD


cdef char *pack(char *at, object item) except NULL:
    """Returns the end of what it has written."""
    kind = type(item)
    if kind is bytes:
        at = write_head(at, TEXT, len(<bytes>item))
        memcpy(at, PyBytes_AS_STRING(item), len(<bytes>item))
        return at + len(<bytes>item)
    if kind is int:
        return write_head(at, NUMBER, item)
    if item is None:
        return write_head(at, NOTHING, 0)
    at = write_head(at, TREE if kind is Tree else MEMBER if kind is Member else LIST if kind is list else TUPLE, len(item))
    for part in item:
        at = pack(at, part)
    return at


cdef object unpack(const char **at):
    """The item at ``at``, which moves behind it."""
    cdef char tag = at[0][0]
    cdef uint32_t number, place
    memcpy(&number, at[0] + 1, sizeof(number))
    at[0] += <int>HEAD
    if tag == TEXT:
        at[0] += number
        return PyBytes_FromStringAndSize(at[0] - number, number)
    if tag == NUMBER:
        return number
    if tag == NOTHING:
        return None
    if tag == LIST:
        return [unpack(at) for place in range(number)]
    parts = PyTuple_New(number)
    for place in range(number):
        part = unpack(at)
        Py_INCREF(part)
        PyTuple_SET_ITEM(parts, place, part)
    return parts if tag == TUPLE else new_tuple(Tree if tag == TREE else Member, parts)


cdef inline void remember(Storage storage, object root) noexcept:
    global last_used, last_root
    last_used = <PyObject *>storage
    last_root = root


@cython.no_gc  # a root refers to no document
cdef class Storage(OwnedBlock):
    def __init__(self, root):
        self.store(root)

    def __dealloc__(self):
        if last_used == <PyObject *>self:
            remember(None, None)

    @property
    def root(self):
        return self.load()

    @root.setter
    def root(self, root):
        self.store(root)

    @property
    def room(self):
        return 0 if self.block == NULL else room_of(self.block)

    cdef object load(self):
        cdef const char *at = self.block
        if at == NULL:
            return self.large
        if last_used != <PyObject *>self:
            remember(self, unpack(&at) if at[0] == TREE else PyBytes_FromStringAndSize(at, self.size))
        return last_root

    cdef int store(self, object root) except -1:
        cdef bint is_text = type(root) is bytes
        cdef Py_ssize_t size = len(<bytes>root) if is_text else root[SIZE]
        cdef Py_ssize_t needed = 0 if size > MOVABLE_MAX else size if is_text else packed_size(root)
        cdef char *block = self.block
        if block == NULL or not needed or room_of(block) != block_room(needed):
            block = <char *>allocate_block(NULL, needed) if needed else NULL
            if needed and block == NULL:
                raise MemoryError
            free_block(NULL, self.block)
        self.block, self.size, self.large = block, size, None if needed else root
        if needed and is_text:
            memcpy(block, PyBytes_AS_STRING(root), size)
        elif needed:
            pack(block, root)
        remember(self, root if needed else None)
        return 0
