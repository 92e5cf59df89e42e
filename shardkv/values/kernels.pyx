"""Inner loops of values, compiled. Each matches its Python version exactly."""

from cpython.array cimport array
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_CheckExact, PyByteArray_GET_SIZE
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.math cimport INFINITY, asin, cos, fabs, floor, isfinite, sin, sqrt
from libc.stdlib cimport free, malloc
from libc.string cimport memcpy, memset

from .bit_fields cimport read_field, write_field

ctypedef unsigned long long uint64
ctypedef const unsigned char *Text

cdef extern from *:
    """
    #define zeros_at_the_end __builtin_ctzll

    #define COUNT_IN_WORDS(name) \\
        static Py_ssize_t name(const char *text, Py_ssize_t size) { \\
            Py_ssize_t total = 0; \\
            unsigned long long word; \\
            for (; size >= 8; text += 8, size -= 8) memcpy(&word, text, 8), total += __builtin_popcountll(word); \\
            while (size--) total += __builtin_popcount((unsigned char)*text++); \\
            return total; \\
        }
    COUNT_IN_WORDS(count_portably)
    #ifdef __x86_64__  /* POPCNT is not in its baseline */
    __attribute__((target("popcnt"))) COUNT_IN_WORDS(count_by_instruction)
    #define count_ones (__builtin_cpu_supports("popcnt") ? count_by_instruction : count_portably)
    #else
    #define count_ones count_portably
    #endif
    """
    Py_ssize_t count_ones(const char *text, Py_ssize_t size) noexcept
    int zeros_at_the_end(uint64) noexcept nogil

# ---- geohashes (geohash.py, geo.py)

cdef double PI = 3.141592653589793
cdef double RADIAN = PI / 180.0
cdef double EARTH_RADIUS = 6372797.560856
cdef double HALF_EQUATOR = 20037726.37
cdef double SLACK = 1 + 1e-9
cdef double WEST = -180.0, EAST = 180.0, SOUTH = -85.05112878, NORTH = 85.05112878
cdef double WIDTH = EAST - WEST, HEIGHT = NORTH - SOUTH
cdef double COUNT = 67108864.0  #: of places on either axis, 2 ** 26
cdef double END = 4503599627370496.0  #: 2 ** 52
cdef uint64 LATITUDE_BITS = 0x5555555555555555ULL
cdef uint64 LONGITUDE_BITS = 0xAAAAAAAAAAAAAAAAULL

cdef enum:
    STEPS = 26
    AROUND = 9

cdef int *EASTWARD = [0, 0, 0, 1, -1, 1, -1, 1, -1]
cdef int *NORTHWARD = [0, 1, -1, 0, 0, 1, 1, -1, -1]

cdef struct Area:
    double west, east, south, north


cdef inline uint64 squash(uint64 bits) noexcept nogil:
    """Every other bit, the lowest first."""
    bits &= 0x5555555555555555ULL
    bits = (bits | bits >> 1) & 0x3333333333333333ULL
    bits = (bits | bits >> 2) & 0x0F0F0F0F0F0F0F0FULL
    bits = (bits | bits >> 4) & 0x00FF00FF00FF00FFULL
    bits = (bits | bits >> 8) & 0x0000FFFF0000FFFFULL
    return (bits | bits >> 16) & 0x00000000FFFFFFFFULL


cdef inline uint64 spread(uint64 bits) noexcept nogil:
    """The inverse: a gap before each bit."""
    bits = (bits | bits << 16) & 0x0000FFFF0000FFFFULL
    bits = (bits | bits << 8) & 0x00FF00FF00FF00FFULL
    bits = (bits | bits << 4) & 0x0F0F0F0F0F0F0F0FULL
    bits = (bits | bits << 2) & 0x3333333333333333ULL
    return (bits | bits << 1) & 0x5555555555555555ULL


