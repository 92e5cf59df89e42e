"""The compiled version of ``entry_kernels_pure``, which documents the functions."""

import os
import sys

from cpython.array cimport array
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_Resize
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.mem cimport PyMem_Calloc, PyMem_Free
from libc.errno cimport EIO, errno
from libc.stdint cimport uint8_t, uint64_t
from libc.stdlib cimport qsort
from libc.string cimport memcmp, memcpy, memset
from posix.unistd cimport pread

if sys.byteorder != "little":
    raise ModuleNotFoundError("this module requires a little-endian machine", name=__name__)

include "blake2b.pxi"

cdef enum:
    HASH_BYTES = 12
    FRAME = 2  #: The bytes before an entry: TAG, and its length.
    TAG = 0xC4
    FEW = 48  #: So many entries are sorted by insertion.


cdef inline const uint8_t *start_of(bytes data) noexcept:
    return <const uint8_t *>PyBytes_AS_STRING(data)


cdef inline Py_ssize_t size_at(const uint8_t *at, const uint8_t *end) except -1:
    """The bytes of a framed entry."""
    if end - at < FRAME + HASH_BYTES or at[1] < HASH_BYTES or end - at < FRAME + at[1]:
        raise ValueError("not an entry")
    return FRAME + at[1]


cdef inline int bucket_of(const uint8_t *hash) noexcept:
    return hash[0] << 8 | hash[1]


def name_hashes(int database, list keys not None):
    cdef bytes prefix = b"%d " % database, key
    cdef uint64_t[8] state
    cdef list hashes = []
    for key in keys:
        blake2b_16(state, prefix, len(prefix), key, len(key))
        hashes.append((<char *>state)[:HASH_BYTES])
    return hashes


def framed_entries(list hashes not None, list contents not None):
    cdef bytes hash, content
    cdef Py_ssize_t index, size = 0
    if len(hashes) != len(contents):
        raise ValueError("each hash needs a content")
    for index in range(len(hashes)):
        hash, content = hashes[index], contents[index]
        if len(hash) != HASH_BYTES or len(content) > 255 - HASH_BYTES:
            raise ValueError("not an entry")
        size += FRAME + HASH_BYTES + len(content)
    cdef bytes framed = PyBytes_FromStringAndSize(NULL, size)
    cdef uint8_t *at = <uint8_t *>start_of(framed)
    for index in range(len(hashes)):
        hash, content = hashes[index], contents[index]
        at[0], at[1] = TAG, HASH_BYTES + len(content)
        memcpy(at + FRAME, start_of(hash), HASH_BYTES)
        memcpy(at + FRAME + HASH_BYTES, start_of(content), len(content))
        at += FRAME + at[1]
    return framed


def whole_entries(bytes framed not None, int states, int wanted):
    cdef const uint8_t *at = start_of(framed)
    cdef const uint8_t *end = at + len(framed)
    cdef list found = []
    while end - at >= FRAME and at[0] and end - at >= FRAME + at[1]:
        if at[0] != TAG or at[1] <= HASH_BYTES or at[FRAME + HASH_BYTES] >= states:
            raise ValueError("not an entry")
        if at[FRAME + HASH_BYTES] == wanted:
            found.append((<const char *>at + FRAME)[:HASH_BYTES])
        at += FRAME + at[1]
    return at - start_of(framed), found


def distribute(bytes framed not None, list buckets not None):
    cdef const uint8_t *at = start_of(framed)
    cdef const uint8_t *end = at + len(framed)
    cdef Py_ssize_t size, before
    cdef bytearray bucket
    assert len(buckets) == 1 << 16
    while at < end:
        size = size_at(at, end)
        bucket = buckets[bucket_of(at + FRAME)]
        if bucket is None:
            bucket = buckets[bucket_of(at + FRAME)] = bytearray()
        before = len(bucket)
        PyByteArray_Resize(bucket, before + size)
        memcpy(PyByteArray_AS_STRING(bucket) + before, at, size)
        at += size


cdef int compare_entries(const void *one, const void *other) noexcept nogil:
    """By the hash, and then by the place in the input."""
    cdef const uint8_t *a = (<const uint8_t **>one)[0]
    cdef const uint8_t *b = (<const uint8_t **>other)[0]
    return <int>a[FRAME + 2] - b[FRAME + 2] or memcmp(a + FRAME, b + FRAME, HASH_BYTES) or (a > b) - (a < b)


cdef void sort_entries(const uint8_t **entries, Py_ssize_t count) noexcept:
    """Sort entries whose hashes begin with the same two bytes."""
    cdef Py_ssize_t index, place
    cdef const uint8_t *entry
    if count > FEW:
        qsort(entries, count, sizeof(entry), compare_entries)
        return
    for index in range(1, count):
        entry, place = entries[index], index
        while place and compare_entries(&entries[place - 1], &entry) > 0:
            entries[place] = entries[place - 1]
            place -= 1
        entries[place] = entry


