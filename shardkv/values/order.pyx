"""The compiled sorted list of ``(score, member)`` for large sorted sets.

Entries are stored in blocks with parallel score and member arrays, so a search compares adjacent numbers and reads a
member only on a tie. A Fenwick tree counts the entries before each block, so a rank costs O(log n), as in Redis's skip
list. A member is the element that holds its score in the sorted set's ``CompactBuckets``.
"""

from cpython.mem cimport PyMem_Free, PyMem_Malloc
from libc.stdlib cimport qsort
from libc.string cimport memcmp, memcpy, memmove

from .compact_buckets cimport (
    AS_FLOAT, AS_TRUE, SHARED, Search, Text, bytes_of, element_at, float_of, key_of, new_element, prefetch_elements,
    prefetch_searches, release, text_of,
)
from .pages cimport allocate_block, free_block, move_block, must_move, resize_block

cdef extern from *:
    void prefetch_line "__builtin_prefetch"(const void *) noexcept

cdef enum:
    OBJECT_SIZE = 96
    FEW = 4  #: blocks that the arrays always have room for
    MOVED_AT_ONCE = 2  #: blocks


cdef inline int compare(Element *member, const char *text, Py_ssize_t length) noexcept:
    """Below 0 if a member sorts before another with the same score, 0 if it is the same."""
    cdef Text own = key_of(member)
    cdef int way = memcmp(own.start, text, min(own.size, length))
    return way if way else (own.size > length) - (own.size < length)


cdef inline bint before(Element *member, const char *text, Py_ssize_t length) noexcept:
    return compare(member, text, length) < 0


cdef void release_block(Order order, Block *block) noexcept:
    cdef int place
    for place in range(block.count):
        prefetch_line(block.member[place])
    for place in range(block.count):
        release(block.member[place])
    free_block(&order.held, block)


ctypedef int (*Comparison)(const void *, const void *) noexcept nogil


cdef int compare_ranked(const Ranked *one, const Ranked *other) noexcept:
    if one.score != other.score:
        return -1 if one.score < other.score else 1
    return compare(one.member, key_of(other.member).start, key_of(other.member).size)


cdef Order build_order(CompactBuckets scores, Ranked *entries):
    """Build the order of a sorted set block by block. ``entries`` has all elements of ``scores``, sorted or not."""
    cdef Order order = Order()
    cdef Block *block = order.blocks[0]
    cdef Py_ssize_t count = scores.count, at
    order.scores = scores
    for at in range(1, count):
        if compare_ranked(&entries[at - 1], &entries[at]) > 0:
            qsort(entries, count, sizeof(Ranked), <Comparison><void *>compare_ranked)
            break
    for at in range(count):
        if block.count == ROOM - 1 and at < count - 1:  # As with ``insert``, only the last block can be full.
            block = <Block *>allocate_block(&order.held, sizeof(Block))
            if block == NULL:
                raise MemoryError
            block.count = 0
            order.add_block(order.many, block)
        prefetch_line(entries[min(at + 8, count - 1)].member)
        entries[at].member.flags |= SHARED
        block.score[block.count] = order.last[order.many - 1] = entries[at].score
        block.member[block.count] = entries[at].member
        block.count += 1
        order.size += 1
    order.recount()
    return order


cdef void discard_members(CompactBuckets scores, Block *block) noexcept:
    """Remove the members of a block from their buckets. The block keeps them alive."""
    cdef Search[ROOM] searches
    cdef int place
    for place in range(block.count):
        prefetch_line(block.member[place])
    for place in range(block.count):
        searches[place].buckets, searches[place].key = <void *>scores, key_of(block.member[place])
    prefetch_searches(searches, block.count)
    for place in range(block.count):
        scores.discard(searches[place].key)


