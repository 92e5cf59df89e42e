"""``Buckets`` with one block of memory per element, for values that are bytes, floats or True.

It has the same buckets, order, cursors and random choices, and ``buckets.py`` documents the methods. A bucket is
searched by its tags, which lie in one or two cache lines. They come from Python's keyed hash, so keys that are made to
share a bucket still differ in them. Reading changes no memory, so a forked child copies no pages.
"""

from itertools import chain

from cpython.mem cimport PyMem_Free, PyMem_Realloc
from libc.string cimport memchr, memcmp, memmove, memset

from .pages cimport allocate_block, allocate_zeroed, free_block, move_block, must_move, resize_block, room_of

cdef extern from "Python.h":
    ctypedef struct PyHash_FuncDef:
        Py_ssize_t (*hash)(const void *, Py_ssize_t) noexcept
    PyHash_FuncDef *PyHash_GetFuncDef() noexcept
    void prefetch_line "__builtin_prefetch"(const void *) noexcept
    int count_ones "__builtin_popcount"(uint32_t) noexcept

include "crc32.pxi"

cdef enum:  # all but the last three as in ``buckets.py``
    TARGET = 64
    SPARSE = 16
    CROWDED = 512
    PARTS = 128
    CELL_SIZE = 9  #: bytes of a cell with its tag
    OBJECT_SIZE = 64
    MOVED_AT_ONCE = 4  #: buckets

cdef double ROOM = 1.4
cdef uint64_t MARK = hash(b"cursor") & 0x7FFFF | 1
cdef uint8_t[PARTS] REVERSED = [int(f"{part:07b}"[::-1], 2) for part in range(PARTS)]
cdef PyHash_FuncDef *KEYED = PyHash_GetFuncDef()


# ---- elements

cdef inline bint is_long(Py_ssize_t key_size, Py_ssize_t value_size) noexcept:
    return key_size >= LONG or value_size > LONG


cdef Element *new_element(Text key, int kind, Text value) except NULL:
    cdef Py_ssize_t[2] sizes = [key.size, value.size]
    cdef Py_ssize_t header = sizeof(Element) + is_long(key.size, value.size) * sizeof(sizes)
    cdef Element *element = <Element *>allocate_block(NULL, header + key.size + value.size)
    if element == NULL:
        raise MemoryError
    element.key_size, element.value_size, element.flags = key.size, value.size, kind
    if is_long(key.size, value.size):
        element.key_size = LONG
        memcpy(element + 1, sizes, sizeof(sizes))
    memcpy(<char *>key_of(element).start, key.start, key.size)
    memcpy(<char *>value_of(element).start, value.start, value.size)
    return element


cdef void release(Element *element) noexcept:
    """Give up one of at most two references."""
    if element.flags & SHARED:
        element.flags &= ~SHARED
    else:
        free_block(NULL, element)


cdef object value_object(Element *element):
    if element.flags & AS_BYTES:
        return bytes_of(value_of(element))
    return <object>float_of(element) if element.flags & AS_FLOAT else <object>True


# ---- one bucket

cdef inline uint8_t *tags_of(Bucket *bucket) noexcept:
    return <uint8_t *>(bucket.cells + bucket.capacity)


cdef inline size_t digest_of(Text key) noexcept:
    """Its lowest byte is the tag, and the next two are in the cell."""
    return <size_t>KEYED.hash(key.start, key.size)


cdef inline uint32_t next_match(Bucket *bucket, uint32_t place, size_t digest) noexcept:
    """The first place from this one on that has the tag, or the bucket's count."""
    cdef uint8_t *tags = tags_of(bucket)
    cdef uint8_t *found = <uint8_t *>memchr(tags + place, digest & 255, bucket.count - place) if bucket.count else NULL
    return bucket.count if found == NULL else found - tags


cdef uint32_t place_of(Bucket *bucket, Text key, size_t digest) noexcept:
    """Where a key is, or the bucket's count."""
    cdef uint32_t place = next_match(bucket, 0, digest)
    cdef Text other
    while place < bucket.count:
        if bucket.cells[place] >> CHECK_SHIFT == digest >> 8 & 0xFFFF:
            other = key_of(element_at(bucket, place))
            if other.size == key.size and memcmp(other.start, key.start, key.size) == 0:
                break
        place = next_match(bucket, place + 1, digest)
    return place


cdef inline void append(Bucket *bucket, uint64_t cell, uint8_t tag) noexcept:
    bucket.cells[bucket.count] = cell
    tags_of(bucket)[bucket.count] = tag
    bucket.count += 1


