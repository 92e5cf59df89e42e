"""The inner loops of search, compiled. ``kernels_pure.py`` describes each function and the format of blocks."""

from cpython cimport array
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_Resize
from cpython.tuple cimport PyTuple_GET_ITEM
from libc.math cimport sqrt
from libc.stdlib cimport llabs
from libc.string cimport memcmp, memcpy

import array
from heapq import heappush, heappushpop

ctypedef unsigned char byte
ctypedef unsigned int uint32
ctypedef unsigned long long uint64
ctypedef long long int64

cdef extern from *:
    void __builtin_prefetch(const void*) noexcept

cdef enum:
    HEADER = 4
    PAGE_BITS = 10
    SMALLEST_POSTING = 4
    LONGEST_VARINT = 10

cdef array.array IDS = array.array("I"), REALS = array.array("d"), INTEGERS = array.array("q")
cdef array.array OCCURRENCES = array.array("Q"), BYTES = array.array("B")

cdef struct Run:
    uint64* at
    uint64* end

cdef struct Posting:
    uint32 doc
    uint64 frequency
    byte* body  # all but the id
    byte* mask
    byte* positions
    byte* end


cdef inline byte* _start(bytearray block) noexcept:
    return <byte*>PyByteArray_AS_STRING(block)


cdef inline uint64 _take(byte** at) noexcept:
    cdef uint64 number = 0
    cdef int shift = 0
    cdef byte* here = at[0]
    if here[0] < 128:
        at[0] = here + 1
        return here[0]
    while here[0] > 127:
        number |= <uint64>(here[0] & 127) << shift
        shift += 7
        here += 1
    at[0] = here + 1
    return number | <uint64>here[0] << shift


cdef inline byte* _put(byte* at, uint64 number) noexcept:
    while number > 127:
        at[0] = number & 127 | 128
        number >>= 7
        at += 1
    at[0] = number
    return at + 1


cdef inline byte* _open(bytearray block, Posting* posting) noexcept:
    """Stand before the first posting. Returns the end of the block."""
    posting.doc = 0
    posting.end = _start(block) + HEADER
    return _start(block) + len(block)


cdef inline void _advance(Posting* posting) noexcept:
    cdef byte* at = posting.end
    posting.doc += _take(&at)
    posting.body = at
    if (at[0] | at[1] | at[2]) < 128:
        posting.frequency, posting.mask, posting.positions, posting.end = at[0], at + 1, at + 3, at + 3 + at[2]
        return
    posting.frequency = _take(&at)
    posting.mask = at
    while at[0] > 127:
        at += 1
    at += 1
    cdef uint64 size = _take(&at)
    posting.positions = at
    posting.end = at + size


cdef inline uint32 _last_id(bytearray block) noexcept:
    cdef byte* at = _start(block)
    return at[0] | at[1] << 8 | at[2] << 16 | <uint32>at[3] << 24


cdef Py_ssize_t _append(bytearray block, uint32 doc, byte* body, Py_ssize_t size) except -1:
    cdef byte distance[LONGEST_VARINT]
    cdef byte* at
    cdef Py_ssize_t head = _put(distance, doc - _last_id(block)) - distance, old = len(block), index
    if PyByteArray_Resize(block, old + head + size) < 0:
        return -1
    at = _start(block)
    memcpy(at + old, distance, head)
    memcpy(at + old + head, body, size)
    for index in range(HEADER):
        at[index] = doc >> 8 * index & 255
    return head + size


cdef inline Py_ssize_t _seek(uint32* ids, Py_ssize_t low, Py_ssize_t count, uint32 doc) noexcept:
    """The first place from ``low`` on whose id is at least ``doc``, by galloping."""
    cdef Py_ssize_t step = 1, high = low, middle
    while high < count and ids[high] < doc:
        low = high + 1
        high += step
        step *= 2
    high = min(high, count)
    while low < high:
        middle = (low + high) // 2
        if ids[middle] < doc:
            low = middle + 1
        else:
            high = middle
    return low


