"""Compiled loading of hashes, sets, sorted sets and lists from RDB bytes directly into their large encodings, and
validation of the nodes of streams.

A reader here returns None unless the value is complete, valid and large. The Python codec then reads it, and makes all
decisions about errors. Nothing is allocated for elements that were not seen to be there.
"""

import sys

from cpython.mem cimport PyMem_Free, PyMem_Malloc
from libc.stdint cimport int64_t

from ...values cimport compact_buckets as large
from ...values.compact_buckets cimport CompactBuckets, Element
from ...values.order cimport Ranked, build_order
from ...values.pack_format cimport PACK_END, element_integer, holds_text, is_listpack, next_element, pack_first
from ...values.packs import LIST, adopt
from ...values.quicklist import COUNT_MAX

if sys.byteorder != "little":
    raise ModuleNotFoundError("this module requires a little-endian machine", name=__name__)

include "primitives.pxi"

cdef enum:
    BATCH = 16  #: rows whose buckets are fetched into the cache together
    CACHED = 1 << 14  #: the buckets of fewer rows stay in the cache
    DELETED = 1  # the flags of a stream's entry
    SAME_FIELDS = 2
    COUNTER_MAX = 1 << 16  #: more than a listpack that counts its elements has


cdef Source source_of(bytes data, Py_ssize_t start) noexcept:
    cdef const uint8_t *text = <const uint8_t *>PyBytes_AS_STRING(data)
    return Source(text + min(<size_t>start, <size_t>len(data)), text + len(data))


def measure_shortfall(int kind, bytes data not None, Py_ssize_t start):
    """How many bytes the rows or nodes of a collection lack at least. 0 if they are complete or invalid, or if ``kind``
    is another type."""
    cdef Source source = source_of(data, start + 8 * (kind == TYPE_HASH_TIMES))  # after the earliest time
    cdef Extent extent
    cdef Py_ssize_t size = 0
    if kind not in (
        TYPE_LIST, TYPE_SET, TYPE_HASH, TYPE_HASH_TIMES, TYPE_ZSET_2, TYPE_QUICKLIST_2,
        TYPE_STREAM_2, TYPE_STREAM_3, TYPE_STREAM_4, TYPE_STREAM_5,
    ) or skim(kind, &source, &extent):
        return 0
    if source.end - source.at < 19:  # the longest head of a string: a mark and two lengths
        return 1
    source.at += source.at[0] == 0xC3
    return max(0, size - (source.end - source.at)) if read_length(&source, &size) else 0


# ---- elements

cdef bint read_word(Source *source, large.Text *word, char *digits, list expanded) except -1:
    """Read a string, which then lies in the source, in ``digits`` or in an object that is added to ``expanded``."""
    cdef Text text
    if not read_text(source, &text):
        return False
    if text.at == NULL:
        word.start = spell_integer(text.number, digits, &word.size)
    elif text.packed:
        made = bytes_of(&text)
        if made is None:
            return False
        expanded.append(made)
        word[0] = large.Text(PyBytes_AS_STRING(made), text.size)
    else:
        word[0] = large.Text(<const char *>text.at, text.size)
    return True


cdef CompactBuckets read_rows(int kind, Source *source, Ranked *members):
    """The rows of a collection that was skimmed; None if one is damaged or repeated. ``members``, unless it is NULL,
    receives the elements from its end to its start, because a sorted set is usually stored in descending order."""
    cdef large.Search[BATCH] searches
    cdef large.Text[BATCH] values
    cdef char[2 * BATCH][DIGITS_MAX] digits
    cdef int flags = large.AS_TRUE if kind == TYPE_SET else large.AS_BYTES if kind == TYPE_HASH else large.AS_FLOAT
    cdef Py_ssize_t rows = 0, left
    cdef int count, row
    cdef double score
    cdef Element *element
    cdef list expanded = []
    read_length(source, &rows)
    cdef CompactBuckets made = CompactBuckets.__new__(CompactBuckets, range(rows))  # empty, with buckets for so many
    left = rows
    while left:
        count = min(left, <Py_ssize_t>BATCH)
        for row in range(count):
            searches[row].buckets = <void *>made
            if not read_word(source, &searches[row].key, digits[2 * row], expanded):
                return None
            values[row] = large.Text(<const char *>source.at, sizeof(score) if kind == TYPE_ZSET_2 else 0)
            source.at += values[row].size
            if kind == TYPE_ZSET_2:
                memcpy(&score, values[row].start, sizeof(score))
                if score != score:
                    return None
            elif kind == TYPE_HASH and not read_word(source, &values[row], digits[2 * row + 1], expanded):
                return None
        if rows > CACHED:
            large.prefetch_searches(searches, count)
        for row in range(count):
            element = made.store(searches[row].key, flags, values[row])
            left -= 1
            if made.count != rows - left:
                return None
            if members != NULL:
                members[left] = Ranked(large.float_of(element), element)
        if expanded:
            del expanded[:]
    return made