cdef Py_ssize_t discard_blocks(Order order, CompactBuckets scores, int first, Py_ssize_t most) noexcept:
    """Remove whole blocks from ``first`` on, which is not 0, with up to ``most`` entries. Returns how many they had."""
    cdef int end = first
    cdef Py_ssize_t gone = 0
    while end < order.many and gone + order.blocks[end].count <= most:
        gone += order.blocks[end].count
        discard_members(scores, order.blocks[end])
        release_block(order, order.blocks[end])
        end += 1
    if gone:
        memmove(order.blocks + first, order.blocks + end, (order.many - end) * sizeof(Block *))
        memmove(order.last + first, order.last + end, (order.many - end) * sizeof(double))
        order.many -= end - first
        order.size -= gone
        while order.room > FEW and order.many <= order.room // 4:
            order.make_room(order.room // 2)
        order.recount()
    return gone


cdef class Order:
    """Entries ``(score, member)`` in order. Each member is there once, and is ``bytes``."""

    def __cinit__(self):
        self.held.bytes = OBJECT_SIZE
        block = <Block *>allocate_block(&self.held, sizeof(Block))
        if block == NULL:
            raise MemoryError
        block.count = 0
        self.add_block(0, block)

    def __init__(self, entries=()):
        """``entries`` may be in any order; sorted input is fastest."""
        for entry in entries:
            self.add(entry)

    @staticmethod
    def over(CompactBuckets scores, entries):
        """An order that shares its members with ``scores``, where each must be before it is added."""
        cdef Order made = Order()
        made.scores = scores
        made.__init__(entries)
        return made

    @staticmethod
    def of(CompactBuckets scores not None):
        """The order of all members of ``scores``, with which it shares them."""
        cdef Ranked *entries = <Ranked *>PyMem_Malloc(scores.count * sizeof(Ranked))
        cdef Py_ssize_t index, place, count = 0
        cdef Element *element
        if entries == NULL:
            raise MemoryError
        try:
            for index in range(scores.bucket_count):
                prefetch_elements(&scores.buckets[index])
                for place in range(scores.buckets[index].count):
                    element = element_at(&scores.buckets[index], place)
                    if element.flags != AS_FLOAT:
                        raise ValueError("a member has no score, or is in an order already")
                    entries[count] = Ranked(float_of(element), element)
                    count += 1
            return build_order(scores, entries)
        finally:
            PyMem_Free(entries)

    def __dealloc__(self):
        self.forget()
        free_block(NULL, self.blocks)
        free_block(NULL, self.last)
        free_block(NULL, self.sums)

    cdef void forget(self) noexcept:
        cdef int at
        for at in range(self.many):
            release_block(self, self.blocks[at])
        self.many = 0

    # ---- blocks

    cdef bint make_room(self, int room) noexcept:
        """Resize the arrays. If there is no memory, each still has ``self.room``."""
        blocks = <Block **>resize_block(&self.held, self.blocks, room * sizeof(Block *))
        if blocks != NULL:
            self.blocks = blocks
        last = <double *>resize_block(&self.held, self.last, room * sizeof(double))
        if last != NULL:
            self.last = last
        sums = <int *>resize_block(&self.held, self.sums, (room + 1) * sizeof(int))
        if sums != NULL:
            self.sums = sums
        if room < self.room or not (blocks == NULL or last == NULL or sums == NULL):
            self.room = room
        return self.room == room

    cdef int add_block(self, int at, Block *block) except -1:
        if self.many == self.room and not self.make_room(max(2 * self.room, <int>FEW)):
            free_block(&self.held, block)
            raise MemoryError
        memmove(self.blocks + at + 1, self.blocks + at, (self.many - at) * sizeof(Block *))
        memmove(self.last + at + 1, self.last + at, (self.many - at) * sizeof(double))
        self.blocks[at] = block
        self.last[at] = block.score[block.count - 1] if block.count else 0.0
        self.many += 1
        if at == self.many - 1:  # only the new block's sum is missing, so sorted input takes no quadratic time
            self.sums[self.many] = block.count + self.rank(at, 0) - self.rank(self.many & at, 0)
        else:
            self.recount()
        return 0

    cdef int drop_block(self, int at) except -1:
        free_block(&self.held, self.blocks[at])
        self.many -= 1
        memmove(self.blocks + at, self.blocks + at + 1, (self.many - at) * sizeof(Block *))
        memmove(self.last + at, self.last + at + 1, (self.many - at) * sizeof(double))
        if self.room > FEW and self.many <= self.room // 4:
            self.make_room(self.room // 2)
        self.recount()
        return 0

    cdef void recount(self) noexcept:
        """Rebuild the Fenwick tree."""
        cdef int at, above
        for at in range(self.many):
            self.sums[at + 1] = self.blocks[at].count
        for at in range(1, self.many + 1):
            above = at + (at & -at)
            if above <= self.many:
                self.sums[above] += self.sums[at]

    cdef void count(self, int block, int more) noexcept:
        cdef int at = block + 1
        while at <= self.many:
            self.sums[at] += more
            at += at & -at

    # ---- positions

    cdef int find(self, double score, const char *text, Py_ssize_t length, int *block) noexcept:
        """The lower bound of an entry: its block and the offset in it."""
        cdef int low = 0, high = self.many - 1, middle
        cdef Block *at
        while low < high:
            middle = (low + high) // 2
            at = self.blocks[middle]
            if self.last[middle] < score or (
                self.last[middle] == score and before(at.member[at.count - 1], text, length)
            ):
                low = middle + 1
            else:
                high = middle
        block[0] = low
        at = self.blocks[low]
        low, high = 0, at.count
        while low < high:
            middle = (low + high) // 2
            if at.score[middle] < score or (at.score[middle] == score and before(at.member[middle], text, length)):
                low = middle + 1
            else:
                high = middle
        return low

    cdef Py_ssize_t rank(self, int block, int place) noexcept:
        """The rank of a position."""
        cdef Py_ssize_t found = place
        while block:
            found += self.sums[block]
            block -= block & -block
        return found

    cdef int place_of(self, Py_ssize_t rank, int *block) noexcept:
        """The position of a rank, which must be in range."""
        cdef int at = 0, step = 1
        while 2 * step <= self.many:
            step *= 2
        while step:
            if at + step <= self.many and self.sums[at + step] <= rank:
                at += step
                rank -= self.sums[at]
            step //= 2
        block[0] = at
        return <int>rank

    # ---- changing

    cdef int insert(self, double score, Element *member) except -1:
        """Add an entry that is not there, and share its element."""
        if member.flags & SHARED:
            raise ValueError("the member is in an order already")
        cdef int at, place = self.find(score, key_of(member).start, key_of(member).size, &at)
        cdef int half
        cdef Block *block = self.blocks[at]
        cdef Block *after
        if block.count == ROOM:
            after = <Block *>allocate_block(&self.held, sizeof(Block))
            if after == NULL:
                raise MemoryError
            # Keep blocks full when entries arrive in order.
            half = ROOM - 1 if at == self.many - 1 and place == ROOM else ROOM // 2
            after.count = ROOM - half
            memcpy(after.score, &block.score[half], after.count * sizeof(double))
            memcpy(after.member, &block.member[half], after.count * sizeof(Element *))
            block.count = half
            self.count(at, -after.count)
            self.last[at] = block.score[half - 1]
            self.add_block(at + 1, after)
            if place > half:
                place -= half
                at += 1
                block = after
        memmove(&block.score[place + 1], &block.score[place], (block.count - place) * sizeof(double))
        memmove(&block.member[place + 1], &block.member[place], (block.count - place) * sizeof(Element *))
        member.flags |= SHARED
        block.score[place] = score
        block.member[place] = member
        block.count += 1
        self.last[at] = block.score[block.count - 1]
        self.size += 1
        self.count(at, 1)
        return 0

    cdef int delete(self, int at, int place) except -1:
        """Remove the entry at a position."""
        cdef Block *block = self.blocks[at]
        cdef Block *after
        cdef Element *gone = block.member[place]
        block.count -= 1
        memmove(&block.score[place], &block.score[place + 1], (block.count - place) * sizeof(double))
        memmove(&block.member[place], &block.member[place + 1], (block.count - place) * sizeof(Element *))
        self.size -= 1
        self.count(at, -1)
        if not block.count:
            if self.many > 1:
                self.drop_block(at)
        else:
            self.last[at] = block.score[block.count - 1]
            if block.count < ROOM // 4 and at + 1 < self.many and block.count + self.blocks[at + 1].count <= ROOM // 2:
                after = self.blocks[at + 1]
                memcpy(&block.score[block.count], after.score, after.count * sizeof(double))
                memcpy(&block.member[block.count], after.member, after.count * sizeof(Element *))
                block.count += after.count
                self.last[at] = block.score[block.count - 1]
                self.drop_block(at + 1)
        release(gone)
        return 0

    cdef bint take_out(self, double score, const char *text, Py_ssize_t length) except -1:
        """Remove an entry; whether it existed."""
        cdef int at, place = self.find(score, text, length, &at)
        cdef Block *block = self.blocks[at]
        if place == block.count or block.score[place] != score or compare(block.member[place], text, length):
            return False
        self.delete(at, place)
        return True

    # ---- as a sequence

    def add(self, entry):
        """Add an entry that is not there."""
        score, member = entry
        cdef Element *element = NULL if self.scores is None else self.scores.find(text_of(member))
        if element != NULL:
            self.insert(score, element)
            return
        element = new_element(text_of(member), AS_TRUE, Text(b"", 0))
        try:
            self.insert(score, element)
        finally:
            release(element)

    def remove(self, entry):
        """Remove an entry. Raises ValueError if it is not there."""
        score, member = entry
        if not self.take_out(score, <bytes?>member, len(<bytes>member)):
            raise ValueError(f"{entry!r} is not in the order")

    def bisect_left(self, entry):
        """The number of entries before this one, which need not exist."""
        cdef int at, place
        score, member = entry
        place = self.find(score, <bytes?>member, len(<bytes>member), &at)
        return self.rank(at, place)

    def __len__(self):
        return self.size

    def entries(self, Py_ssize_t start, Py_ssize_t end):
        """The entries at ranks [``start``, ``end``)."""
        cdef int at = 0, place = self.place_of(start, &at) if self.has_ranks(start, end) else 0
        cdef Block *block = self.blocks[at]
        cdef list found = []
        for _ in range(end - start):
            if place == block.count:
                at += 1
                place = 0
                block = self.blocks[at]
            prefetch_line(block.member[min(place + 8, block.count - 1)])
            found.append((block.score[place], bytes_of(key_of(block.member[place]))))
            place += 1
        return found

    def splice(self, Py_ssize_t start, Py_ssize_t end):
        """Remove the entries at ranks [``start``, ``end``)."""
        cdef int at, place
        for _ in range(end - start if self.has_ranks(start, end) else 0):
            place = self.place_of(start, &at)
            self.delete(at, place)

    def discard_ranks(self, CompactBuckets scores not None, Py_ssize_t start, Py_ssize_t end):
        """Like ``splice``, and remove the members from ``scores`` too."""
        cdef int at, place
        if not self.has_ranks(start, end):
            return
        place = self.place_of(start, &at)
        end -= discard_blocks(self, scores, at + 1, end - start - (self.blocks[at].count - place))
        for _ in range(end - start):
            place = self.place_of(start, &at)
            scores.discard(key_of(self.blocks[at].member[place]))
            self.delete(at, place)

    cdef bint has_ranks(self, Py_ssize_t start, Py_ssize_t end) except -1:
        """Whether a valid range of ranks is not empty."""
        if not 0 <= start <= end <= self.size:
            raise IndexError(f"no ranks from {start} to {end}")
        return start < end

    def __iter__(self):
        cdef Py_ssize_t start = 0
        while start < self.size:
            yield from self.entries(start, min(start + <Py_ssize_t>ROOM, self.size))
            start += ROOM

    def take_apart(self):
        """Free the entries incrementally, one batch per iteration. They must not be used afterwards."""
        while self.many:
            self.many -= 1
            self.size -= self.blocks[self.many].count
            release_block(self, self.blocks[self.many])
            yield None

    def memory(self):
        """The size in bytes, without the members."""
        return self.held.bytes

    def compact(self, int cursor, /):
        """See ``heap.Movable``. It moves the members that it shares, too."""
        cdef int at, place, end = min(cursor + MOVED_AT_ONCE, self.many)
        cdef Element **member
        if not cursor:
            self.blocks = <Block **>move_block(self.blocks)
            self.last = <double *>move_block(self.last)
            self.sums = <int *>move_block(self.sums)
        for at in range(cursor, end):
            self.blocks[at] = <Block *>move_block(self.blocks[at])
            member = self.blocks[at].member
            for place in range(self.blocks[at].count if self.scores is not None else 0):
                if must_move(member[place]):
                    member[place] = self.scores.relocate(member[place])
        return end if end < self.many else 0

    def _check(self):
        """Assert the invariants."""
        cdef int at
        cdef Py_ssize_t found = 0
        for at in range(self.many):
            assert self.rank(at, 0) == found
            found += self.blocks[at].count
            assert self.blocks[at].count or self.many == 1
            assert not self.blocks[at].count or self.last[at] == self.blocks[at].score[self.blocks[at].count - 1]
        assert found == self.size
        entries = list(self)
        assert entries == sorted(entries)