def gather(dict terms, list words, variants, int64 position, weight, bit):
    cdef tuple found
    cdef bytes term
    cdef list entry
    cdef Py_ssize_t at
    stem_weight = max(1, weight // 5)
    cdef list all_found = [variants[word] for word in words]
    for found in all_found:  # short loops let the processor wait for many cache misses at once
        for at in range(len(found)):
            __builtin_prefetch(PyTuple_GET_ITEM(found, at))
    for found in all_found:
        if found:
            position += 1
        for term in found:
            share = stem_weight if (<char*>term)[0] == 1 else weight
            entry = terms.get(term)
            if entry is None:
                terms[term] = [share, bit, position]
            else:
                entry[0] += share
                entry[1] |= bit
                entry.append(position)
    return position


cdef byte* _put_positions(byte* at, list entry) except NULL:
    cdef uint64 previous = 0, position
    cdef Py_ssize_t index
    for index in range(2, len(entry)):
        position = entry[index]
        at = _put(at, position - previous)
        previous = position
    return at


cdef Py_ssize_t _encode(bytearray scratch, list entry, bint counts, bint offsets) except -1:
    """Write the body of a posting into ``scratch``. Returns its size."""
    mask = entry[1]
    cdef Py_ssize_t room = LONGEST_VARINT * (len(entry) + 1) + (mask.bit_length() if mask > 127 else 0)
    if len(scratch) < room and PyByteArray_Resize(scratch, room) < 0:
        return -1
    cdef byte* at = _put(_start(scratch), entry[0] if counts else 1)
    while mask > 127:
        at[0] = mask & 127 | 128
        mask >>= 7
        at += 1
    at = _put(at, mask)
    if not offsets:
        return _put(at, 0) - _start(scratch)
    cdef Py_ssize_t size = _put_positions(at, entry) - at  # a first time, to measure them
    return _put_positions(_put(at, size), entry) - _start(scratch)


def post(list tables, uint32 doc, dict terms, bint counts, bint offsets, Py_ssize_t limit):
    cdef Py_ssize_t added = 0, size
    cdef uint64 highest = 0
    cdef list new = [], full = [], entry
    cdef bytearray block, scratch = bytearray(256)
    cdef dict tails
    cdef Py_ssize_t part, at = 0
    cdef list blocks = []
    for term in terms:
        part = hash(term) % len(tables)  # C's remainder has the sign of the hash
        tails = tables[part + len(tables) if part < 0 else part]
        block = tails.get(term)
        if block is None:
            block = bytearray(HEADER)
            tails[term] = block
            new.append(term)
        blocks.append(block)
    for block in blocks:
        __builtin_prefetch(_start(block))
        __builtin_prefetch(_start(block) + len(block))
    for term, entry in terms.items():
        block = blocks[at]
        at += 1
        size = _encode(scratch, entry, counts, offsets)
        added += _append(block, doc, _start(scratch), size)
        highest = max(highest, <uint64>entry[0])
        if len(block) >= limit:
            full.append(term)
    return added, highest, new, full


cdef inline bint _overlap(byte* one, const byte* other) noexcept:
    while not one[0] & other[0] & 127:
        if not one[0] & other[0] & 128:
            return False
        one += 1
        other += 1
    return True


def read(list blocks, bytes fields):
    cdef Posting posting
    cdef byte* end
    cdef const byte* wanted = fields
    cdef bint everywhere = not fields
    cdef Py_ssize_t room = 0, found = 0
    cdef bytearray block
    for block in blocks:
        room += len(block) // SMALLEST_POSTING
    cdef array.array ids = array.clone(IDS, room, False)
    for block in blocks:
        end = _open(block, &posting)
        while posting.end < end:
            _advance(&posting)
            ids.data.as_uints[found] = posting.doc
            found += everywhere or _overlap(posting.mask, wanted)
    return ids[:found]


cdef Py_ssize_t _block_of(list blocks, Py_ssize_t low, uint32 doc) except -1:
    """The first block from ``low`` on that does not end before ``doc``, or else the last one."""
    cdef Py_ssize_t high = len(blocks) - 1, middle = low
    while low < high:
        if _last_id(blocks[middle]) < doc:
            low = middle + 1
        else:
            high = middle
        middle = (low + high) // 2
    return low


cdef struct Selection:
    # Walks through the postings that some documents have in a posting list.
    Posting posting
    uint32 last  # of the current block
    Py_ssize_t next_block
    const byte* fields  # NULL for all
    uint32* ids
    Py_ssize_t count
    Py_ssize_t at  # the place of the posting's document in ``ids``


cdef inline void _select(Selection* walk, bytes fields, array.array ids) noexcept:
    walk.last, walk.next_block, walk.posting.doc = 0, 0, 1  # no document has the id 0
    walk.fields = <const byte*>fields if len(fields) else NULL
    walk.ids, walk.count, walk.at = ids.data.as_uints, len(ids), -1


cdef inline bint _find_next(Selection* walk, list blocks) except -1:
    cdef Py_ssize_t at = walk.at + 1
    cdef uint32 doc
    while at < walk.count:
        doc = walk.ids[at]
        if doc > walk.last and not _enter_block(walk, blocks, doc):
            return False
        if walk.posting.doc < doc:
            _skip_to(&walk.posting, doc)
        if walk.posting.doc > doc:
            at = _seek(walk.ids, at + 1, walk.count, walk.posting.doc)
        elif walk.fields == NULL or _overlap(walk.posting.mask, walk.fields):
            walk.at = at
            return True
        else:
            at += 1
    return False


cdef bint _enter_block(Selection* walk, list blocks, uint32 doc) except -1:
    """Stand before the block in which a document would be. False if the list ends before it."""
    if walk.next_block == len(blocks):
        return False
    cdef Py_ssize_t number = _block_of(blocks, walk.next_block, doc), line
    cdef bytearray block = blocks[number]
    for line in range(0, min(len(block), 1024), 64):
        __builtin_prefetch(_start(block) + line)
    _open(block, &walk.posting)
    walk.last, walk.next_block = _last_id(block), number + 1
    return doc <= walk.last


cdef inline void _skip_to(Posting* posting, uint32 doc) noexcept:
    """Advance to the first posting from ``doc`` on, which the block must have."""
    cdef byte* at
    cdef uint32 reached, head
    while posting.doc < doc:
        at, reached = posting.end, posting.doc
        memcpy(&head, at, SMALLEST_POSTING)
        while not head & 0x80808080U and at[0] < doc - reached:  # four varints of one byte each
            reached += at[0]
            at += SMALLEST_POSTING + at[3]
            memcpy(&head, at, SMALLEST_POSTING)
        posting.end, posting.doc = at, reached
        _advance(posting)


def read_positions(list blocks, bytes fields, array.array ids):
    cdef Selection walk
    cdef Py_ssize_t size = 0, room = 256
    cdef uint64 position
    cdef byte* at
    cdef array.array out = array.clone(OCCURRENCES, room, False)
    _select(&walk, fields, ids)
    while _find_next(&walk, blocks):
        at, position = walk.posting.positions, 0
        if size + (walk.posting.end - at) > room:
            room = 4 * size + (walk.posting.end - at)
            array.resize(out, room)
        while at < walk.posting.end:
            position += _take(&at)
            out.data.as_ulonglongs[size] = <uint64>walk.posting.doc << 32 | min(position, 0xFFFFFFFFULL)
            size += 1
    array.resize(out, size)
    return out


cdef inline Run _run(array.array occurrences):
    return Run(occurrences.data.as_ulonglongs, occurrences.data.as_ulonglongs + len(occurrences))


def merge_positions(array.array one, array.array other):
    cdef array.array out = array.clone(OCCURRENCES, len(one) + len(other), False)
    cdef Run left = _run(one), right = _run(other)
    cdef Run* lower
    cdef Py_ssize_t at
    for at in range(len(out)):
        lower = &left if right.at == right.end or (left.at < left.end and left.at[0] < right.at[0]) else &right
        out.data.as_ulonglongs[at] = lower.at[0]
        lower.at += 1
    return out


def copy_live(bytearray block, array.array dead, bytearray target):
    cdef Posting posting
    cdef byte* end = _open(block, &posting)
    cdef Py_ssize_t at = 0, count = len(dead), dropped = 0
    while posting.end < end:
        _advance(&posting)
        at = _seek(dead.data.as_uints, at, count, posting.doc)
        if at < count and dead.data.as_uints[at] == posting.doc:
            dropped += 1
        else:
            _append(target, posting.doc, posting.body, posting.end - posting.body)
    return dropped


def norms(dict pages, array.array ids, int which, double base, double factor):
    cdef Py_ssize_t at, count = len(ids), place
    cdef array.array out = array.clone(REALS, count, False), page = None
    cdef double* found = out.data.as_doubles
    cdef uint32* docs = ids.data.as_uints
    cdef int64 number = -1
    cdef bint narrow = False
    for at in range(count):
        if docs[at] >> PAGE_BITS != number:
            number = docs[at] >> PAGE_BITS
            page = pages.get(number)
            narrow = page is not None and page.itemsize == 2
        place = (which << PAGE_BITS) + docs[at] % (1 << PAGE_BITS)
        if narrow:
            found[at] = base + factor * page.data.as_ushorts[place]
        else:
            found[at] = base + factor * (0.0 if page is None else page.data.as_doubles[place])
    return out


def accumulate(
    array.array scores, array.array ids, array.array members, array.array values, array.array damping, double scale,
    bint largest,
):
    cdef Py_ssize_t at = 0, member = 0, count = len(ids), member_count = len(members)
    cdef uint32* docs = ids.data.as_uints
    cdef uint32* member_docs = members.data.as_uints
    cdef double* out = scores.data.as_doubles
    cdef double value, score
    while at < count and member < member_count:
        if docs[at] < member_docs[member]:
            at = _seek(docs, at, count, member_docs[member])
        elif docs[at] > member_docs[member]:
            member = _seek(member_docs, member, member_count, docs[at])
        else:
            value = 1.0 if values is None else values.data.as_doubles[member]
            score = scale * value if damping is None else scale * value / (value + damping.data.as_doubles[at])
            out[at] = max(out[at], score) if largest else out[at] + score
            at += 1
            member += 1


def accumulate_term(
    array.array scores, array.array ids, list blocks, bytes fields, array.array damping, double scale, bint largest
):
    cdef Selection walk
    cdef double* out = scores.data.as_doubles
    cdef double value, score
    _select(&walk, fields, ids)
    while _find_next(&walk, blocks):
        value = <int64>walk.posting.frequency
        score = scale * value if damping is None else scale * value / (value + damping.data.as_doubles[walk.at])
        out[walk.at] = max(out[walk.at], score) if largest else out[walk.at] + score


def keep_best(list heap, Py_ssize_t count, array.array ids, array.array scores):
    cdef Py_ssize_t at
    cdef double score, worst = heap[0][0] if heap else 0.0
    for at in range(len(ids)):
        score = scores.data.as_doubles[at]
        if len(heap) < count:
            heappush(heap, (score, -<int64>ids.data.as_uints[at]))
        elif score > worst:
            heappushpop(heap, (score, -<int64>ids.data.as_uints[at]))
        else:
            continue
        worst = heap[0][0]


cdef class _Parts:
    """Walks through arrays of occurrences, document by document."""

    cdef array.array memory
    cdef Py_ssize_t count
    cdef Run* rests
    cdef Run* runs  # of the current document, for the parts that occur in it

    def __cinit__(self, list parts):
        cdef Py_ssize_t index
        self.count = len(parts)
        self.memory = array.clone(BYTES, 2 * self.count * sizeof(Run), False)
        self.rests = <Run*>self.memory.data.as_voidptr
        self.runs = self.rests + self.count
        for index in range(self.count):
            self.rests[index] = _run(parts[index])

    cdef Py_ssize_t move_to(self, uint32 doc) noexcept:
        """Returns the number of runs."""
        cdef Py_ssize_t index, found = 0
        cdef Run* rest
        for index in range(self.count):
            rest = self.rests + index
            while rest.at < rest.end and rest.at[0] >> 32 < doc:
                rest.at += 1
            self.runs[found].at = rest.at
            while rest.at < rest.end and rest.at[0] >> 32 == doc:
                rest.at += 1
            self.runs[found].end = rest.at
            found += self.runs[found].at < rest.at
        return found


cdef bint _in_order(Run* runs, Py_ssize_t count, uint64 span) noexcept:
    cdef Py_ssize_t index
    while runs[0].at < runs[0].end:
        for index in range(1, count):
            while runs[index].at[0] < runs[index - 1].at[0]:
                runs[index].at += 1
                if runs[index].at == runs[index].end:
                    return False
        if runs[count - 1].at[0] - runs[0].at[0] <= span:
            return True
        runs[0].at += 1
    return False


cdef bint _in_any_order(Run* runs, Py_ssize_t count, uint64 span) noexcept:
    cdef uint64 high
    cdef Py_ssize_t index
    cdef Run* lowest
    while True:
        high, lowest = 0, runs
        for index in range(count):
            high = max(high, runs[index].at[0])
            if runs[index].at[0] < lowest.at[0]:
                lowest = runs + index
        if 0 < high - lowest.at[0] <= span:
            return True
        lowest.at += 1
        if lowest.at == lowest.end:
            return False


def near(array.array ids, list parts, uint64 slop, bint in_order):
    cdef _Parts walk = _Parts(parts)
    cdef Py_ssize_t at, count
    cdef uint64 span
    found = array.array("I")
    for at in range(len(ids)):
        count = walk.move_to(ids.data.as_uints[at])
        span = slop + count - 1
        if count < 2 or (_in_order(walk.runs, count, span) if in_order else _in_any_order(walk.runs, count, span)):
            found.append(ids.data.as_uints[at])
    return found


cdef int64 _gap(Run one, Run other) noexcept:
    cdef int64 least = llabs(<int64>(one.at[0] - other.at[0])), difference
    while least > 1 and one.at < one.end and other.at < other.end:
        difference = <int64>(one.at[0] - other.at[0])
        least = min(least, llabs(difference))
        if difference < 0:
            one.at += 1
        else:
            other.at += 1
    return least


def spreads(array.array ids, list parts):
    cdef _Parts walk = _Parts(parts)
    cdef list found = []
    cdef double total, gap
    cdef Py_ssize_t at, index
    for at in range(len(ids)):
        total = 0
        for index in range(1, walk.move_to(ids.data.as_uints[at])):
            gap = _gap(walk.runs[index - 1], walk.runs[index])
            total += gap * gap
        found.append(<int64>sqrt(total))
    return found


cdef Py_ssize_t _viable(str one, str other, int64 most, int64* row) except -1:
    """How many letters of ``one`` can start a word within the distance; one more than all if it is such a word."""
    cdef Py_ssize_t width = len(other), at
    cdef int64 diagonal, above, least
    cdef Py_UCS4 letter
    for at in range(width + 1):
        row[at] = at
    for letter in one:
        diagonal = row[0]
        row[0] = least = diagonal + 1
        for at in range(width):
            above = row[at + 1]
            row[at + 1] = min(diagonal + (letter != <Py_UCS4>other[at]), above + 1, row[at] + 1)
            least = min(least, row[at + 1])
            diagonal = above
        if least > most:
            return row[0] - 1
    return len(one) + (row[width] <= most)


def within_distance(str one, str other, int64 most):
    if llabs(len(one) - len(other)) > most:
        return False
    cdef array.array row = array.clone(INTEGERS, len(other) + 1, False)
    return _viable(one, other, most, row.data.as_longlongs) > len(one)


cdef inline bint _starts(bytes word, bytes other, Py_ssize_t size) except -1:
    return len(word) >= size and memcmp(<char*>word, <char*>other, size) == 0


cpdef uint64 signature(str word):
    cdef uint64 bits = min(len(word), 255)
    cdef Py_UCS4 letter
    for letter in word:
        bits |= 256ULL << <uint32>letter % 56
    return bits


cdef inline bint _may_be_near(uint64 one, uint64 other, int64 most) noexcept:
    cdef uint64 lost = (one & ~other) >> 8, gained = (other & ~one) >> 8
    cdef int64 _
    if most == 1 and (lost & lost - 1) | (gained & gained - 1):
        return False
    for _ in range(most):
        lost &= lost - 1
        gained &= gained - 1
    return not (lost | gained) and llabs(<int64>(one & 255) - <int64>(other & 255)) <= most


def similar_words(list words, array.array signatures, Py_ssize_t start, str word, int64 most):
    cdef uint64 own = signature(word)
    cdef array.array row = array.clone(INTEGERS, len(word) + 1, False)
    cdef list found = []
    cdef bytes each
    cdef str text
    cdef Py_ssize_t at = start, viable, step, size
    while at < len(words):
        if not _may_be_near(own, signatures.data.as_ulonglongs[at], most):
            at += 1
            continue
        each = words[at]
        text = each.decode("utf-8", "surrogateescape")
        viable = _viable(text, word, most, row.data.as_longlongs)
        if viable > len(text):
            found.append(each)
        elif viable < len(text) and not 0xDC80 <= <uint32><Py_UCS4>text[viable] <= 0xDCFF:
            # Skip all words that start as hopelessly. An invalid byte might be part of a letter in them.
            size = viable + 1 if len(text) == len(each) else len(text[:viable + 1].encode("utf-8", "surrogateescape"))
            step = 1
            while step:
                if at + step < len(words) and _starts(words[at + step], each, size):
                    at += step
                    step *= 2
                else:
                    step //= 2
        at += 1
    return found