cdef void locate(double score, double *longitude, double *latitude) noexcept nogil:
    """The centre of a score's cell. The score must be a valid geohash."""
    cdef uint64 bits = <uint64>score
    cdef double east = <double>squash(bits >> 1), north = <double>squash(bits)
    longitude[0] = (WEST + east / COUNT * WIDTH + (WEST + (east + 1) / COUNT * WIDTH)) / 2
    latitude[0] = (SOUTH + north / COUNT * HEIGHT + (SOUTH + (north + 1) / COUNT * HEIGHT)) / 2


def middle(double score):
    """The point of a score that is a hash."""
    cdef double longitude, latitude
    locate(score, &longitude, &latitude)
    return longitude, latitude


cdef inline double away_from(double x, double y, double east, double north, double shrink, double farthest) noexcept:
    """A point's distance from a center in radians; infinite if it is farther north or south than ``farthest``."""
    cdef double parallel = y * RADIAN
    if fabs(parallel - north) > farthest:
        return INFINITY
    cdef double across = sin((x * RADIAN - east) / 2)
    if across == 0.0:
        return EARTH_RADIUS * fabs(parallel - north)
    cdef double along = sin((parallel - north) / 2)
    cdef double share = sqrt(along * along + shrink * cos(parallel) * across * across)
    return 2.0 * EARTH_RADIUS * asin(share if share < 1.0 else 1.0)


cdef double distance(double x, double y, double other_x, double other_y) noexcept:
    """The metres between two points."""
    return away_from(other_x, other_y, x * RADIAN, y * RADIAN, cos(y * RADIAN), INFINITY)


def inside(circle, array scores, ids):
    cdef double east = circle.center[0] * RADIAN, north = circle.center[1] * RADIAN, radius = circle.radius
    cdef double shrink = cos(north), farthest = radius / EARTH_RADIUS * SLACK, x, y
    cdef Py_ssize_t at
    cdef list found = []
    for at in range(len(scores)):
        locate(scores.data.as_doubles[at], &x, &y)
        if away_from(x, y, east, north, shrink, farthest) <= radius:
            found.append(ids[at])
    return found


cdef bint is_in_box(
    double x, double y, double center_x, double center_y, double half_width, double half_height
) noexcept:
    return distance(x, y, x, center_y) <= half_height and distance(x, y, center_x, y) <= half_width


def gather_inside(list found, list entries, shape, bint is_box, limit, kind):
    """Append the entries within a shape to ``found`` as ``kind`` tuples, up to ``limit`` (None: all).

    Returns False, with no change, if a score is not a geohash.
    """
    cdef double longitude, latitude, half_width, half_height
    longitude, latitude = shape.center
    half_width, half_height = shape.half_size
    cdef double radius = INFINITY if is_box else half_width
    cdef double east = longitude * RADIAN, north = latitude * RADIAN
    cdef double shrink = cos(north), farthest = radius / EARTH_RADIUS * SLACK
    cdef double score, x, y, away
    cdef Py_ssize_t most = -1 if limit is None else limit
    for entry in entries:
        score = entry[0]
        if not 0 <= score < END:
            return False
    for entry in entries:
        score = entry[0]
        locate(score, &x, &y)
        if is_box and not is_in_box(x, y, longitude, latitude, half_width, half_height):
            continue
        away = away_from(x, y, east, north, shrink, farthest)
        if away > radius:
            continue
        found.append(tuple.__new__(kind, (entry[1], entry[0], away, (x, y))))  # a quarter of the time of kind(...)
        if len(found) == most:
            break
    return True


cdef inline uint64 encoded(double longitude, double latitude, int step) noexcept nogil:
    cdef double count = <double>(<uint64>1 << step)
    return spread(<uint64>((latitude - SOUTH) / HEIGHT * count)) | (
        spread(<uint64>((longitude - WEST) / WIDTH * count)) << 1
    )


def score_of(double longitude, double latitude):
    """The hash of a point that can be encoded."""
    return encoded(longitude, latitude, STEPS)