cdef bytes latest_of(const uint8_t **entries, Py_ssize_t count):
    """Join sorted entries, without those that the next one replaces."""
    cdef Py_ssize_t index, size = 0, kept = 0
    for index in range(count):
        if index + 1 == count or memcmp(entries[index] + FRAME, entries[index + 1] + FRAME, HASH_BYTES):
            entries[kept] = entries[index]
            size += FRAME + entries[kept][1]
            kept += 1
    cdef bytes bucket = PyBytes_FromStringAndSize(NULL, size)
    cdef uint8_t *at = <uint8_t *>start_of(bucket)
    for index in range(kept):
        memcpy(at, entries[index], FRAME + entries[index][1])
        at += FRAME + entries[index][1]
    return bucket


def latest_entries(bytes framed not None, int first, int count):
    """A counting sort by the first three bytes of the hash leaves little to do."""
    cdef const uint8_t *at = start_of(framed)
    cdef const uint8_t *end = at + len(framed)
    cdef Py_ssize_t index, begin, cell, done = 0
    cdef int bits = 8 if len(framed) > count * 1024 else 4 if len(framed) > count * 64 else 0
    cdef list buckets = []
    cdef Py_ssize_t *ends = <Py_ssize_t *>PyMem_Calloc((count << bits) + 1, sizeof(Py_ssize_t))
    cdef const uint8_t **entries = <const uint8_t **>PyMem_Calloc(len(framed) // (FRAME + HASH_BYTES) + 1, sizeof(at))
    try:
        if ends == NULL or entries == NULL:
            raise MemoryError
        while at < end:
            size_at(at, end)
            if not first <= bucket_of(at + FRAME) < first + count:
                raise ValueError("an entry of another bucket")
            ends[((bucket_of(at + FRAME) - first) << bits | at[FRAME + 2] >> 8 - bits) + 1] += 1
            at += FRAME + at[1]
        for cell in range(count << bits):
            ends[cell + 1] += ends[cell]
        at = start_of(framed)
        while at < end:
            cell = (bucket_of(at + FRAME) - first) << bits | at[FRAME + 2] >> 8 - bits
            entries[ends[cell]] = at
            ends[cell] += 1
            at += FRAME + at[1]
        for index in range(count):
            begin = done
            for cell in range(index << bits, index + 1 << bits):
                sort_entries(entries + done, ends[cell] - done)
                done = ends[cell]
            buckets.append(latest_of(entries + begin, done - begin))
    finally:
        PyMem_Free(ends)
        PyMem_Free(entries)
    return buckets


def entries_except(bytes framed not None, bytes others not None):
    cdef const uint8_t *at = start_of(framed)
    cdef const uint8_t *end = at + len(framed)
    cdef const uint8_t *other = start_of(others)
    cdef const uint8_t *last = other + len(others)
    cdef Py_ssize_t size
    cdef list left = []
    while at < end:
        size = size_at(at, end)
        while other < last and size_at(other, last) and memcmp(other + FRAME, at + FRAME, HASH_BYTES) < 0:
            other += FRAME + other[1]
        if other == last or memcmp(other + FRAME, at + FRAME, HASH_BYTES):
            left.append((<const char *>at)[:size])
        at += size
    return b"".join(left)


cdef bytes find_in(const uint8_t *at, Py_ssize_t size, const uint8_t *hash):
    cdef const uint8_t *end = at + size
    cdef const uint8_t *found = NULL
    while at < end:
        size = size_at(at, end)
        if at[FRAME + 2] == hash[2] and memcmp(at + FRAME, hash, HASH_BYTES) == 0:
            found = at
        at += size
    return None if found == NULL else (<const char *>found)[FRAME + HASH_BYTES : FRAME + found[1]]


def find_entries(list hashes not None, list recent not None, int descriptor, list runs not None):
    cdef bytearray bucket, buffer = bytearray()
    cdef bytes hash, content
    cdef array run
    cdef Py_ssize_t left, size, got
    cdef int index
    cdef list found = []
    assert len(recent) == 1 << 16 and all(len(each) == (1 << 16) + 1 and each.typecode == "Q" for each in runs)
    for hash in hashes:
        assert len(hash) == HASH_BYTES
        index, left = bucket_of(start_of(hash)), len(runs)
        bucket, content = recent[index], None
        if bucket is not None:
            content = find_in(<uint8_t *>PyByteArray_AS_STRING(bucket), len(bucket), start_of(hash))
        while content is None and left:
            left -= 1
            run = runs[left]
            size = run.data.as_ulonglongs[index + 1] - run.data.as_ulonglongs[index]
            if size > len(buffer):
                PyByteArray_Resize(buffer, size)
            got = pread(descriptor, PyByteArray_AS_STRING(buffer), size, run.data.as_ulonglongs[index]) if size else 0
            if got != size:
                number = errno if got < 0 else EIO
                raise OSError(number, os.strerror(number))
            content = find_in(<uint8_t *>PyByteArray_AS_STRING(buffer), size, start_of(hash))
        found.append(b"" if content is None else content)
    return found