cdef bint resize(CompactBuckets held, Bucket *bucket, uint32_t count) noexcept:
    """Make room for a few more than ``count`` elements. False, with nothing changed, if there is no memory."""
    cdef Bucket resized = Bucket(NULL, bucket.count, count + count // 8 + 8 & ~7)
    resized.cells = <uint64_t *>allocate_block(&held.size, <size_t>resized.capacity * CELL_SIZE)
    if resized.cells == NULL:
        return False
    if bucket.count:
        memcpy(resized.cells, bucket.cells, bucket.count * sizeof(uint64_t))
        memcpy(tags_of(&resized), tags_of(bucket), bucket.count)
    free_block(&held.size, bucket.cells)
    bucket[0] = resized
    return True


cdef void prefetch_elements(Bucket *bucket) noexcept:
    cdef uint32_t place
    for place in range(bucket.count):
        prefetch_line(element_at(bucket, place))


cdef inline Element *move_element(Bucket *bucket, uint32_t place) noexcept:
    cdef Element *old = element_at(bucket, place)
    bucket.cells[place] += <uint64_t><uintptr_t>move_block(old) - <uint64_t><uintptr_t>old
    return element_at(bucket, place)


cdef void empty(CompactBuckets held, Bucket *bucket) noexcept:
    cdef uint32_t place
    prefetch_elements(bucket)
    for place in range(bucket.count):
        held.size.bytes -= room_of(element_at(bucket, place))
        release(element_at(bucket, place))
    held.count -= bucket.count
    free_block(&held.size, bucket.cells)
    bucket[0] = Bucket(NULL, 0, 0)


# ---- linear hashing. If there is no memory for a split or a merge, it is left for the next change.

cdef inline uint32_t next_split(CompactBuckets held) noexcept:
    return held.bucket_count - held.low - 1


cdef inline uint32_t mask_of(CompactBuckets held, uint64_t crc) noexcept:
    """The bits of a hash that name its bucket."""
    return held.low << 1 | 1 if crc & held.low < next_split(held) else held.low


cdef inline uint32_t hash_of(CompactBuckets held, Text key) noexcept:
    return <uint64_t>digest_of(key) >> 32 if held.keyed else compute_crc32(key.start, key.size)


cdef inline Bucket *bucket_for(CompactBuckets held, Text key) noexcept:
    cdef uint32_t crc = hash_of(held, key)
    return &held.buckets[crc & mask_of(held, crc)]


cdef Bucket *new_buckets(CompactBuckets held, uint32_t count) noexcept:
    """Empty buckets, with room for as many as the next power of two."""
    cdef size_t room = 1
    while room < count:
        room *= 2
    return <Bucket *>allocate_zeroed(&held.size, room * sizeof(Bucket))


cdef void free_buckets(CompactBuckets held, Bucket *buckets) noexcept:
    """Without their elements."""
    cdef uint32_t index
    for index in range(held.bucket_count):
        free_block(&held.size, buckets[index].cells)
    free_block(&held.size, buckets)


cdef void scatter(CompactBuckets held) noexcept:
    """Change to the keyed hash."""
    cdef Bucket *old = held.buckets
    cdef Bucket *spread = new_buckets(held, held.bucket_count)
    cdef Bucket *target
    cdef uint32_t index, place
    if spread == NULL:
        return
    held.buckets, held.keyed = spread, True
    for index in range(held.bucket_count):
        for place in range(old[index].count):
            target = bucket_for(held, key_of(element_at(&old[index], place)))
            if target.count == target.capacity and not resize(held, target, target.count):
                held.buckets, held.keyed = old, False
                free_buckets(held, spread)
                return
            append(target, old[index].cells[place], tags_of(&old[index])[place])
    free_buckets(held, old)


cdef void split(CompactBuckets held) noexcept:
    cdef uint32_t place, count, bit = held.low + 1
    cdef Bucket moved = Bucket(NULL, 0, 0)
    cdef Text key
    if held.bucket_count == bit:
        buckets = <Bucket *>resize_block(&held.size, held.buckets, 2 * sizeof(Bucket) * bit)
        if buckets == NULL:
            return
        held.buckets = buckets
    cdef Bucket *old = &held.buckets[next_split(held)]
    if not resize(held, &moved, old.count):
        return
    prefetch_elements(old)
    count, old.count = old.count, 0
    for place in range(count):
        key = key_of(element_at(old, place))
        append(&moved if hash_of(held, key) & bit else old, old.cells[place], tags_of(old)[place])
    resize(held, old, old.count)
    resize(held, &moved, moved.count)
    held.buckets[held.bucket_count] = moved
    held.bucket_count += 1
    if held.bucket_count == 2 * bit:
        held.low = held.low << 1 | 1


cdef void merge(CompactBuckets held) noexcept:
    cdef uint32_t place, index = held.bucket_count - 1, low = held.low if next_split(held) else held.low >> 1
    cdef Bucket *last = &held.buckets[index]
    cdef Bucket *target = &held.buckets[index & low]
    if resize(held, target, target.count + last.count):
        for place in range(last.count):
            append(target, last.cells[place], tags_of(last)[place])
        free_block(&held.size, last.cells)
        held.bucket_count, held.low = index, low
        if not next_split(held):
            buckets = <Bucket *>resize_block(&held.size, held.buckets, index * sizeof(Bucket))
            if buckets != NULL:
                held.buckets = buckets


cdef inline int part_of(uint32_t digest, int bits) noexcept:
    return REVERSED[<uint64_t>digest >> bits & PARTS - 1]


cdef uint32_t gather_bucket(CompactBuckets held, uint32_t *cursor, Py_ssize_t wanted, Element **found) noexcept:
    """Add to a page from the bucket at a cursor, which is advanced: it counts with its bits reversed, and ends at 0."""
    cdef uint32_t mask = mask_of(held, cursor[0]), index = cursor[0] & mask, bit = mask + 1 >> 1
    cdef uint32_t place, count = 0, ahead = 0
    cdef uint32_t[PARTS] sizes
    cdef Bucket *bucket = &held.buckets[index]
    cdef int bits = count_ones(mask), first = part_of(cursor[0], bits), end = PARTS, part
    cdef bint whole = not first and bucket.count <= wanted
    prefetch_elements(bucket)
    if not whole:
        memset(sizes, 0, sizeof(sizes))
        for place in range(bucket.count):
            part = part_of(hash_of(held, key_of(element_at(bucket, place))), bits)
            sizes[part] += 1
            ahead += part >= first
            found[place] = <Element *><uintptr_t>part  # until the loop below has read it
        if ahead > wanted:
            end = first
            while wanted > 0:
                wanted -= sizes[end]
                end += 1
    for place in range(bucket.count):
        if whole or first <= <int><uintptr_t>found[place] < end:
            found[count] = element_at(bucket, place)
            count += 1
    if end < PARTS:
        cursor[0] = index | <uint32_t>REVERSED[end] << bits
        return count
    while index & bit:
        index ^= bit
        bit >>= 1
    cursor[0] = index | bit
    return count


cdef void prefetch_searches(Search *searches, int count) noexcept:
    """A search is three dependent cache misses: tags, cell, element. Each is started for all keys before the next."""
    cdef Search *search
    cdef uint32_t place
    cdef int i
    for i in range(count):
        search = &searches[i]
        search.bucket = bucket_for(<CompactBuckets>search.buckets, search.key)
        prefetch_line(tags_of(search.bucket))
        prefetch_line(tags_of(search.bucket) + search.bucket.count)
        search.digest = digest_of(search.key)
    for i in range(count):
        search = &searches[i]
        place = next_match(search.bucket, 0, search.digest)
        prefetch_line(search.bucket.cells + place)
        search.cell = search.bucket.cells + place if place < search.bucket.count else NULL
    for i in range(count):
        if searches[i].cell != NULL:
            prefetch_line(<void *><uintptr_t>(searches[i].cell[0] & (1ULL << CHECK_SHIFT) - 1))


cdef class CompactBuckets:
    def __cinit__(self, items):
        cdef uint32_t count = max(1, (len(items) + TARGET - 1) // TARGET)
        self.size.bytes = OBJECT_SIZE
        self.buckets = new_buckets(self, count)
        if self.buckets == NULL:
            raise MemoryError
        self.bucket_count = count
        while 2 * self.low + 1 < count:
            self.low = self.low << 1 | 1

    def __init__(self, items):
        if type(items) is CompactBuckets:
            store_all(self, <CompactBuckets>items)
            return
        for key, value in items.items():
            self.put(key, value)

    def __dealloc__(self):
        cdef uint32_t index
        for index in range(self.bucket_count):
            empty(self, &self.buckets[index])
        free_block(NULL, self.buckets)

    cdef Element *find(self, Text key) noexcept:
        """The element of a key, or NULL."""
        cdef Bucket *bucket = bucket_for(self, key)
        cdef uint32_t place = place_of(bucket, key, digest_of(key))
        return element_at(bucket, place) if place < bucket.count else NULL

    cdef Element *store(self, Text key, int kind, Text value) except NULL:
        """Set a key's value. One of the same size replaces the old one in place."""
        cdef Bucket *bucket = bucket_for(self, key)
        cdef size_t digest = digest_of(key)
        cdef uint32_t place = place_of(bucket, key, digest)
        cdef Element *old = element_at(bucket, place) if place < bucket.count else NULL
        if old != NULL and value_of(old).size == value.size and old.flags & ~SHARED == kind:
            memmove(<char *>value_of(old).start, value.start, value.size)
            return old
        if place == bucket.capacity and not resize(self, bucket, place):
            raise MemoryError
        cdef Element *element = new_element(key, kind, value)
        cdef uint64_t cell = <uint64_t>(digest >> 8 & 0xFFFF) << CHECK_SHIFT | <uintptr_t>element
        self.size.bytes += room_of(element)
        if old != NULL:
            bucket.cells[place] = cell
            self.size.bytes -= room_of(old)
            release(old)
            return element
        append(bucket, cell, digest & 255)
        self.count += 1
        if bucket.count > CROWDED and not self.keyed:
            scatter(self)
        if self.count > <Py_ssize_t>self.bucket_count * TARGET:
            split(self)
        return element

    cdef bint discard(self, Text key) noexcept:
        """Remove a key; whether it existed."""
        cdef Bucket *bucket = bucket_for(self, key)
        cdef uint32_t place = place_of(bucket, key, digest_of(key))
        if place == bucket.count:
            return False
        self.size.bytes -= room_of(element_at(bucket, place))
        release(element_at(bucket, place))
        self.count -= 1
        bucket.count -= 1
        memmove(bucket.cells + place, bucket.cells + place + 1, (bucket.count - place) * sizeof(uint64_t))
        memmove(tags_of(bucket) + place, tags_of(bucket) + place + 1, bucket.count - place)
        if bucket.capacity > 2 * bucket.count + 16:
            resize(self, bucket, bucket.count)
        if self.bucket_count > 1 and self.count < <Py_ssize_t>self.bucket_count * TARGET // 2:
            merge(self)
        return True

    cdef Element *relocate(self, Element *element) noexcept:
        """Let a shared element move, for its other owner. Returns its new address."""
        cdef Text key = key_of(element)
        cdef Bucket *bucket = bucket_for(self, key)
        cdef uint32_t place = place_of(bucket, key, digest_of(key))
        return move_element(bucket, place) if place < bucket.count and element_at(bucket, place) == element else element

    cdef Element *draw(self, object rng) except NULL:
        """A random element."""
        cdef uint32_t crc, mask
        cdef Py_ssize_t place
        cdef Bucket *bucket
        if not self.count:
            raise KeyError("there is no key to choose")
        random = rng.random
        while True:
            crc = <uint32_t>(<double>random() * 4294967296.0)
            mask = mask_of(self, crc)
            bucket = &self.buckets[crc & mask]
            place = <Py_ssize_t>(<double>random() * max(self.count / (mask + 1.0) * ROOM + 1, <double>bucket.count))
            if place < bucket.count:
                return element_at(bucket, place)
            if self.count < <Py_ssize_t>self.bucket_count * SPARSE:
                place, bucket = <Py_ssize_t>(<double>random() * self.count), self.buckets
                while place >= bucket.count:
                    place -= bucket.count
                    bucket += 1
                return element_at(bucket, place)

    cdef Element **gather(self, uint64_t *cursor, Py_ssize_t count, Py_ssize_t *size) except NULL:
        """The elements of a ``page`` and their number, in an array that the caller frees. The cursor is advanced."""
        cdef uint64_t mark = MARK if self.keyed else 0
        cdef uint32_t at = <uint32_t>cursor[0] if cursor[0] >> 32 == mark else 0
        cdef Element **found = NULL
        cdef Py_ssize_t room = 0, most
        size[0] = 0
        while found == NULL or (at and size[0] < count):
            most = size[0] + self.buckets[at & mask_of(self, at)].count
            if most >= room:
                room = 2 * most + 1
                larger = <Element **>PyMem_Realloc(found, room * sizeof(Element *))
                if larger == NULL:
                    PyMem_Free(found)
                    raise MemoryError
                found = larger
            size[0] += gather_bucket(self, &at, count - size[0], found + size[0])
        cursor[0] = at | mark << 32 if at else 0
        return found

    # ---- as a mapping

    def __len__(self):
        return self.count

    def __contains__(self, key):
        return self.find(text_of(key)) != NULL

    def __getitem__(self, key):
        value = self.get(key)
        if value is None:
            raise KeyError(key)
        return value

    def __setitem__(self, key, value):
        self.put(key, value)

    def __delitem__(self, key):
        if not self.discard(text_of(key)):
            raise KeyError(key)

    def get(self, key):
        cdef Element *element = self.find(text_of(key))
        return None if element == NULL else value_object(element)

    def put(self, key, value):
        cdef Py_ssize_t before = self.count
        cdef double number
        if value is True:
            self.store(text_of(key), AS_TRUE, Text(b"", 0))
        elif type(value) is bytes:
            self.store(text_of(key), AS_BYTES, text_of(value))
        else:
            number = value
            self.store(text_of(key), AS_FLOAT, Text(<char *>&number, sizeof(number)))
        return self.count > before

    def pop(self, key, default=None):
        value = self.get(key)
        return value if value is not None and self.discard(text_of(key)) else default

    def choose(self, rng):
        return bytes_of(key_of(self.draw(rng)))

    # ---- bucket by bucket

    def _keys_at(self, uint32_t index):
        return listed(self, index, True)

    def _values_at(self, uint32_t index):
        return listed(self, index, False)

    def _items_at(self, uint32_t index):
        return zip(listed(self, index, True), listed(self, index, False))

    def _empty_at(self, uint32_t index):
        if index < self.bucket_count:
            empty(self, &self.buckets[index])

    def __iter__(self):
        return chain.from_iterable(map(self._keys_at, range(self.bucket_count)))

    def keys(self):
        return iter(self)

    def values(self):
        return chain.from_iterable(map(self._values_at, range(self.bucket_count)))

    def items(self):
        return chain.from_iterable(map(self._items_at, range(self.bucket_count)))

    def take_apart(self):
        return map(self._empty_at, range(self.bucket_count))

    def page(self, cursor, count):
        cdef uint64_t after = cursor
        cdef Py_ssize_t size, place
        cdef Element **found = self.gather(&after, min(count, self.count + 1), &size)
        try:
            return after, {bytes_of(key_of(found[place])): value_object(found[place]) for place in range(size)}
        finally:
            PyMem_Free(found)

    def memory(self, samples):
        return self.size.bytes

    def compact(self, uint32_t cursor, /):
        cdef uint32_t index, place, end = min(cursor + MOVED_AT_ONCE, self.bucket_count)
        cdef Bucket *bucket
        if not cursor:
            self.buckets = <Bucket *>move_block(self.buckets)
        for index in range(cursor, end):
            bucket = &self.buckets[index]
            bucket.cells = <uint64_t *>move_block(bucket.cells)
            for place in range(bucket.count):
                if must_move(element_at(bucket, place)) and not element_at(bucket, place).flags & SHARED:
                    move_element(bucket, place)
        return end if end < self.bucket_count else 0

    def check(self):
        cdef uint32_t index, place
        cdef Py_ssize_t count = 0, size = OBJECT_SIZE + room_of(self.buckets)
        cdef Bucket *bucket
        cdef Element *element
        assert self.low < self.bucket_count <= 2 * self.low + 1
        for index in range(self.bucket_count):
            bucket = &self.buckets[index]
            assert bucket.count <= bucket.capacity
            for place in range(bucket.count):
                element = element_at(bucket, place)
                assert self.find(key_of(element)) == element
                size += room_of(element)
            size += room_of(bucket.cells) if bucket.capacity else 0
            count += bucket.count
        assert count == self.count and size == self.size.bytes


cdef int store_all(CompactBuckets held, CompactBuckets source) except -1:
    """Copy the elements of another collection, without making objects of them."""
    cdef uint32_t index, place
    cdef Element *element
    for index in range(source.bucket_count):
        prefetch_elements(&source.buckets[index])
        for place in range(source.buckets[index].count):
            element = element_at(&source.buckets[index], place)
            held.store(key_of(element), element.flags & ~SHARED, value_of(element))
    return 0


cdef list listed(CompactBuckets held, uint32_t index, bint keys):
    """The keys or else the values of a bucket, which may be gone by now."""
    cdef uint32_t place
    if index >= held.bucket_count:
        return []
    cdef Bucket *bucket = &held.buckets[index]
    prefetch_elements(bucket)
    return [
        bytes_of(key_of(element_at(bucket, place))) if keys else value_object(element_at(bucket, place))
        for place in range(bucket.count)
    ]
