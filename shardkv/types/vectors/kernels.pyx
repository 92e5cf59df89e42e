# cython: language_level=3, boundscheck=False, wraparound=False, cdivision=True, initializedcheck=False, annotation_typing=False
"""The inner loops of vector sets, compiled. Each matches its Python version exactly."""

from cpython cimport array
from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.math cimport fabsf, isinf, roundf, sqrtf
from libc.stdlib cimport calloc, free, malloc, realloc
from libc.string cimport memcpy, memset

import array

ctypedef unsigned long long uint64
ctypedef unsigned int uint32

cdef extern from *:
    """
    #if defined(__x86_64__) && defined(__GLIBC__) && defined(__GNUC__) && !defined(__clang__)
    #define FOR_EACH_PROCESSOR(...) __attribute__((optimize("O3"), target_clones(__VA_ARGS__, "default")))
    #else
    #define FOR_EACH_PROCESSOR(...)
    #endif

    FOR_EACH_PROCESSOR("avx2")
    static int product_of_bytes(const signed char *one, const signed char *other, int count) {
        int total = 0;
        for (int at = 0; at < count; at++) total += one[at] * other[at];
        return total;
    }

    FOR_EACH_PROCESSOR("popcnt")
    static long long differing_bits(const char *one, const char *other, long long words) {
        long long total = 0;
        for (long long at = 0; at < words; at++) {
            unsigned long long first, second;
            memcpy(&first, one + 8 * at, 8);
            memcpy(&second, other + 8 * at, 8);
            total += __builtin_popcountll(first ^ second);
        }
        return total;
    }
    """
    int product_of_bytes(const signed char *, const signed char *, int) noexcept nogil
    long long differing_bits(const char *, const char *, long long) noexcept nogil

cdef enum:
    FLOATS = 0
    BYTES = 1
    BITS = 2
    #: This many byte products can be summed without overflowing 31 bits.
    PORTION = 65536

cdef float TOP = 127

# ---- codes (codes.py)


cdef array.array new_singles(Py_ssize_t count):
    return array.clone(TEMPLATE, count, False)


cdef array.array TEMPLATE = array.array("f")


