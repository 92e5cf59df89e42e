/* The sizes of blocks, and counts of their bytes. pages.pyx is the allocator. */
#pragma once
#include <stdint.h>

/* ASan sees an overrun only of a block that comes from malloc and has no room to spare. */
#ifdef __SANITIZE_ADDRESS__
enum { POOLED = 0 };
#else
enum { POOLED = 1 };
#endif

/* There is a size class every 16 bytes up to 256, and from there eight for each doubling, up to POOLED_MAX. */
enum { POOLED_MAX = 80 * 1024, CLASS_COUNT = 82 };

/* The logarithm of the distance between the classes around a size. */
static inline int step_bits(Py_ssize_t size) { return size <= 256 ? 4 : 60 - __builtin_clzll((uint64_t)size - 1); }

static inline int class_of(Py_ssize_t size) { return 8 * (step_bits(size) - 4) + (int)((size - 1) >> step_bits(size)); }

/* The bytes of the block that holds `size` bytes, at least one. */
static inline Py_ssize_t block_room(Py_ssize_t size) {
    Py_ssize_t step = !POOLED ? 1 : size > POOLED_MAX ? 256 : (Py_ssize_t)1 << step_bits(size);
    return (size + step - 1) & -step;
}

/* The bytes of one owner's blocks, which are part of `total` unless that is NULL. */
typedef struct Count {
    int64_t bytes;
    struct Count *total;
} Count;

static inline void add_bytes(Count *count, int64_t more) {
    for (; count; count = count->total) count->bytes += more;
}
