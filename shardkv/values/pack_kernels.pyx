"""``Pack`` and ``IntSet`` as the bytes of Redis's formats. ``packs.py`` documents the methods."""

from cpython.mem cimport PyMem_Calloc, PyMem_Free
from libc.math cimport isfinite, isnan
from libc.stdint cimport int64_t, uint32_t
from libc.string cimport memcmp, memcpy, memset

from .pack_format cimport *
from .pages cimport allocate_block, block_room, free_block, move_block

cdef enum:
    FEW_PLACES = 256  #: of a hash table on the stack


cdef int hold(CompactEncoding compact, int kind, const uint8_t *start) except -1:
    """Replace the contents by a copy of a valid compact encoding, or with ``start`` NULL by an empty one."""
    cdef Py_ssize_t size = small_size(kind, start) if start != NULL else INTSET_HEADER if kind == AS_INTSET else EMPTY_PACK
    cdef uint8_t *block = <uint8_t *>allocate_block(NULL, size)
    if block == NULL:
        raise MemoryError
    if start == NULL:
        write_empty(block, kind)
    else:
        memcpy(block, start, size)
    free_block(NULL, start_of(compact))
    compact.address, compact.kind = <uintptr_t>block, kind
    return 0


cdef CompactEncoding copy_of(int kind, const uint8_t *start):
    """An object with a copy of a valid compact encoding, or with ``start`` NULL an empty one."""
    cdef CompactEncoding made = IntSet.__new__(IntSet) if kind == AS_INTSET else Pack.__new__(Pack)
    hold(made, kind, start)
    return made


def texts_size(texts):
    """The compiled version of ``streams.nodes.texts_size``."""
    cdef Encoded encoded
    cdef Py_ssize_t size = 0
    cdef bytes text
    for text in texts:
        encode_element(&encoded, text, len(text))
        size += encoded.size
    return size


cdef inline bytes bytes_at(uint8_t *at):
    cdef char[DIGITS_MAX] buffer
    cdef Py_ssize_t size
    cdef const char *text = element_text(at, buffer, &size)
    return text[:size]


cdef inline int encode(Encoded *made, bytes element) except -1:
    encode_element(made, element, len(element))
    return 0


cdef inline Py_ssize_t rows_of(CompactEncoding compact) noexcept:
    return small_rows(compact.kind, start_of(compact))


cdef int check_rows(CompactEncoding compact, Py_ssize_t start, Py_ssize_t end) except -1:
    if not 0 <= start <= end <= rows_of(compact):
        raise IndexError(f"no rows from {start} to {end}")
    return 0


# ---- bytes from outside

cdef bint has_distinct_rows(uint8_t *pack, int width) except -1:
    """Whether all rows begin with different elements."""
    cdef uint32_t[FEW_PLACES] few
    cdef uint32_t *places = few  # the offsets of rows, by a hash of their first element
    cdef uint32_t mask = 15, place
    cdef uint8_t *at = pack_first(pack)
    cdef Py_ssize_t size, i
    while mask < 2 * pack_count(pack) // width:
        mask = mask << 1 | 1
    if mask < FEW_PLACES:
        memset(few, 0, (mask + 1) * sizeof(uint32_t))
    else:
        places = <uint32_t *>PyMem_Calloc(mask + 1, sizeof(uint32_t))
        if places == NULL:
            raise MemoryError
    while at[0] != PACK_END:
        size, place = next_element(at) - at, 0
        for i in range(size):
            place = place * 33 + at[i]
        place = place * 0x9E3779B1U >> 15 & mask
        while places[place] and memcmp(pack + places[place], at, size):  # an earlier row: the bytes are there
            place = place + 1 & mask
        if places[place]:
            break
        places[place] = at - pack
        at = skip_elements(at, width)
    if places != few:
        PyMem_Free(places)
    return at[0] == PACK_END


cdef bint has_short_rows(uint8_t *pack, int kind, Py_ssize_t longest) noexcept:
    cdef char[DIGITS_MAX] buffer
    cdef uint8_t *at = pack_first(pack)
    cdef Py_ssize_t size
    while at[0] != PACK_END:
        element_text(at, buffer, &size)
        if size > longest:
            return False
        at = skip_elements(at, 2 if kind == AS_ZSET else 1)
    return True


cdef bint has_ordered_scores(uint8_t *pack) noexcept:
    """Unusual texts of scores, such as a zero with a sign, are left to ``parse_scores``."""
    cdef char[DIGITS_MAX] buffer
    cdef uint8_t *at = pack_first(pack)
    cdef uint8_t *before = NULL
    cdef uint8_t *number
    cdef const char *member
    cdef Py_ssize_t size
    cdef double score, last = 0
    while at[0] != PACK_END:
        number = next_element(at)
        score = element_score(number)
        if isnan(score) or (holds_text(number) and not (score != 0 if isfinite(score) else number[0] <= 0x84)):
            return False
        if before != NULL and score <= last:
            member = element_text(at, buffer, &size)
            if not is_row_before(before, score, member, size):
                return False
        before, last, at = at, score, next_element(number)
    return True


