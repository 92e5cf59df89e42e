"""The allocator of keys and elements: pages that each hold blocks of one size class (``blocks.h``).

Pages lie in aligned *segments* whose first page has the headers of all, so a block's address gives its page and its
size. A page is filled from its start, and takes memory only as far as it was touched. An empty one goes back to the
system at once, but for a few spare ones.

A block has one owner, which can let it move. ``begin_compaction`` chooses the thinnest pages of each class, as many as
the others have room for. Nothing is allocated from them, and they become empty as the owners call ``move_block``.

A block above POOLED_MAX comes from malloc and has its size in front of it. That makes its address an odd multiple of 8,
which tells it from the others. All addresses are below 2**48.

The pages belong to the process and are guarded by the GIL. ``heap.py`` documents the functions for Python.
"""

from libc.stdint cimport uint32_t, uint64_t, uintptr_t
from libc.stdlib cimport free, malloc, realloc
from libc.string cimport memcpy, memset

cdef extern from *:
    """
    #include <sys/mman.h>
    #ifndef MAP_NORESERVE
    #define MAP_NORESERVE 0
    #endif
    static char *map_memory(char *at, size_t size) {
        int flags = MAP_PRIVATE | MAP_ANON | MAP_NORESERVE | (at ? MAP_FIXED : 0);
        void *start = mmap(at, size, PROT_READ | PROT_WRITE, flags, -1, 0);
        return start == MAP_FAILED ? NULL : start;
    }
    #ifdef __linux__
    #define release_memory(at, size) madvise(at, size, MADV_DONTNEED)
    #else  /* where that advice frees nothing */
    #define release_memory map_memory
    #endif
    """
    char *map_memory(char *at, size_t size) noexcept
    void release_memory(char *at, size_t size) noexcept
    int munmap(void *at, size_t size) noexcept

cdef enum:
    SEGMENT = 1 << 24
    SMALL_MAX = 2048  #: blocks up to this size have small pages
    SMALL_BITS = 16
    LARGE_BITS = 18
    SPARE_MAX = 1 << 20  #: bytes of empty pages of each size that are kept
    PREFIX = 8  #: bytes in front of a block from malloc
    ADDRESS_BITS = 48
    GRADES = 32  #: of how full a page is


cdef struct Page:
    void *freed  #: a block, which begins with the address of the next
    Page *next
    Page **link  #: what points to it in its list; a full page is in none
    char *start
    uint32_t room  #: of a block. The first header of a segment has the bits of its page size here.
    uint32_t used, capacity  #: blocks
    uint32_t fresh  #: the offset from which on no block was handed out
    uint32_t touched  #: bytes that take memory
    int size_class
    bint leaving  #: its blocks are to move


cdef struct SizeClass:
    Page *open  #: pages with room
    Py_ssize_t pages, used, capacity, room


cdef struct Pool:  #: the empty pages of one size
    Page *spare
    Page *released
    Py_ssize_t spare_count


cdef SizeClass[CLASS_COUNT] classes
cdef Pool[2] pools
cdef Page *leaving = NULL
cdef int64_t allocated = 0, active = 0, spare = 0, hits = 0, misses = 0


# ---- pages

cdef inline void link_page(Page **head, Page *page) noexcept:
    page.next, page.link = head[0], head
    if page.next != NULL:
        page.next.link = &page.next
    head[0] = page


cdef inline void unlink_page(Page *page) noexcept:
    page.link[0] = page.next
    if page.next != NULL:
        page.next.link = page.link


cdef inline bint is_pooled(void *block) noexcept:
    return POOLED and not <uintptr_t>block & PREFIX


cdef inline Page *page_of(void *block) noexcept:
    cdef uintptr_t offset = <uintptr_t>block & SEGMENT - 1
    cdef Page *headers = <Page *>(<char *>block - offset)
    return headers + (offset >> headers.room)


cdef inline int page_bits(Py_ssize_t room) noexcept:
    return SMALL_BITS if room <= SMALL_MAX else LARGE_BITS


