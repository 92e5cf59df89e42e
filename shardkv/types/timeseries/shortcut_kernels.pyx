"""The functions of ``shortcuts.py``, compiled."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.list cimport PyList_GET_ITEM
from libc.stdint cimport int64_t
from libc.string cimport memcpy

from .aggregation_kernels cimport Aggregator
from .chunk_kernels cimport Chunk
from .sample_kernels cimport RENDERED_MOST, Sample, count_of, first_of, write_header, write_sample

from ...keyspace.slots import key_slot
from .sample_kernels import render, reverse

cdef extern from *:
    void __builtin_prefetch(const void *) noexcept

cdef enum:
    HEADER_MOST = 24  #: bytes that ``write_header`` may touch


def short_range(query, timeline, Py_ssize_t most):
    cdef list chunks = timeline.chunks
    cdef Py_ssize_t first = len(chunks)
    cdef int64_t start = query.start, retention = timeline.retention
    cdef bytes run
    if not query.simple:
        return None
    if retention:
        start = max(start, (<Chunk?>timeline.tail).last_time - retention)
    while first and (<Chunk?>chunks[first - 1]).last_time >= start:
        first -= 1
        most -= (<Chunk>chunks[first]).count
        if most < 0:
            return None
    run = b"".join([chunks[index].between(start, query.end) for index in range(first, len(chunks))])
    if query.reverse:
        run = reverse(run)
    if query.kind and run:
        run = aggregated(Aggregator(query.kind_in_order, query.duration, query.alignment), run)
    return first_of(run, min(count_of(run), <int64_t>query.count)) if query.count else run


cdef bytes aggregated(Aggregator aggregator, bytes run):
    cdef bytes closed = aggregator.feed(run)
    cdef Sample last = Sample(aggregator.start, aggregator.result())
    return closed + (<char *>&last)[: sizeof(Sample)] if aggregator.count else closed


def render_array(bytes run not None, resp3, shift):
    cdef char[HEADER_MOST] header
    return header[: write_header(header, c"*", count_of(run)) - header] + render(run, resp3, shift)


def render_last(timeline, bint resp3):
    cdef Chunk tail = <Chunk?>timeline.tail
    cdef char[RENDERED_MOST] text
    if not tail.count:
        return b"*0\r\n"
    return text[: write_sample(text, tail.last_time, tail.last_value, resp3) - text]


cdef char *write_bulk(char *at, bytes text) except NULL:
    return write_line(write_header(at, c"$", len(text)), text)


cdef char *write_line(char *at, bytes text) except NULL:
    memcpy(at, PyBytes_AS_STRING(text), len(text))
    memcpy(at + len(text), b"\r\n", 2)
    return at + len(text) + 2


def render_labels(tuple labels not None, bint resp3):
    cdef bytes name, value, buffer
    cdef Py_ssize_t size = HEADER_MOST
    cdef char *at
    for name, value in labels:
        size += len(name) + len(value or b"") + 3 * HEADER_MOST
    buffer = PyBytes_FromStringAndSize(NULL, size)
    at = write_header(PyBytes_AS_STRING(buffer), c"%" if resp3 else c"*", len(labels))
    for name, value in labels:
        at = write_bulk(at if resp3 else write_header(at, c"*", 2), name)
        at = write_line(at, b"_" if resp3 else b"$-1") if value is None else write_bulk(at, value)
    return PyBytes_AS_STRING(buffer)[: at - PyBytes_AS_STRING(buffer)]


def render_entry(frame, bytes key not None, labels, data):
    cdef char[HEADER_MOST] header
    cdef bytes length = header[: write_header(header, c"$", len(key)) - header]
    return b"".join((frame[0], length, key, b"\r\n", frame[1], labels, frame[2], data))


cdef inline char *write_raw(char *at, bytes text) except NULL:
    memcpy(at, PyBytes_AS_STRING(text), len(text))
    return at + len(text)


def last_entries(frame, list found not None, list labels not None, bint resp3):
    cdef bytes before_key, before_labels, before_data, key, shown, buffer = b""
    before_key, before_labels, before_data = frame
    cdef Py_ssize_t index, fixed = len(before_key + before_labels + before_data) + 2 * HEADER_MOST + RENDERED_MOST
    cdef list timelines = [series.timeline for _, series in found]  # short loops overlap their cache misses
    cdef list tails = [timeline.tail for timeline in timelines]
    cdef dict entries = {}
    cdef Chunk tail
    cdef char *at
    if len(labels) != len(found):
        raise ValueError("each series needs its labels")
    for index in range(len(found)):
        key, shown, tail = found[index][0], labels[index], <Chunk?>tails[index]
        if len(buffer) < fixed + len(key) + len(shown):
            buffer = PyBytes_FromStringAndSize(NULL, fixed + 2 * (len(key) + len(shown)))
        at = write_bulk(write_raw(PyBytes_AS_STRING(buffer), before_key), key)
        at = write_raw(write_raw(write_raw(at, before_labels), shown), before_data)
        at = write_sample(at, tail.last_time, tail.last_value, resp3) if tail.count else write_header(at, c"*", 0)
        entries[key] = PyBytes_AS_STRING(buffer)[: at - PyBytes_AS_STRING(buffer)]
    return entries


def stored_of_type(slots, list keys not None, kind):
    cdef list numbers = [key_slot(key) for key in keys]
    cdef Py_ssize_t index
    if type(slots) is list:  # the tables lie all over memory
        for index in numbers:
            __builtin_prefetch(PyList_GET_ITEM(slots, index))
    cdef list tables = [slots[number] for number in numbers]
    cdef list values = [tables[index].get(keys[index]) for index in range(len(keys))]
    return [(keys[index], values[index]) for index in range(len(keys)) if type(values[index]) is kind]