def read_large(int kind, bytes data not None, Py_ssize_t start, is_large, limits):
    """See ``rows.read_large``."""
    cdef Source source = source_of(data, start), ahead = source
    cdef Extent extent
    cdef Ranked *members = NULL
    assert kind in (TYPE_SET, TYPE_HASH, TYPE_ZSET_2)
    if not skim(kind, &ahead, &extent) or not extent.rows:
        return None
    if not is_large(extent.rows, extent.longest, extent.total, limits):
        return None
    if kind == TYPE_ZSET_2:
        members = <Ranked *>PyMem_Malloc(extent.rows * sizeof(Ranked))
        if members == NULL:
            raise MemoryError
    try:
        elements = read_rows(kind, &source, members)
        if elements is None:
            return None
        order = None if members == NULL else build_order(elements, members)
        return elements, order, len(data) - (source.end - source.at)
    finally:
        PyMem_Free(members)


def read_list_nodes(bytes data not None, Py_ssize_t start):
    """See ``rows.read_list_nodes``."""
    cdef Source source = source_of(data, start)
    cdef Py_ssize_t count = 0, container = 0
    cdef Text text
    cdef list nodes = []
    if not read_length(&source, &count) or not count:
        return None
    for _ in range(count):
        if not read_length(&source, &container) or container != NODE_PACKED or not read_text(&source, &text):
            return None
        blob = bytes_of(&text)
        node = None if blob is None else adopt(LIST, blob, COUNT_MAX, 0)
        if node is None:
            return None
        nodes.append(node)
    return nodes, len(data) - (source.end - source.at)


# ---- the nodes of streams, in listpacks that are valid

cdef bint next_integer(uint8_t **at, int64_t *number) noexcept:
    if at[0][0] == PACK_END or holds_text(at[0]):
        return False
    number[0], at[0] = element_integer(at[0]), next_element(at[0])
    return True


cdef bint next_counter(uint8_t **at, int64_t *number) noexcept:
    return next_integer(at, number) and 0 <= number[0] < COUNTER_MAX


cdef bint pass_over(uint8_t **at, int64_t count) noexcept:
    for _ in range(count):
        if at[0][0] == PACK_END:
            return False
        at[0] = next_element(at[0])
    return True


def find_last_id(first, bytes blob not None):
    """The ``last`` of the node that ``streams.listpacks.read_node`` would make. None if it might refuse the listpack."""
    cdef uint8_t *at = <uint8_t *>PyBytes_AS_STRING(blob)
    cdef uint64_t first_ms = first >> 64, first_sequence = first & 0xFFFFFFFFFFFFFFFF
    cdef uint64_t last_ms = first_ms, last_sequence = first_sequence, ms, sequence
    cdef int64_t count = 0, deleted = 0, width = 0, flags = 0, later = 0, step = 0, own = 0, stored = 0, entry
    if not is_listpack(at, len(blob)):
        return None
    at = pack_first(at)
    if not (next_counter(&at, &count) and next_counter(&at, &deleted) and next_counter(&at, &width)):
        return None
    if not pass_over(&at, width) or not next_counter(&at, &stored) or stored:
        return None
    count += deleted
    for entry in range(count):
        if not (next_counter(&at, &flags) and next_integer(&at, &later) and next_integer(&at, &step)):
            return None
        ms, sequence = first_ms + <uint64_t>later, first_sequence + <uint64_t>step
        if ms < last_ms or (ms == last_ms and (sequence < last_sequence or (entry and sequence == last_sequence))):
            return None
        last_ms, last_sequence = ms, sequence
        if not (flags & SAME_FIELDS or next_counter(&at, &own)):
            return None
        if not pass_over(&at, width if flags & SAME_FIELDS else 2 * own) or not next_counter(&at, &stored):
            return None
        if stored != (width + 3 if flags & SAME_FIELDS else 2 * own + 4):
            return None
        deleted -= flags & DELETED
    return None if deleted or at[0] != PACK_END else <object>last_ms << 64 | <object>last_sequence
