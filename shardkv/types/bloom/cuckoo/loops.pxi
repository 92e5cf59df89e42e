# Compiled versions of loops_pure.py; part of kernels.pyx.

cdef struct Table:
    uint8_t *slots
    size_t size  #: of a bucket
    uint64_t mask  #: the number of buckets, minus 1


cdef inline Table table_of(bytearray data, Py_ssize_t size) except *:
    require(0 < size <= len(data))
    return Table(<uint8_t *>PyByteArray_AS_STRING(data), size, len(data) // size - 1)


cdef inline uint8_t *bucket_of(Table table, uint64_t hashed) noexcept:
    return table.slots + (hashed & table.mask) * table.size


cdef inline uint64_t alternate(uint64_t hashed, uint8_t fingerprint) noexcept:
    return hashed ^ <uint64_t>fingerprint * 0x5BD1E995ULL


cdef inline bint replace_in_bucket(Table table, uint64_t hashed, uint8_t old, uint8_t new) noexcept:
    cdef uint8_t *bucket = bucket_of(table, hashed)
    cdef size_t slot
    for slot in range(table.size):
        if bucket[slot] == old:
            bucket[slot] = new
            return True
    return False


cdef inline bint replace(Table table, uint64_t hashed, uint8_t fingerprint, uint8_t old, uint8_t new) noexcept:
    return (
        replace_in_bucket(table, hashed, old, new) or replace_in_bucket(table, alternate(hashed, fingerprint), old, new)
    )


cdef bint displace(Table table, int iterations, uint64_t hashed, uint8_t fingerprint) noexcept:
    cdef uint8_t *slot
    cdef int turn
    for turn in range(iterations):
        slot = bucket_of(table, hashed) + turn % table.size
        slot[0], fingerprint = fingerprint, slot[0]
        hashed = alternate(hashed, fingerprint)
        if replace_in_bucket(table, hashed, 0, fingerprint):
            return True
    for turn in reversed(range(iterations)):  # alternate() is its own inverse, so the path can be retraced
        hashed = alternate(hashed, fingerprint)
        slot = bucket_of(table, hashed) + turn % table.size
        slot[0], fingerprint = fingerprint, slot[0]
    return False


def cuckoo_count(list tables not None, Py_ssize_t size, bytes item not None):
    cdef uint64_t hashed = murmur64(item, len(item), 0)
    cdef uint8_t fingerprint = hashed % 255 + 1
    cdef Py_ssize_t slot, count = 0
    cdef Table table
    for data in tables:
        table = table_of(data, size)
        for slot in range(size):
            count += bucket_of(table, hashed)[slot] == fingerprint
            count += bucket_of(table, alternate(hashed, fingerprint))[slot] == fingerprint
    return count


def cuckoo_insert(list tables not None, Py_ssize_t size, int iterations, bytes item not None):
    cdef uint64_t hashed = murmur64(item, len(item), 0)
    cdef uint8_t fingerprint = hashed % 255 + 1
    require(len(tables) > 0)
    for data in reversed(tables):
        if replace(table_of(data, size), hashed, fingerprint, 0, fingerprint):
            return True
    return displace(table_of(tables[len(tables) - 1], size), iterations, hashed, fingerprint)


def cuckoo_delete(list tables not None, Py_ssize_t size, bytes item not None):
    cdef uint64_t hashed = murmur64(item, len(item), 0)
    cdef uint8_t fingerprint = hashed % 255 + 1
    for data in reversed(tables):
        if replace(table_of(data, size), hashed, fingerprint, fingerprint, 0):
            return True
    return False


def cuckoo_drain(bytearray table not None, list older not None, Py_ssize_t size):
    cdef uint8_t *slots = table_of(table, size).slots
    cdef Py_ssize_t slot
    cdef bint empty = True
    for slot in range(len(table)):
        if not slots[slot]:
            continue
        for data in older:
            if replace(table_of(data, size), slot // size, slots[slot], 0, slots[slot]):
                slots[slot] = 0
                break
        else:
            empty = False
    return empty