cdef bint has_valid_times(int kind, uint8_t *pack) noexcept:
    """Whether each row of a timed hash or set ends with a time of 48 bits, and one of these is not zero."""
    cdef uint8_t *at = pack_first(pack)
    while at[0] != PACK_END:
        at = skip_elements(at, width_of(kind) - 1)
        if holds_text(at) or not 0 <= element_integer(at) < <int64_t>1 << 48:
            return False
        at = next_element(at)
    return soonest_time(kind, pack) != 0


cdef bint is_valid(int kind, uint8_t *start, Py_ssize_t size, Py_ssize_t most, Py_ssize_t longest) except -1:
    """Whether bytes from outside are a compact encoding that may be used as it is: one with 1 to ``most`` rows and,
    unless it is a list or an intset, no member, field or value above ``longest`` bytes."""
    if not (is_intset(start, size) if kind == AS_INTSET else is_listpack(start, size)):
        return False
    if not 0 < small_rows(kind, start) <= most:
        return False
    if kind == AS_INTSET or kind == AS_LIST:
        return True
    if pack_count(start) % width_of(kind) or not has_short_rows(start, kind, longest):
        return False
    if kind >= AS_TIMED_HASH and not has_valid_times(kind, start):
        return False
    return (kind != AS_ZSET or has_ordered_scores(start)) and has_distinct_rows(start, width_of(kind))


def adopt(int kind, bytes blob not None, Py_ssize_t most, Py_ssize_t longest):
    cdef uint8_t *start = blob
    return copy_of(kind, start) if is_valid(kind, start, len(blob), most, longest) else None


# ---- the classes

cdef class CompactEncoding:
    def __dealloc__(self):
        free_block(NULL, start_of(self))

    def __len__(self):
        return rows_of(self)

    def __bytes__(self):
        return (<char *>start_of(self))[: small_size(self.kind, start_of(self))]

    def __iter__(self):
        return iter(self.column(0))

    def __contains__(self, member):
        return self.find(member) >= 0

    @property
    def size(self):
        return small_size(self.kind, start_of(self))

    def memory(self, samples=None):
        return block_room(small_size(self.kind, start_of(self)))

    def compact(self, cursor, /):
        self.address = <uintptr_t>move_block(start_of(self))
        return 0

    def copy(self):
        return copy_of(self.kind, start_of(self))

    def check(self):
        cdef Py_ssize_t size = small_size(self.kind, start_of(self))
        assert is_intset(start_of(self), size) if self.kind == AS_INTSET else is_listpack(start_of(self), size)
        assert self.kind == AS_INTSET or not pack_count(start_of(self)) % width_of(self.kind)


cdef class Pack(CompactEncoding):
    def __init__(self, int kind, elements=()):
        hold(self, kind, NULL)
        if elements:
            replace(self, 0, 0, elements)

    def __getitem__(self, Py_ssize_t row):
        check_rows(self, row, row + 1)
        return bytes_at(seek_element(start_of(self), row * width_of(self.kind)))

    def become_record(self):
        self.kind = AS_RECORD

    def find(self, bytes key not None):
        cdef Encoded wanted
        cdef Py_ssize_t row = -1
        encode(&wanted, key)
        find_row(start_of(self), width_of(self.kind), &wanted, &row)
        return row

    def get(self, bytes key not None):
        cdef uint8_t *at = second_element(self, key)
        return None if at == NULL else bytes_at(at)

    def positions(self, bytes element not None):
        cdef Encoded wanted
        cdef uint8_t *at = pack_first(start_of(self))
        cdef Py_ssize_t index
        cdef list found = []
        encode(&wanted, element)
        for index in range(pack_count(start_of(self))):
            if is_element(at, &wanted):
                found.append(index)
            at = next_element(at)
        return found

    def slice(self, Py_ssize_t start, Py_ssize_t end):
        check_rows(self, start, end)
        return listed(self, start * width_of(self.kind), (end - start) * width_of(self.kind), 1)

    def column(self, int column):
        assert 0 <= column < width_of(self.kind)
        return listed(self, column, rows_of(self), width_of(self.kind))

    def splice(self, Py_ssize_t start, Py_ssize_t end, elements=()):
        check_rows(self, start, end)
        replace(self, start, end, elements)

    def push(self, elements, Py_ssize_t start, Py_ssize_t size_max, Py_ssize_t count_max, bint left):
        cdef Packed packed = packed_of(self)
        cdef Encoded encoded
        cdef bytes element
        cdef Py_ssize_t count = pack_count(packed.start)
        while start < len(elements):
            element = elements[start]
            if count and (count >= count_max or pack_size(packed.start) + len(element) > size_max):
                break
            encode(&encoded, element)
            replace_elements(&packed, pack_first(packed.start) if left else pack_end(packed.start), 0, &encoded, 1)
            start += 1
            count += 1
        return start

    def soonest(self):
        assert self.kind >= AS_TIMED_HASH
        return soonest_time(self.kind, start_of(self))

    def due(self, int64_t now):
        cdef list found = []
        cdef uint8_t *at = pack_first(start_of(self))
        cdef uint8_t *time
        assert self.kind >= AS_TIMED_HASH
        while at[0] != PACK_END:
            time = skip_elements(at, width_of(self.kind) - 1)
            if 0 < element_integer(time) < now:
                found.append((element_integer(time), bytes_at(at)))
            at = next_element(time)
        return found

    def score(self, bytes member not None):
        cdef uint8_t *at = second_element(self, member)
        return None if at == NULL else element_score(at)

    def bisect_left(self, entry):
        cdef Py_ssize_t rank
        cdef bytes member
        score, member = entry
        assert self.kind == AS_ZSET
        find_rank(start_of(self), score, member, len(member), &rank)
        return rank

    def entries(self, Py_ssize_t start, Py_ssize_t end):
        cdef list found = []
        assert self.kind == AS_ZSET
        check_rows(self, start, end)
        cdef uint8_t *at = seek_element(start_of(self), 2 * start)
        for _ in range(end - start):
            found.append((element_score(next_element(at)), bytes_at(at)))
            at = skip_elements(at, 2)
        return found

    def scores(self):
        cdef dict found = {}
        cdef uint8_t *at = pack_first(start_of(self))
        assert self.kind == AS_ZSET
        while at[0] != PACK_END:
            found[bytes_at(at)] = element_score(next_element(at))
            at = skip_elements(at, 2)
        return found


