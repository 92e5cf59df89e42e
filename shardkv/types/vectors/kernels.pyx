"""The inner loops of vector sets, compiled. Each matches its Python version exactly."""

from cpython cimport array
from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.math cimport fabsf, isinf, roundf, sqrtf
from libc.stdlib cimport calloc, free, malloc, realloc
from libc.string cimport memchr, memcmp, memcpy, memset, strncmp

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


# ---- fields of JSON attributes (json_fields.py)

ctypedef const unsigned char *Text  #: in a ``bytes`` object, so a zero byte follows its end

cdef enum:
    MAX_DEPTH = 128  #: as in ``json_fields``

cdef object INVALID = object()


cdef inline Text past_space(Text at) noexcept:
    while at[0] == c" " or c"\t" <= at[0] <= c"\r":
        at += 1
    return at


cdef inline Text past_number(Text at) noexcept:
    while at[0] in b"0123456789+.eE-":
        at += 1
    return at


cdef Text past_string(Text at, Text end) noexcept:
    """NULL if there is no whole string."""
    if at[0] != c'"':
        return NULL
    at += 1
    while at < end and at[0] != c'"':
        at += 2 if at[0] == c"\\" else 1
    return at + 1 if at < end else NULL


cdef inline int word_size(Text at) noexcept:
    """Of true, false or null; 0 for anything else."""
    if not strncmp(<char *>at, b"true", 4) or not strncmp(<char *>at, b"null", 4):
        return 4
    return 0 if strncmp(<char *>at, b"false", 5) else 5


cdef Text past_value(Text at, Text end) noexcept:
    """NULL if there is none."""
    cdef unsigned char first = at[0]
    cdef Py_ssize_t depth = 0
    if first == c'"':
        return past_string(at, end)
    if first not in b"[{":
        if word_size(at):
            return at + word_size(at)
        return past_number(at) if past_number(at) > at else NULL
    while at != NULL and at < end:
        if at[0] == c'"':
            at = past_string(at, end)
            continue
        depth += (at[0] == first) - (at[0] == first + 2)
        at += 1
        if not depth:
            return at
    return NULL


cdef bytes unescaped(bytes text):
    cdef bytearray out = bytearray()
    cdef bint escaped = False
    cdef unsigned char byte
    for byte in text:
        if escaped:
            out.append(c"\n" if byte == c"n" else c"\r" if byte == c"r" else c"\t" if byte == c"t" else byte)
        elif byte != c"\\":
            out.append(byte)
        escaped = not escaped and byte == c"\\"
    return bytes(out)


cdef object read_value(Text *place, Text end, int depth):
    """The value there, or INVALID. Moves ``place`` behind it."""
    cdef Text at = past_space(place[0]), after = at + word_size(at)
    if at[0] == c"[":
        place[0] = at + 1
        return read_list(place, end, depth + 1)
    if after > at:
        place[0] = after
        if after < end and after[0] not in b" \t\n\v\f\r,]}":
            return INVALID
        return None if at[0] == c"n" else 1.0 if at[0] == c"t" else 0.0
    if at[0] == c'"':
        after = place[0] = past_string(at, end)
        if after == NULL:
            return INVALID
        text = (<char *>at)[1 : after - at - 1]
        return unescaped(text) if memchr(at, c"\\", after - at) != NULL else text
    if at[0] not in b"0123456789+-":
        return INVALID
    after = place[0] = past_number(at)
    try:
        return float(<object>(<char *>at)[: after - at])
    except ValueError:
        return INVALID


cdef object read_list(Text *place, Text end, int depth):
    cdef list items = []
    if depth > MAX_DEPTH:
        return INVALID
    place[0] = past_space(place[0])
    while items or place[0][0] != c"]":
        item = read_value(place, end, depth)
        if item is INVALID:
            return INVALID
        items.append(item)
        place[0] = past_space(place[0])
        if place[0][0] == c"]":
            break
        if place[0][0] != c",":
            return INVALID
        place[0] += 1
    place[0] += 1
    return tuple(items)


def field(bytes text not None, bytes name not None):
    cdef Text start = <Text>PyBytes_AS_STRING(text), end = start + len(text), at = past_space(start), after
    cdef unsigned char before = c"{"
    while at[0] == before:
        start = past_space(at + 1)
        after = past_string(start, end)
        if after == NULL or past_space(after)[0] != c":":
            break
        at = past_space(past_space(after) + 1)
        if after - start - 2 == len(name) and not memcmp(start + 1, PyBytes_AS_STRING(name), len(name)):
            value = read_value(&at, end, 0)
            return None if value is INVALID else (value,)
        at = past_value(at, end)
        if at == NULL:
            break
        at, before = past_space(at), c","
    return None


# ---- filters (filters.py)

cdef enum:  # ``filters.Code``
    CONSTANT, FIELD, NOT, AND, OR, EQUAL, UNEQUAL, LESS, AT_MOST, GREATER, AT_LEAST, PLUS, MINUS, TIMES, OTHER

cdef object YES = 1.0, NO = 0.0


cdef inline bint is_true(object value) except -1:
    if type(value) is float:
        return <double>value != 0
    return value is not None and (type(value) is not bytes or len(<bytes>value) > 0)


cdef object of_numbers(int code, double one, double other):
    if code >= PLUS:
        return one + other if code == PLUS else one - other if code == MINUS else one * other
    if code == EQUAL or code == UNEQUAL:
        return YES if (one == other) == (code == EQUAL) else NO
    if code == LESS or code == AT_MOST:
        return YES if one < other or (code == AT_MOST and one == other) else NO
    return YES if one > other or (code == AT_LEAST and one == other) else NO


def evaluate(bytes codes not None, list arguments not None, list fields not None):
    """Common operators are computed here for common operands; the rest call the operator's function."""
    cdef list held = []
    cdef Py_ssize_t step
    cdef unsigned char code
    for step in range(len(codes)):
        code = codes[step]
        if code == CONSTANT or code == FIELD:
            held.append(arguments[step] if code == CONSTANT else fields[<Py_ssize_t>arguments[step]])
            continue
        other = held.pop()
        if code == NOT:
            held.append(NO if is_true(other) else YES)
            continue
        one = held.pop()
        if code == AND:
            held.append(YES if is_true(one) and is_true(other) else NO)
        elif code == OR:
            held.append(YES if is_true(one) or is_true(other) else NO)
        elif code != OTHER and type(one) is float and type(other) is float:
            held.append(of_numbers(code, one, other))
        elif code <= UNEQUAL and type(one) is bytes and type(other) is bytes:
            held.append(YES if (<bytes>one == <bytes>other) == (code == EQUAL) else NO)
        else:
            held.append(arguments[step](one, other))
    return is_true(held[0])