cdef inline uint64 moved(uint64 bits, int by, uint64 others, uint64 own) noexcept nogil:
    if by > 0:
        return bits + others + 1 & own
    if by < 0:
        return (bits | others) - (others + 1) & own
    return bits


cdef inline uint64 neighbour(uint64 bits, int step, int east, int north) noexcept nogil:
    cdef int shift = 64 - step * 2
    return moved(bits & LONGITUDE_BITS, east, LATITUDE_BITS >> shift, LONGITUDE_BITS >> shift) | moved(
        bits & LATITUDE_BITS, north, LONGITUDE_BITS >> shift, LATITUDE_BITS >> shift
    )


cdef inline Area area_of(uint64 bits, int step) noexcept nogil:
    cdef double count = <double>(<uint64>1 << step)
    cdef double east = <double>squash(bits >> 1), north = <double>squash(bits)
    cdef Area area
    area.west = WEST + east / count * WIDTH
    area.east = WEST + (east + 1) / count * WIDTH
    area.south = SOUTH + north / count * HEIGHT
    area.north = SOUTH + (north + 1) / count * HEIGHT
    return area


def score_ranges(double longitude, double latitude, double reach, double wide, double tall):
    """The half-open score ranges of the cells that cover a shape, in order."""
    cdef double west, south, east, north, parallel, far = reach
    cdef int step = 1, shift, i
    cdef uint64 bits, cell, before = 0
    cdef Area area
    cdef Py_ssize_t cells = 0
    tall = tall / EARTH_RADIUS / RADIAN
    parallel = latitude - tall if latitude < 0 else latitude + tall
    wide = wide / EARTH_RADIUS / cos(parallel * RADIAN) / RADIAN
    west, south, east, north = longitude - wide, latitude - tall, longitude + wide, latitude + tall
    if reach == 0:
        step = STEPS
    else:
        while far < HALF_EQUATOR:
            far *= 2
            step += 1
        step -= 2
        if fabs(latitude) > 66:
            step -= 1
            if fabs(latitude) > 80:
                step -= 1
        step = min(max(step, 1), <int>STEPS)
    bits = encoded(longitude, latitude, step)
    if step > 1 and (
        area_of(neighbour(bits, step, 0, 1), step).north < north
        or area_of(neighbour(bits, step, 0, -1), step).south > south
        or area_of(neighbour(bits, step, 1, 0), step).east < east
        or area_of(neighbour(bits, step, -1, 0), step).west > west
    ):
        step -= 1
        bits = encoded(longitude, latitude, step)
    area = area_of(bits, step)
    shift = 2 * (STEPS - step)
    ranges = []
    for i in range(AROUND):
        if i and step >= 2 and (
            (area.south < south and NORTHWARD[i] < 0)
            or (area.north > north and NORTHWARD[i] > 0)
            or (area.west < west and EASTWARD[i] < 0)
            or (area.east > east and EASTWARD[i] > 0)
        ):
            continue
        cell = neighbour(bits, step, EASTWARD[i], NORTHWARD[i]) if i else bits
        if cells < 2 or cell != before:
            ranges.append((<double>(cell << shift), <double>((cell + 1) << shift)))
        before = cell
        cells += 1
    return ranges


# ---- HyperLogLog (hyperloglog.py, murmur.py, sparse_registers.py)


cdef int register_of(const char *text, Py_ssize_t size, int *rank) noexcept:
    """The register that an element belongs to, and the rank it has there."""
    cdef uint64 factor = 0xC6A4A7935BD1E995ULL, mixed, word
    cdef Py_ssize_t left = size
    mixed = <uint64>0xADC83B19ULL ^ (<uint64>size * factor)
    while left >= 8:
        memcpy(&word, text, 8)
        word *= factor
        word = (word ^ word >> 47) * factor
        mixed = (mixed ^ word) * factor
        text += 8
        left -= 8
    if left:
        word = 0
        memcpy(&word, text, left)
        mixed = (mixed ^ word) * factor
    mixed = (mixed ^ mixed >> 47) * factor
    mixed ^= mixed >> 47
    rank[0] = zeros_at_the_end(mixed >> 14 | <uint64>1 << 50) + 1
    return mixed & 16383


