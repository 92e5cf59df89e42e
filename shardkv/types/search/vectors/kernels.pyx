"""``PlainSpace`` of space.py, compiled."""

cimport cython
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from libc.math cimport INFINITY, sqrt
from libc.stdint cimport uint16_t, uint32_t
from libc.string cimport memcpy, memset

cdef extern from *:
    r"""
    #include <stdint.h>
    #include <string.h>
    #include <sys/mman.h>
    #if defined(__x86_64__) && defined(__GLIBC__) && defined(__GNUC__) && !defined(__clang__)
    #define VECTORIZED __attribute__((optimize("O3"), target_clones("avx2", "default")))
    #else
    #define VECTORIZED
    #endif

    static inline float from_bits(uint32_t bits) { float number; memcpy(&number, &bits, 4); return number; }
    static inline float from_bfloat(uint16_t half) { return from_bits((uint32_t)half << 16); }
    static inline float from_half(uint16_t half) {
        /* The product moves the exponent to the bias of a float; infinity and NaN get all its bits. */
        uint32_t special = (half & 0x7C00) == 0x7C00 ? 0x7F800000u : 0;
        return from_bits((uint32_t)(half & 0x8000) << 16 | (uint32_t)(half & 0x7FFF) << 13 | special) * 0x1p112f;
    }

    /* Sixteen independent sums, so that the compiler can use SIMD without reordering additions. */
    #define SUM(name, stored, wide, widen, term) \
        VECTORIZED static double name(const char *first, const char *second, Py_ssize_t size) { \
            const stored *one = (const stored *)first, *other = (const stored *)second; \
            Py_ssize_t count = size / sizeof(stored), at = 0; \
            wide sums[16] = {0}, rest = 0; \
            for (; at + 16 <= count; at += 16) { \
                _Pragma("GCC unroll 2") \
                for (int lane = 0; lane < 16; lane++) { \
                    wide a = widen(one[at + lane]), b = widen(other[at + lane]); \
                    sums[lane] += term; \
                } \
            } \
            for (; at < count; at++) { wide a = widen(one[at]), b = widen(other[at]); rest += term; } \
            for (int lane = 0; lane < 4; lane++) \
                rest += (sums[lane] + sums[lane + 8]) + (sums[lane + 4] + sums[lane + 12]); \
            return rest; \
        }
    #define SUMS(name, stored, wide, widen) \
        SUM(squares_##name, stored, wide, widen, (a - b) * (a - b)) SUM(products_##name, stored, wide, widen, a * b)
    SUMS(f32, float, float, (float))
    SUMS(f64, double, double, (double))
    SUMS(bf16, uint16_t, float, from_bfloat)
    SUMS(f16, uint16_t, float, from_half)
    SUMS(i8, int8_t, float, (float))
    SUMS(u8, uint8_t, float, (float))

    /* Memory that costs nothing until it is written. Huge pages spare a walk most address translations. Vectors never
       change, so a fork does not make them expensive. ``plain`` bytes at the start keep a small index small. */
    static char *map_segment(size_t size, size_t plain) {
        char *data = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANON, -1, 0);
        if (data == MAP_FAILED) return NULL;
    #ifdef MADV_HUGEPAGE
        madvise(data + plain, size - plain, MADV_HUGEPAGE);
    #endif
        return data;
    }

    static inline void prefetch_bytes(const char *data, Py_ssize_t size) {
        for (Py_ssize_t at = 0; at <= size; at += 64) {
            __builtin_prefetch(data + at);
            __asm__ __volatile__("");  /* GCC drops a loop that only prefetches */
        }
    }

    typedef double (*Sum)(const char *, const char *, Py_ssize_t);
    static Sum sum_for(int element, int squares) {
        switch (element) {
            case 0: return squares ? squares_f32 : products_f32;
            case 1: return squares ? squares_f64 : products_f64;
            case 2: return squares ? squares_bf16 : products_bf16;
            case 3: return squares ? squares_f16 : products_f16;
            case 4: return squares ? squares_i8 : products_i8;
            default: return squares ? squares_u8 : products_u8;
        }
    }
    """
    ctypedef double (*Sum)(const char *, const char *, Py_ssize_t) noexcept nogil
    Sum sum_for(int element, bint squares) noexcept
    char *map_segment(size_t size, size_t plain) noexcept
    int munmap(void *, size_t) noexcept
    void prefetch_bytes(const char *, Py_ssize_t) noexcept

