"""The chunks of ``chunks.py``, compiled. The encoding is described there."""

from cpython.bytes cimport PyBytes_AS_STRING
from cpython.mem cimport PyMem_Calloc, PyMem_Free, PyMem_Realloc
from libc.stdint cimport INT64_MAX, INT64_MIN
from libc.string cimport memcpy, memset

from .sample_kernels cimport Sample, count_of, count_up_to, first_of, new_run, samples_of


cdef extern from *:
    int leading_zeros "__builtin_clzll"(uint64_t) noexcept
    int trailing_zeros "__builtin_ctzll"(uint64_t) noexcept


cdef enum:
    #: Zero bytes behind every buffer: a code that begins inside can be read to its end in whole words.
    PADDING = 32
    WINDOW_BITS = 11

cdef int[7] STEP_WIDTHS = [0, 5, 8, 11, 15, 32, 64]


cdef inline uint64_t bits_of(double value) noexcept:
    cdef uint64_t bits
    memcpy(&bits, &value, 8)
    return bits


cdef inline uint64_t lowest(uint64_t bits, int width) noexcept:
    return bits if width == 64 else bits & ((<uint64_t>1 << width) - 1)


cdef inline uint64_t peek(const unsigned char *data, Py_ssize_t at) noexcept:
    """The 64 bits from bit ``at`` on."""
    cdef uint64_t word
    memcpy(&word, data + (at >> 3), 8)
    return word >> (at & 7) | <uint64_t>data[(at >> 3) + 8] << 1 << (63 - (at & 7))


cdef inline void put(Chunk chunk, uint64_t code, int width) noexcept:
    cdef unsigned char *at = chunk.buffer + (chunk.bits >> 3)
    cdef int used = chunk.bits & 7
    cdef uint64_t word = at[0] | code << used
    memcpy(at, &word, 8)
    at[8] = code >> 1 >> (63 - used)
    chunk.bits += width


cdef inline bint compress(Chunk chunk, int64_t time, double value) noexcept:
    cdef int64_t step = time - chunk.last_time, change = step - chunk.step
    cdef uint64_t xor = bits_of(value) ^ bits_of(chunk.last_value), head = 0
    cdef int ones = 0, prefix, head_width = 1, width = 0, high = chunk.leading, low = chunk.trailing
    if change:
        ones = 1
        while (~change if change < 0 else change) >> (STEP_WIDTHS[ones] - 1):
            ones += 1
    prefix = min(ones + 1, 6)
    if xor:
        high, low = min(leading_zeros(xor), 31), trailing_zeros(xor)
        if high >= chunk.leading and low >= chunk.trailing and high + low < WINDOW_BITS + chunk.leading + chunk.trailing:
            head, head_width, high, low = 1, 2, chunk.leading, chunk.trailing
        else:
            head, head_width = 3 | high << 2 | (63 - high - low) << 7, 2 + WINDOW_BITS
        width = 64 - high - low
    if chunk.bits + prefix + STEP_WIDTHS[ones] + head_width + width > 8 * chunk.size:
        return False
    if change:
        put(chunk, (1 << ones) - 1, prefix)
        put(chunk, lowest(change, STEP_WIDTHS[ones]), STEP_WIDTHS[ones])
        put(chunk, head, head_width)
    else:
        put(chunk, head << 1, head_width + 1)
    put(chunk, xor >> low, width)
    chunk.step, chunk.leading, chunk.trailing = step, high, low
    return True


cdef bytes decode(
    const unsigned char *data, Py_ssize_t size, Py_ssize_t count, uint64_t time, uint64_t value, int64_t start, int64_t end
):
    """The samples from ``start`` to ``end``. ``data`` has ``size`` bytes and PADDING."""
    cdef bytes made = new_run(count)
    cdef Sample *out = samples_of(made)
    cdef Py_ssize_t at = 0
    cdef uint64_t code, step = 0
    cdef int ones, width, window = 0, trailing = 32
    while count and <int64_t>time <= end:
        if <int64_t>time >= start:
            out.time = time
            memcpy(&out.value, &value, 8)
            out += 1
        count -= 1
        if not count:
            break
        code = peek(data, at)
        if code & 1:
            ones = trailing_zeros(~code | 64)
            width = STEP_WIDTHS[ones]
            at += min(ones + 1, 6)
            step += <uint64_t>(<int64_t>(peek(data, at) << (64 - width)) >> (64 - width))
            code = peek(data, at + width)
            at += width + 1
        else:
            code >>= 1
            at += 2
        time += step
        if code & 1:
            if code & 2:
                window = (code >> 7 & 63) + 1
                trailing = 64 - <int>(code >> 2 & 31) - window
                at += WINDOW_BITS
            value ^= lowest(peek(data, at + 1), window) << (trailing & 63)
            at += 1 + window
        if trailing < 0 or at > 8 * size:
            raise ValueError("a damaged chunk")
    return first_of(made, out - samples_of(made))


def decompress(bytes data not None, uint64_t count, uint64_t time, uint64_t value):
    cdef bytes padded = data + bytes(<int>PADDING)
    if count > <uint64_t>(4 * len(data) + 1):
        raise ValueError("a damaged chunk")
    return decode(<unsigned char *>PyBytes_AS_STRING(padded), len(data), count, time, value, INT64_MIN, INT64_MAX)


cdef class Chunk:
    """See ``chunks.Chunk``."""

    def __cinit__(self, unsigned int size, bint compressed):
        self.size = size
        self.compressed = compressed
        self.leading = self.trailing = 32
        self.buffer = <unsigned char *>PyMem_Calloc(self.size + PADDING, 1)
        if self.buffer == NULL:
            raise MemoryError

    def __dealloc__(self):
        PyMem_Free(self.buffer)

    def __sizeof__(self):
        return object.__sizeof__(self) + self.size + PADDING

    cpdef bint append(self, int64_t time, double value) noexcept:
        if not self.compressed:
            if <Py_ssize_t>sizeof(Sample) * (self.count + 1) > self.size:
                return False
            (<Sample *>self.buffer)[self.count] = Sample(time, value)
        elif self.count and not compress(self, time, value):
            return False
        if not self.count:
            self.first_time, self.first_value = time, value
        self.last_time, self.last_value = time, value
        self.count += 1
        return True

    cdef int grow(self, Py_ssize_t more) except -1:
        cdef unsigned char *buffer = <unsigned char *>PyMem_Realloc(self.buffer, self.size + PADDING + more)
        if buffer == NULL:
            raise MemoryError
        memset(buffer + self.size + PADDING, 0, more)
        self.buffer = buffer
        self.size += more
        return 0

    def extend(self, bytes run not None):
        cdef Sample *samples = samples_of(run)
        cdef Py_ssize_t i
        for i in range(count_of(run)):
            while not Chunk.append(self, samples[i].time, samples[i].value):
                self.grow(32 if self.compressed else sizeof(Sample))

    def between(self, int64_t start, int64_t end):
        cdef Py_ssize_t first, last
        if self.compressed:
            return decode(self.buffer, self.size, self.count, self.first_time, bits_of(self.first_value), start, end)
        last = count_up_to(<Sample *>self.buffer, self.count, end)
        first = count_up_to(<Sample *>self.buffer, last, start - 1)
        return self.buffer[first * sizeof(Sample) : last * sizeof(Sample)]

    def data(self):
        return self.buffer[: self.size]