cdef bint add_segment(Pool *pool, int bits) noexcept:
    cdef char *mapped = map_memory(NULL, 2 * SEGMENT)
    cdef Py_ssize_t index
    if mapped == NULL:
        return False
    if <uint64_t><uintptr_t>(mapped + 2 * SEGMENT) >> ADDRESS_BITS:
        munmap(mapped, 2 * SEGMENT)
        return False
    cdef size_t before = SEGMENT - (<uintptr_t>mapped & SEGMENT - 1)
    cdef Page *headers = <Page *>(mapped + before)
    munmap(mapped, before)
    if before < SEGMENT:
        munmap(mapped + before + <size_t>SEGMENT, SEGMENT - before)
    headers.room = bits
    for index in range((<Py_ssize_t>SEGMENT >> bits) - 1, 0, -1):
        headers[index].start = <char *>headers + (index << bits)
        link_page(&pool.released, &headers[index])
    return True


cdef Page *open_page(int index, Py_ssize_t room) noexcept:
    global active, spare
    cdef Pool *pool = &pools[<int>(room > SMALL_MAX)]
    cdef SizeClass *size_class = &classes[index]
    cdef Page *page = pool.spare
    if page != NULL:
        pool.spare_count -= 1
        spare -= page.touched
        active += page.touched
    elif pool.released != NULL or add_segment(pool, page_bits(room)):
        page = pool.released
    else:
        return NULL
    unlink_page(page)
    page.freed, page.fresh, page.leaving, page.size_class = NULL, 0, False, index
    size_class.room = page.room = room
    size_class.capacity = page.capacity = (1 << page_bits(room)) // room
    size_class.pages += 1
    link_page(&size_class.open, page)
    return page


cdef void close_page(Page *page) noexcept:
    global active, spare
    cdef Pool *pool = &pools[<int>(page.room > SMALL_MAX)]
    cdef int bits = page_bits(page.room)
    unlink_page(page)
    classes[page.size_class].pages -= 1
    active -= page.touched
    if pool.spare_count < <Py_ssize_t>SPARE_MAX >> bits:
        pool.spare_count += 1
        spare += page.touched
        link_page(&pool.spare, page)
    else:
        release_memory(page.start, 1 << bits)
        page.touched = 0
        link_page(&pool.released, page)


# ---- blocks

cdef inline void *take_pooled(Py_ssize_t room) noexcept:
    global active
    cdef int index = class_of(room)
    cdef Page *page = classes[index].open
    if page == NULL:
        page = open_page(index, room)
        if page == NULL:
            return NULL
    cdef void *block = page.freed
    if block != NULL:
        page.freed = (<void **>block)[0]
    else:
        block = page.start + page.fresh
        page.fresh += room
        if page.fresh > page.touched:
            active += page.fresh - page.touched
            page.touched = page.fresh
    classes[index].used += 1
    page.used += 1
    if page.used == page.capacity:
        unlink_page(page)
    return block


cdef inline void return_pooled(Page *page, void *block) noexcept:
    (<void **>block)[0] = page.freed
    page.freed = block
    if page.used == page.capacity:
        link_page(&classes[page.size_class].open, page)
    classes[page.size_class].used -= 1
    page.used -= 1
    if not page.used:
        close_page(page)


cdef void *take_single(Py_ssize_t room) noexcept:
    global active
    cdef int64_t *start = <int64_t *>malloc(room + PREFIX)
    if start == NULL or <uint64_t><uintptr_t>(start + 1) >> ADDRESS_BITS:
        free(start)
        return NULL
    start[0] = room
    active += room
    return start + 1


cdef void *resize_single(Count *count, void *block, Py_ssize_t room) noexcept:
    global active, allocated
    cdef int64_t *start = <int64_t *>realloc(<int64_t *>block - 1, room + PREFIX)
    if start == NULL:
        return NULL
    active += room - start[0]
    allocated += room - start[0]
    add_bytes(count, room - start[0])
    start[0] = room
    return start + 1


cdef Py_ssize_t room_of(void *block) noexcept:
    """The bytes of a block."""
    return page_of(block).room if is_pooled(block) else (<int64_t *>block - 1)[0]