def encode(array.array vector, int coding):
    """The data, scale and length of the code of a vector."""
    cdef Py_ssize_t count = len(vector), at = 0
    cdef array.array unit = new_singles(count)
    cdef float *numbers = unit.data.as_floats
    cdef float length = 0, scale = 0, by
    cdef char *out
    memcpy(numbers, vector.data.as_floats, count * sizeof(float))
    while at + 3 < count:
        length += (
            numbers[at] * numbers[at] + numbers[at + 1] * numbers[at + 1]
            + numbers[at + 2] * numbers[at + 2] + numbers[at + 3] * numbers[at + 3]
        )
        at += 4
    while at < count:
        length += numbers[at] * numbers[at]
        at += 1
    length = sqrtf(length)
    if length != 0:
        for at in range(count):
            numbers[at] /= length
    else:
        length = 1
    if coding == FLOATS:
        return PyBytes_FromStringAndSize(<char *>numbers, count * sizeof(float)), 0.0, <double>length
    if coding == BITS:
        data = bytes((count + 63) // 64 * 8)
        out = PyBytes_AS_STRING(data)
        for at in range(count):
            if numbers[at] > 0:
                out[at >> 3] |= <char>(1 << (at & 7))
        return data, 0.0, <double>length
    for at in range(count):
        if fabsf(numbers[at]) > scale:
            scale = fabsf(numbers[at])
    by = TOP / scale if scale != 0 else <float>0.0
    if by == 0 or isinf(by):
        return bytes(count), 0.0, <double>length
    data = PyBytes_FromStringAndSize(NULL, count)
    out = PyBytes_AS_STRING(data)
    for at in range(count):
        out[at] = <char><int>roundf(numbers[at] * by)
    return data, <double>scale, <double>length


def project(bytes weights, array.array vector):
    """Reduce a vector's dimension by multiplying it with the weight matrix."""
    cdef Py_ssize_t count = len(vector), rows = len(weights) // (4 * count), row, at
    cdef array.array made = new_singles(rows)
    cdef const float *by = <const float *>PyBytes_AS_STRING(weights)
    cdef const float *numbers = vector.data.as_floats
    cdef float total
    for row in range(rows):
        total = 0
        for at in range(count):
            total += by[at] * numbers[at]
        made.data.as_floats[row] = total
        by += count
    return made


# ---- distances (search.py)

cdef struct Space:
    const char *data
    const float *scales
    Py_ssize_t size
    Py_ssize_t dimension
    int coding

cdef struct Query:
    const char *data
    float scale

cdef struct Near:
    float distance
    uint32 place


cdef Space space_of(object points):
    cdef Space space
    cdef array.array scales = points.scales
    space.data = PyByteArray_AS_STRING(points.data)
    space.scales = scales.data.as_floats
    space.size = points.size
    space.dimension = points.dimension
    space.coding = points.coding
    return space


cdef float product_of_floats(const float *one, const float *other, Py_ssize_t count) noexcept nogil:
    cdef float first = 0, second = 0
    cdef Py_ssize_t at = 0
    while at + 7 < count:
        first += (
            one[at] * other[at] + one[at + 1] * other[at + 1]
            + one[at + 2] * other[at + 2] + one[at + 3] * other[at + 3]
        )
        second += (
            one[at + 4] * other[at + 4] + one[at + 5] * other[at + 5]
            + one[at + 6] * other[at + 6] + one[at + 7] * other[at + 7]
        )
        at += 8
    while at < count:
        first += one[at] * other[at]
        at += 1
    return first + second


cdef float between(const Space *space, Query query, uint32 place) noexcept nogil:
    cdef const char *other = space.data + place * space.size
    cdef float distance, scale
    cdef Py_ssize_t at = 0
    cdef long long whole = 0
    if space.coding == BITS:
        return <float>(2 * differing_bits(query.data, other, space.size // 8)) / <float>space.dimension
    if space.coding == FLOATS:
        distance = 1 - product_of_floats(<const float *>query.data, <const float *>other, space.dimension)
        return distance if distance == distance else 2
    if query.scale == 0 or space.scales[place] == 0:
        return 1
    while at < space.size:
        whole += product_of_bytes(
            <const signed char *>query.data + at, <const signed char *>other + at, min(space.size - at, PORTION)
        )
        at += PORTION
    scale = (query.scale / TOP) * (space.scales[place] / TOP)
    distance = 1 - <float>whole * scale
    return 0 if distance < 0 else distance if distance <= 2 else 2


cdef inline Query query_at(const Space *space, uint32 place) noexcept nogil:
    cdef Query query
    query.data = space.data + place * space.size
    query.scale = space.scales[place]
    return query


def distances(points, query, places):
    """The distances from a vector to those at the given places."""
    cdef Space space = space_of(points)
    cdef Query wanted
    cdef bytes data = query[0]
    wanted.data = PyBytes_AS_STRING(data)
    wanted.scale = query[1]
    return [between(&space, wanted, place) for place in places]


def choose(points, found, Py_ssize_t most):
    """Select neighbours that lie in different directions, nearest first."""
    cdef Space space = space_of(points)
    cdef list chosen = []
    cdef uint32 *taken = <uint32 *>malloc((min(most, len(found)) or 1) * sizeof(uint32))
    cdef Py_ssize_t count = 0, at
    cdef float distance
    cdef uint32 place
    cdef Query other
    if taken == NULL:
        raise MemoryError
    for pair in found:
        if count == most:
            break
        distance, place = pair
        other = query_at(&space, place)
        at = 0
        while at < count and between(&space, other, taken[at]) >= distance:
            at += 1
        if at == count:
            taken[count] = place
            count += 1
            chosen.append(pair)
    free(taken)
    return chosen


def sound(list links):
    """Whether all links are unique, bidirectional and not self-links."""
    cdef Py_ssize_t place, at, back, layer
    cdef tuple layers, others
    cdef array.array near, theirs
    cdef uint32 other
    for place in range(len(links)):
        layers = links[place]
        for layer in range(len(layers)):
            near = layers[layer]
            for at in range(len(near)):
                other = near.data.as_uints[at]
                others = links[other]
                if other == place or layer >= len(others):
                    return False
                for back in range(at):
                    if near.data.as_uints[back] == other:
                        return False
                theirs = others[layer]
                back = len(theirs) - 1
                while back >= 0 and theirs.data.as_uints[back] != place:
                    back -= 1
                if back < 0:
                    return False
    return True


# ---- the search

cdef struct Heap:
    Near *items
    Py_ssize_t count
    Py_ssize_t room
    bint far  #: the farthest is first, else the nearest


cdef inline bint before(const Heap *heap, Near one, Near other) noexcept nogil:
    if one.distance != other.distance:
        return (one.distance > other.distance) == heap.far
    return (one.place > other.place) == heap.far


cdef bint push(Heap *heap, Near item) noexcept nogil:
    """Returns False if allocation fails."""
    cdef Py_ssize_t at = heap.count, above
    cdef Near *more
    if at == heap.room:
        more = <Near *>realloc(heap.items, 2 * heap.room * sizeof(Near))
        if more == NULL:
            return False
        heap.items = more
        heap.room *= 2
    heap.count += 1
    while at:
        above = (at - 1) >> 1
        if not before(heap, item, heap.items[above]):
            break
        heap.items[at] = heap.items[above]
        at = above
    heap.items[at] = item
    return True


cdef Near pop(Heap *heap) noexcept nogil:
    """Pop the top item. The heap must not be empty."""
    cdef Near first = heap.items[0], last
    cdef Py_ssize_t at = 0, below
    heap.count -= 1
    last = heap.items[heap.count]
    while True:
        below = 2 * at + 1
        if below >= heap.count:
            break
        if below + 1 < heap.count and before(heap, heap.items[below + 1], heap.items[below]):
            below += 1
        if not before(heap, heap.items[below], last):
            break
        heap.items[at] = heap.items[below]
        at = below
    heap.items[at] = last
    return first


def search(points, list links, query, uint32 entry, Py_ssize_t layer, Py_ssize_t width, accept=None, Py_ssize_t effort=0):
    """Search one layer for the nearest vectors, nearest first."""
    cdef Space space = space_of(points)
    cdef Query wanted
    cdef bytes data = query[0]
    cdef Heap ahead, found
    cdef char *seen = <char *>calloc(len(links) // 8 + 1, 1)
    cdef list made = []
    cdef Py_ssize_t steps = 1, at, count
    cdef Near current, other
    cdef array.array places
    cdef const uint32 *near
    cdef bint full
    wanted.data = PyBytes_AS_STRING(data)
    wanted.scale = query[1]
    ahead.far, found.far = False, True
    ahead.count = found.count = 0
    ahead.room = found.room = 64
    ahead.items = <Near *>malloc(ahead.room * sizeof(Near))
    found.items = <Near *>malloc(found.room * sizeof(Near))
    try:
        if seen == NULL or ahead.items == NULL or found.items == NULL:
            raise MemoryError
        current.place = entry
        current.distance = between(&space, wanted, entry)
        seen[entry >> 3] |= <char>(1 << (entry & 7))
        push(&ahead, current)
        if accept is None or accept(entry):
            push(&found, current)
        while ahead.count and (accept is None or steps < effort):
            current = pop(&ahead)
            steps += 1
            if found.count == width and before(&found, current, found.items[0]):
                break
            places = <array.array>(<tuple>links[current.place])[layer]
            near = places.data.as_uints
            count = len(places)
            for at in range(count):
                other.place = near[at]
                if seen[other.place >> 3] & (1 << (other.place & 7)):
                    continue
                seen[other.place >> 3] |= <char>(1 << (other.place & 7))
                other.distance = between(&space, wanted, other.place)
                full = found.count == width
                if full and other.distance >= found.items[0].distance:
                    continue
                if not push(&ahead, other):
                    raise MemoryError
                if accept is None or accept(other.place):
                    if full:
                        pop(&found)
                    if not push(&found, other):
                        raise MemoryError
        while found.count:
            current = pop(&found)
            made.append((<double>current.distance, current.place))
    finally:
        free(seen)
        free(ahead.items)
        free(found.items)
    made.reverse()
    return made
