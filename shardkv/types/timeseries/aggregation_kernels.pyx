"""The aggregator of ``aggregation.py``, compiled. Its results are the same to the last bit."""

from libc.float cimport DBL_MAX
from libc.math cimport NAN, isinf, isnan, sqrt
from libc.stdint cimport INT64_MAX
from libc.stdlib cimport llabs

from .sample_kernels cimport Sample, count_of, first_of, new_run, samples_of


cdef enum:
    NEVER = -1
    MIN = 1, MAX, SUM, AVG, COUNT, FIRST, LAST, RANGE, STD_P, STD_S, VAR_P, VAR_S, TWA, COUNT_NAN, COUNT_ALL


cdef double interpolate(Aggregator self, int64_t time, Sample late) noexcept:
    """The value at ``time`` on the line between the previous sample and another."""
    cdef Sample early = Sample(self.previous_time, self.previous_value)
    if early.time >= late.time:
        early, late = late, early
    return early.value + (time - early.time) * (late.value - early.value) / max(late.time - early.time, 1)


cdef int64_t edge_towards(Aggregator self, int64_t outside) noexcept:
    cdef int64_t left = max(self.start, self.low)
    return left if outside < left else min(self.end, self.high - 1) + 1


cdef void add_area(Aggregator self, int64_t time, double value) noexcept:
    if self.count > 1:
        self.total += (self.previous_value + value) * llabs(time - self.previous_time) / 2
    elif self.previous_time == NEVER:
        self.area_from = time
    else:
        self.area_from = edge_towards(self, self.previous_time)
        self.total += (interpolate(self, self.area_from, Sample(time, value)) + value) * llabs(time - self.area_from) / 2
    self.previous_time, self.previous_value = time, value


cdef double weighted_average(Aggregator self, Sample following) noexcept:
    cdef double area = self.total
    cdef int64_t edge = self.previous_time
    if following.time != NEVER and not isnan(following.value):
        edge = edge_towards(self, following.time)
        area += (interpolate(self, edge, following) + self.previous_value) * llabs(edge - self.previous_time) / 2
    return self.previous_value if edge == self.area_from else area / llabs(edge - self.area_from)


cdef double spread(Aggregator self) noexcept:
    cdef double count = self.count, mean = self.total / count
    cdef double variance = (self.squares - 2 * self.total * self.total / count + mean * mean * count) / count
    if self.kind in (STD_S, VAR_S):
        variance = variance * count / (count - 1) if count > 1 else 0.0
    if variance < 0:
        variance = 0.0
    return sqrt(variance) if self.kind in (STD_P, STD_S) else variance


cdef double result_of(Aggregator self, Sample following) noexcept:
    cdef int kind = self.kind
    if kind in (COUNT, COUNT_NAN, COUNT_ALL):
        return self.count
    if not self.count:
        return NAN
    if kind in (MIN, MAX, RANGE):
        return self.least if kind == MIN else self.most if kind == MAX else self.most - self.least
    if kind == TWA:
        return weighted_average(self, following)
    if STD_P <= kind <= VAR_S:
        return spread(self)
    if kind == AVG and not self.scaled:
        return self.total / self.count
    return self.total


cdef class Aggregator:
    """See ``aggregation.Aggregator``."""

    def __cinit__(self, int kind, int64_t duration, int64_t alignment, int64_t low=0, int64_t high=INT64_MAX):
        if duration < 1:
            raise ValueError("the duration of a bucket must be positive")
        self.kind, self.duration, self.alignment, self.low, self.high = kind, duration, alignment, low, high
        Aggregator.open(self, 0)
        self.start = self.end = self.previous_time = NEVER

    cpdef void open(self, int64_t time) noexcept:
        cdef int64_t into = (time - self.alignment) % self.duration
        cdef int64_t start = time - (into + self.duration if into < 0 else into)
        self.start = max(start, 0)
        self.end = min(start, INT64_MAX - (self.duration - 1)) + (self.duration - 1)
        self.count = self.area_from = 0
        self.total = self.squares = 0.0
        self.least, self.most = DBL_MAX, -DBL_MAX
        self.scaled = False

    cdef void add(self, int64_t time, double value) noexcept:
        cdef int kind = self.kind
        if kind != COUNT_ALL and (value != value) != (kind == COUNT_NAN):
            return
        self.count += 1
        if kind in (MIN, MAX, RANGE):
            self.least, self.most = min(self.least, value), max(self.most, value)
        elif kind == TWA:
            add_area(self, time, value)
        elif kind in (FIRST, LAST):
            if kind == LAST or self.count == 1:
                self.total = value
        elif kind == AVG and (self.scaled or isinf(self.total + value)):
            if not self.scaled or value != self.total:  # rounding must not move the mean of equal values
                self.total = self.total / self.count * (self.count - 1 if self.scaled else 1) + value / self.count
            self.scaled = True
        else:
            self.total += value
            self.squares += value * value

    def feed(self, bytes run not None, bint keep_empty=False):
        cdef bytes closed = new_run(count_of(run))
        cdef Py_ssize_t i, count = 0
        cdef Sample sample
        for i in range(count_of(run)):
            sample = samples_of(run)[i]
            if not self.start <= sample.time <= self.end:
                if self.count or (keep_empty and self.start != NEVER):
                    samples_of(closed)[count] = Sample(self.start, result_of(self, sample))
                    count += 1
                Aggregator.open(self, sample.time)
            Aggregator.add(self, sample.time, sample.value)
        return first_of(closed, count)

    def result(self, int64_t next_time=NEVER, double next_value=0.0):
        return result_of(self, Sample(next_time, next_value))