cdef void *allocate_block(Count *count, Py_ssize_t size) noexcept:
    """A block of ``block_room(size)`` bytes, or NULL if there is no memory."""
    global allocated
    cdef Py_ssize_t room = block_room(size)
    cdef void *block = take_pooled(room) if POOLED and room <= POOLED_MAX else take_single(room)
    if block != NULL:
        allocated += room
        add_bytes(count, room)
    return block


cdef void *allocate_zeroed(Count *count, Py_ssize_t size) noexcept:
    cdef void *block = allocate_block(count, size)
    return block if block == NULL else memset(block, 0, size)


cdef void free_block(Count *count, void *block) noexcept:
    """``block`` may be NULL."""
    global active, allocated
    if block == NULL:
        return
    cdef Py_ssize_t room = room_of(block)
    allocated -= room
    add_bytes(count, -room)
    if is_pooled(block):
        return_pooled(page_of(block), block)
    else:
        active -= room
        free(<int64_t *>block - 1)


cdef void *resize_block(Count *count, void *block, Py_ssize_t size) noexcept:
    """As realloc: ``block`` may be NULL, and stays valid if NULL is returned."""
    cdef Py_ssize_t room = 0 if block == NULL else room_of(block)
    if room == block_room(size):
        return block
    if min(room, size) > POOLED_MAX:
        return resize_single(count, block, block_room(size))
    cdef void *resized = allocate_block(count, size)
    if resized != NULL and block != NULL:
        memcpy(resized, block, min(room, block_room(size)))
        free_block(count, block)
    return resized


# ---- compaction

cdef bint must_move(void *block) noexcept:
    """Whether ``move_block`` would move it; the block is not read. Under ASan all move, which exposes stale pointers."""
    return block != NULL and (not POOLED or (is_pooled(block) and page_of(block).leaving))


cdef void *move_block(void *block) noexcept:
    """The new address of a block, which may be the old one."""
    global hits, misses
    cdef void *moved = allocate_block(NULL, room_of(block)) if must_move(block) else NULL
    if moved == NULL:
        misses += block != NULL
        return block
    hits += 1
    memcpy(moved, block, room_of(block))
    free_block(NULL, block)
    return moved


cdef inline Py_ssize_t surplus_of(SizeClass *size_class) noexcept:
    """How many of its pages a class could do without."""
    return size_class.pages and size_class.pages - (size_class.used + size_class.capacity - 1) // size_class.capacity


cdef void choose_leaving(SizeClass *size_class) noexcept:
    cdef Py_ssize_t[GRADES] pages
    cdef Py_ssize_t left = surplus_of(size_class), grade
    cdef Page *page = size_class.open if left else NULL
    cdef Page *after
    memset(pages, 0, sizeof(pages))
    while page != NULL:
        pages[page.used * GRADES // page.capacity] += 1
        page = page.next
    for grade in range(<Py_ssize_t>GRADES):
        pages[grade] = min(pages[grade], left)
        left -= pages[grade]
    page = size_class.open if surplus_of(size_class) else NULL
    while page != NULL:
        after, grade = page.next, page.used * GRADES // page.capacity
        if pages[grade]:
            pages[grade] -= 1
            page.leaving = True
            unlink_page(page)
            link_page(&leaving, page)
        page = after


def begin_compaction():
    cdef int index
    end_compaction()
    for index in range(<int>CLASS_COUNT):
        choose_leaving(&classes[index])
        yield


def end_compaction():
    cdef Page *page
    cdef int64_t left = 0
    while leaving != NULL:
        page = leaving
        left += page.capacity * page.room
        page.leaving = False
        unlink_page(page)
        link_page(&classes[page.size_class].open, page)
    return left


def moves_all():
    return not POOLED


def read_figures():
    cdef int64_t reclaimable = 0
    cdef int index
    for index in range(<int>CLASS_COUNT):
        reclaimable += surplus_of(&classes[index]) * classes[index].capacity * classes[index].room
    return allocated, active, active + spare, reclaimable, hits, misses