cdef uint8_t *second_element(Pack pack, bytes key) except? NULL:
    """Of the row that begins with a key; NULL if there is none."""
    cdef Encoded wanted
    cdef Py_ssize_t row
    assert width_of(pack.kind) > 1
    encode(&wanted, key)
    cdef uint8_t *at = find_row(start_of(pack), width_of(pack.kind), &wanted, &row)
    return NULL if at == NULL else next_element(at)


cdef list listed(Pack pack, Py_ssize_t first, Py_ssize_t count, int step):
    cdef uint8_t *at = seek_element(start_of(pack), first) if count else NULL
    cdef Py_ssize_t i
    cdef list found = []
    for i in range(count):
        at = skip_elements(at, step if i else 0)
        found.append(bytes_at(at))
    return found


cdef int replace(Pack pack, Py_ssize_t start, Py_ssize_t end, elements) except -1:
    cdef Packed packed = packed_of(pack)
    cdef Encoded encoded
    cdef tuple added = tuple(elements)
    cdef int width = width_of(pack.kind)
    cdef Py_ssize_t size = 0, more = len(added) - (end - start) * width
    if more % width or pack_count(packed.start) + more >= 0xFFFF:
        raise ValueError("too many elements for a listpack, or an incomplete row")
    for element in added:
        encode(&encoded, element)
        size += encoded.size
    cdef uint8_t *at = seek_element(packed.start, start * width)
    at = splice(&packed, at, skip_elements(at, (end - start) * width), size, more)
    for element in added:
        encode(&encoded, element)
        at = write_element(at, &encoded)
    return 0


cdef class IntSet(CompactEncoding):
    def __init__(self, bytes blob=None):
        if blob is not None and not is_intset(blob, len(blob)):
            raise ValueError("not an intset")
        hold(self, AS_INTSET, NULL if blob is None else <uint8_t *>blob)

    def __getitem__(self, Py_ssize_t row):
        check_rows(self, row, row + 1)
        return number_at(self, row)

    def __contains__(self, member):
        return place_of(self, member) >= 0

    def find(self, member):
        return place_of(self, member)

    def column(self, column):
        cdef Py_ssize_t row
        return [number_at(self, row) for row in range(rows_of(self))]

    def add(self, int64_t number):
        cdef Packed packed = packed_of(self)
        return add_number(&packed, number) == 1

    def splice(self, Py_ssize_t start, Py_ssize_t end):
        cdef Packed packed = packed_of(self)
        check_rows(self, start, end)
        for _ in range(end - start):
            delete_number(&packed, start)


cdef bytes number_at(IntSet numbers, Py_ssize_t row):
    cdef char[DIGITS_MAX] buffer
    cdef Py_ssize_t size
    cdef const char *text = spell_integer(intset_member(start_of(numbers), row), buffer, &size)
    return text[:size]


cdef Py_ssize_t place_of(IntSet numbers, bytes member) except -2:
    cdef int64_t number
    cdef Py_ssize_t row
    return row if is_integer(member, len(member), &number) and find_number(start_of(numbers), number, &row) else -1