def pattern(bytes element):
    cdef int rank, index = register_of(element, len(element), &rank)
    return index, rank


def find_opcode(object data, Py_ssize_t at, Py_ssize_t first, Py_ssize_t index):
    """The opcode that covers a register, and an opcode before it (sparse_registers.py)."""
    cdef Py_ssize_t size, span, step, previous = -1, previous_first = 0, older = at, older_first = first
    cdef Text text = text_of(data, &size)
    cdef unsigned char op
    while at < size:
        op = text[at]
        step = 1
        if op & 0x80:
            span = (op & 3) + 1
        elif op & 0x40:
            step = 2
            span = ((op & 0x3F) << 8 | (text[at + 1] if at + 1 < size else 0)) + 1
        else:
            span = op + 1
        if index < first + span:
            return at, first, previous, older, older_first
        if previous >= 0:
            older, older_first = previous, previous_first
        previous, previous_first = at, first
        first += span
        at += step
    return -1, first, previous, older, older_first


# ---- LCS (lcs.py)


def common_subsequence(bytes a, bytes b, kind):
    """The longest common subsequence of two short strings, and its ranges as ``kind`` (None: omitted), last first."""
    cdef Text one = <Text>PyBytes_AS_STRING(a)
    cdef Text other = <Text>PyBytes_AS_STRING(b)
    cdef Py_ssize_t i, j, at, run = 0, height = PyBytes_GET_SIZE(a), width = PyBytes_GET_SIZE(b) + 1
    cdef unsigned short *row
    cdef unsigned short *above
    cdef unsigned short *table = <unsigned short *>malloc((height + 1) * width * sizeof(unsigned short))
    if table == NULL:
        raise MemoryError
    for j in range(width):
        table[j] = 0
    for i in range(height):
        above = table + i * width
        row = above + width
        row[0] = 0
        for j in range(1, width):
            if one[i] == other[j - 1]:
                row[j] = above[j - 1] + 1
            else:
                row[j] = above[j] if above[j] > row[j - 1] else row[j - 1]
    i, j, at = height, width - 1, table[(height + 1) * width - 1]
    common = PyBytes_FromStringAndSize(NULL, at)
    ranges = []
    while i and j:
        if one[i - 1] == other[j - 1]:
            at -= 1
            PyBytes_AS_STRING(common)[at] = one[i - 1]
            run += 1
            i -= 1
            j -= 1
            continue
        if run and kind is not None:
            ranges.append(kind(i, i + run - 1, j, j + run - 1))
            run = 0
        if table[i * width + j - 1] == table[i * width + j]:
            j -= 1
        else:
            i -= 1
    free(table)
    if run and kind is not None:
        ranges.append(kind(i, i + run - 1, j, j + run - 1))
    return common, ranges


# ---- BITCOUNT and BITFIELD (bits.py)


cdef Text text_of(object text, Py_ssize_t *size) except NULL:
    if PyByteArray_CheckExact(text):
        size[0] = PyByteArray_GET_SIZE(text)
        return <Text>PyByteArray_AS_STRING(text)
    size[0] = PyBytes_GET_SIZE(text)
    return <Text>PyBytes_AS_STRING(text)


cdef Py_ssize_t popcount(const char *text, Py_ssize_t size) noexcept:
    return count_ones(text, size)


def count_in_bytes(object text, Py_ssize_t start, Py_ssize_t end):
    """How many bits are set in ``text[start:end]``."""
    cdef Py_ssize_t size
    cdef Text data = text_of(text, &size)
    if not 0 <= start <= end <= size:
        raise IndexError("the range is outside of the string")
    return popcount(<const char *>data + start, end - start)