cdef enum:
    L2 = 0
    COSINE = 2
    FLOAT64 = 1
    SEGMENT_BYTES = 1 << 23  # at least
    HUGE_PAGE = 1 << 21
    AHEAD = 4  # vectors that are fetched while one is compared

cdef struct Near:
    double distance
    long long slot

cdef struct Query:
    const char *data
    double scale

cdef struct Buffer:
    char *data
    Py_ssize_t used
    Py_ssize_t room


cdef char *extend(Buffer *buffer, Py_ssize_t size) except NULL:
    """The address of ``size`` more bytes at the end."""
    cdef Py_ssize_t needed = buffer.used + size
    cdef char *grown
    if needed > buffer.room:
        grown = <char *>PyMem_Realloc(buffer.data, needed + needed // 4)
        if grown == NULL:
            raise MemoryError
        buffer.data, buffer.room = grown, needed + needed // 4
    buffer.used = needed
    return buffer.data + needed - size


# ---- a buffer as a heap of Near, the largest first

cdef inline Py_ssize_t length(const Buffer *heap) noexcept:
    return heap.used // sizeof(Near)


cdef inline Near top(const Buffer *heap) noexcept:
    return (<Near *>heap.data)[0]


cdef inline bint larger(Near one, Near other) noexcept:
    return one.distance > other.distance or (one.distance == other.distance and one.slot > other.slot)


cdef int push(Buffer *heap, Near item) except -1:
    cdef Py_ssize_t at = length(heap)
    extend(heap, sizeof(Near))
    cdef Near *items = <Near *>heap.data
    while at and larger(item, items[(at - 1) >> 1]):
        items[at] = items[(at - 1) >> 1]
        at = (at - 1) >> 1
    items[at] = item
    return 0


cdef Near pop(Buffer *heap) noexcept:
    cdef Near *items = <Near *>heap.data
    heap.used -= sizeof(Near)
    cdef Py_ssize_t count = length(heap), at = 0, child = 1
    cdef Near first = items[0], last = items[count]
    while child < count:
        child += child + 1 < count and larger(items[child + 1], items[child])
        if not larger(items[child], last):
            break
        items[at] = items[child]
        at, child = child, 2 * child + 1
    items[at] = last
    return first


cdef list ascending(Buffer *heap):
    cdef list found = []
    cdef Near near
    while heap.used:
        near = pop(heap)
        found.append((near.distance, near.slot))
    found.reverse()
    return found


@cython.final
cdef class Space:
    """See PlainSpace. A node's links are, for each layer, their count followed by room for the most that it may have."""

    cdef Buffer segments  # addresses, each of ``1 << bits`` vectors
    cdef Buffer scales, links, starts, visits, ahead, best, fresh
    cdef Py_ssize_t size, degree, count
    cdef int element, metric, bits
    cdef uint16_t visit  # marks the nodes that the current walk has seen
    cdef Sum sum

    def __cinit__(self, int element, int metric, Py_ssize_t size, Py_ssize_t degree):
        self.element, self.metric, self.size, self.degree = element, metric, size, degree
        self.sum = sum_for(element, metric == L2)
        while max(size, 1) << self.bits < SEGMENT_BYTES:
            self.bits += 1

    def __dealloc__(self):
        cdef size_t at
        for at in range(self.segments.used // sizeof(char *)):
            munmap((<char **>self.segments.data)[at], self.size << self.bits)
        PyMem_Free(self.segments.data)
        PyMem_Free(self.scales.data)
        PyMem_Free(self.links.data)
        PyMem_Free(self.starts.data)
        PyMem_Free(self.visits.data)
        PyMem_Free(self.ahead.data)
        PyMem_Free(self.best.data)
        PyMem_Free(self.fresh.data)

    cdef Query query_of(self, bytes blob) except *:
        if len(blob) != self.size:
            raise ValueError("a vector of the wrong size")
        cdef const char *data = blob
        return Query(data, 1 / sqrt(self.sum(data, data, self.size)) if self.metric == COSINE else 1)

    cdef inline char *address(self, Py_ssize_t slot) noexcept:
        return (<char **>self.segments.data)[slot >> self.bits] + (slot & (1 << self.bits) - 1) * self.size

    cdef inline Query query_at(self, Py_ssize_t slot) noexcept:
        return Query(self.address(slot), (<double *>self.scales.data)[slot])

    cdef inline Py_ssize_t checked(self, Py_ssize_t slot) except -1:
        if not 0 <= slot < self.count:
            raise IndexError(slot)
        return slot

    cdef inline double measure(self, Query query, Py_ssize_t slot) noexcept:
        cdef double found = self.sum(query.data, self.address(slot), self.size)
        if self.metric == COSINE:
            found *= query.scale * (<double *>self.scales.data)[slot]
        if self.metric != L2:
            found = 1 - found if self.element == FLOAT64 else <double><float>(1 - <double><float>found)
        return found if found == found else INFINITY

    cdef inline void prefetch(self, Py_ssize_t slot) noexcept:
        prefetch_bytes(self.address(slot), min(self.size, 512) - 1)
        prefetch_bytes(self.scales.data + slot * sizeof(double), 0)

    cdef inline uint32_t *links_of(self, Py_ssize_t slot, Py_ssize_t layer) noexcept:
        cdef uint32_t *first = <uint32_t *>(self.links.data + (<Py_ssize_t *>self.starts.data)[slot])
        return first + (self.degree + layer * (self.degree + 1) if layer else 0)

    def append(self, bytes blob not None):
        cdef Query query = self.query_of(blob)
        cdef char *segment
        if self.count >> self.bits == self.segments.used // sizeof(char *):
            segment = map_segment(self.size << self.bits, 0 if self.count else HUGE_PAGE)
            if segment == NULL:
                raise MemoryError
            memcpy(extend(&self.segments, sizeof(char *)), &segment, sizeof(char *))
        memcpy(self.address(self.count), query.data, self.size)
        memcpy(extend(&self.scales, sizeof(double)), &query.scale, sizeof(double))
        self.count += 1

    def vector(self, Py_ssize_t slot):
        return self.query_at(self.checked(slot)).data[:self.size]

    def scan(self, bytes blob not None, const uint32_t[::1] slots, Py_ssize_t most, double bound):
        cdef Query query = self.query_of(blob)
        cdef Py_ssize_t at
        cdef double distance
        self.best.used = 0
        for at in range(slots.shape[0] if most > 0 else 0):
            if at + AHEAD < slots.shape[0]:
                self.prefetch(self.checked(slots[at + AHEAD]))
            distance = self.measure(query, self.checked(slots[at]))
            if distance <= bound:
                push(&self.best, Near(distance, slots[at]))
                if length(&self.best) > most:
                    bound = pop(&self.best).distance
        return ascending(&self.best)

    def add_node(self, Py_ssize_t level):
        cdef Py_ssize_t size = (self.degree + (level + 1) * (self.degree + 1)) * sizeof(uint32_t)
        memcpy(extend(&self.starts, sizeof(Py_ssize_t)), &self.links.used, sizeof(Py_ssize_t))
        memset(extend(&self.links, size), 0, size)
        memset(extend(&self.visits, sizeof(uint16_t)), 0, sizeof(uint16_t))

    def walk(self, bytes blob not None, Py_ssize_t entry, Py_ssize_t layer, Py_ssize_t width):
        self.forget_visits()
        self.explore(self.query_of(blob), entry, layer, width)
        return ascending(&self.best)

    def descend(self, bytes blob not None, Py_ssize_t entry, Py_ssize_t start, Py_ssize_t layer):
        cdef Query query = self.query_of(blob)
        cdef Py_ssize_t above
        self.forget_visits()  # only once: a node that lost on one layer cannot win on the next
        for above in range(start, layer, -1):
            self.explore(query, entry, above, 1)
            entry = top(&self.best).slot
        return entry

    cdef void forget_visits(self) noexcept:
        self.visit += 1
        if not self.visit:
            memset(self.visits.data, 0, self.visits.used)
            self.visit = 1

    cdef int explore(self, Query query, Py_ssize_t entry, Py_ssize_t layer, Py_ssize_t width) except -1:
        """Leaves the result of ``walk`` in ``best``."""
        self.fresh.used = 0
        cdef uint32_t *fresh = <uint32_t *>extend(&self.fresh, (2 * self.degree + 1) * sizeof(uint32_t))
        cdef Py_ssize_t count
        cdef uint16_t *visits = <uint16_t *>self.visits.data
        cdef uint32_t *links
        cdef Py_ssize_t at
        cdef Near current
        self.ahead.used = self.best.used = 0
        self.consider(query, self.checked(entry), width)
        while self.ahead.used:
            current = pop(&self.ahead)  # negated, so that the nearest is first
            if -current.distance > top(&self.best).distance:
                break
            links = self.links_of(-current.slot, layer)
            if self.ahead.used:
                prefetch_bytes(<char *>self.links_of(-top(&self.ahead).slot, layer), 128)
            count = 0
            for at in range(1, links[0] + 1):
                fresh[count] = links[at]
                count += visits[links[at]] != self.visit
            for at in range(count):  # the first byte of each, so that all addresses are translated at once
                prefetch_bytes(self.address(fresh[at]), 0)
            for at in range(-AHEAD, count):
                if at + AHEAD < count:
                    self.prefetch(fresh[at + AHEAD])
                if at >= 0:
                    self.consider(query, fresh[at], width)
        return 0

    cdef inline int consider(self, Query query, Py_ssize_t slot, Py_ssize_t width) except -1:
        cdef double distance = self.measure(query, slot)
        (<uint16_t *>self.visits.data)[slot] = self.visit
        if self.best.used and length(&self.best) >= width:
            if distance >= top(&self.best).distance:
                return 0
            pop(&self.best)
        prefetch_bytes(self.starts.data + slot * sizeof(Py_ssize_t), 0)
        push(&self.best, Near(distance, slot))
        return push(&self.ahead, Near(-distance, -slot))

    def connect(self, Py_ssize_t slot, Py_ssize_t layer, list found not None):
        cdef uint32_t *mine = self.links_of(self.checked(slot), layer)
        cdef Py_ssize_t at
        for distance, other in found:
            if mine[0] == self.degree:
                break
            self.link_if_diverse(mine, self.checked(other), distance)
        for at in range(1, mine[0] + 1):
            self.link_back(mine[at], slot, layer)

    cdef int link_back(self, Py_ssize_t slot, Py_ssize_t new, Py_ssize_t layer) except -1:
        cdef uint32_t *links = self.links_of(slot, layer)
        cdef Py_ssize_t room = self.degree if layer else 2 * self.degree, at, other
        cdef Near near
        if links[0] < room:
            links[0] += 1
            links[links[0]] = new
            return 0
        self.ahead.used = 0
        for at in range(room + 1):
            other = links[at] if at else new
            push(&self.ahead, Near(-self.measure(self.query_at(slot), other), -other))
        links[0] = 0
        while self.ahead.used and links[0] < room:
            near = pop(&self.ahead)
            self.link_if_diverse(links, -near.slot, -near.distance)
        return 0

    cdef void link_if_diverse(self, uint32_t *links, Py_ssize_t slot, double distance) noexcept:
        cdef Query candidate = self.query_at(slot)
        cdef Py_ssize_t at
        for at in range(1, links[0] + 1):
            if self.measure(candidate, links[at]) < distance:
                return
        links[0] += 1
        links[links[0]] = slot