def get_field(object text, long long offset, int width, *, bint signed):
    """The number in the ``width`` bits from bit ``offset`` on."""
    cdef Py_ssize_t size
    cdef Text data = text_of(text, &size)
    cdef long long number = read_field(<const char *>data, size, offset, width, signed)
    if signed:
        return number
    return <uint64>number


def set_field(bytearray data not None, long long offset, int width, object number):
    """Write a number, negative ones as their two's complement, into ``width`` bits inside ``data``."""
    cdef uint64 bits = <uint64>(number & 0xFFFFFFFFFFFFFFFF)
    if (offset + width - 1) >> 3 >= PyByteArray_GET_SIZE(data):
        raise IndexError("the field ends outside of the string")
    write_field(PyByteArray_AS_STRING(data), offset, width, bits)


include "patterns.pxi"


# ---- BITOP (bits.py)

cdef enum:
    AND, OR, XOR, AND_NOT


cdef inline uint64 folded(int step, uint64 one, uint64 other) noexcept:
    return one & other if step == AND else one | other if step == OR else one ^ other if step == XOR else one & ~other


cdef inline void fold_words(int step, char *out, const char *text, Py_ssize_t size) noexcept:
    cdef uint64 one, other
    cdef Py_ssize_t at
    for at in range(size // 8):
        memcpy(&one, out + 8 * at, 8)
        memcpy(&other, text + 8 * at, 8)
        one = folded(step, one, other)
        memcpy(out + 8 * at, &one, 8)
    for at in range(size - size % 8, size):
        out[at] = <char>folded(step, out[at], text[at])


def fold(int step, bytearray made not None, text):
    cdef const char *source = text
    cdef char *out = PyByteArray_AS_STRING(made)
    cdef Py_ssize_t size = min(len(text), len(made))
    if step == AND:  # a constant step gives each operation its own loop
        fold_words(AND, out, source, size)
        memset(out + size, 0, len(made) - size)
    elif step == OR:
        fold_words(OR, out, source, size)
    elif step == XOR:
        fold_words(XOR, out, source, size)
    else:
        fold_words(AND_NOT, out, source, size)


# ---- unions of HyperLogLogs (hyperloglog.py)

cdef enum:
    REGISTER_COUNT = 16384


cdef extern from "dense_registers.h":
    Py_ssize_t raise_many_dense(unsigned char *registers, Text body, Py_ssize_t size) noexcept


def raise_registers(bytearray registers not None, text, Py_ssize_t start, bint sparse):
    cdef const char *source = text
    if len(registers) != REGISTER_COUNT:
        return False
    return unite_registers(registers, <Text>source + start, len(text) - start, sparse)


cdef bint unite_registers(unsigned char *out, const unsigned char *body, Py_ssize_t size, bint sparse) noexcept:
    """Raise registers of one byte each to those in the body of a HyperLogLog. Return False if that is corrupt."""
    cdef Text at = body, end = body + size
    cdef Py_ssize_t index = 0, span
    cdef unsigned int four, value
    if not sparse:
        if size != REGISTER_COUNT * 6 // 8:
            return False
        index = raise_many_dense(out, body, size)
        at += index // 4 * 3
    while at < end and not sparse:
        four = at[0] | at[1] << 8 | at[2] << 16
        for span in range(4):
            out[index + span] = max(out[index + span], four >> 6 * span & 63)
        at, index = at + 3, index + 4
    while at < end:
        if at[0] & 0x80:
            span, value = (at[0] & 3) + 1, (at[0] >> 2 & 31) + 1
            if index + span > REGISTER_COUNT:
                return False
            for _ in range(span):
                out[index] = max(out[index], value)
                index += 1
        elif at[0] & 0x40:
            if at + 1 == end:
                return False
            index += ((at[0] & 0x3F) << 8 | at[1]) + 1
            at += 1
        else:
            index += at[0] + 1
        at += 1
    return index == REGISTER_COUNT
