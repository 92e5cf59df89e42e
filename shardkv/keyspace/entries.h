/* The memory layout of the compact key table (table/compact.pyx): entries, and the hash buckets that point to them. */
#pragma once
#include <stdint.h>
#include <string.h>

#include "pack_format.h"

/* ---- An entry is one block: this header, [the expiry time,] [long sizes,] the key, the value. */

typedef struct {
    uint64_t key_size : 8;  /* LONG_KEY: a word follows that has it, and above it the size of a long text */
    uint64_t short_size : 12; /* of the value, or LONG_TEXT; a collection has its own header */
    uint64_t kind : 4;
    uint64_t expires : 1;
    uint64_t stamp : 39;
} Entry;

enum { LONG_KEY = 255, LONG_TEXT = 4095, KEY_BITS = 40, EMBEDDED_MAX = 64 * 1024, REFERENCE_SIZE = 16 };

/* What the value's bytes are: its text, an int64, a reference with the object's recorded weight, or with a greater kind
   a collection's compact encoding. */
enum { AS_TEXT, AS_INTEGER, AS_OBJECT };

static inline int64_t *expiry_of(Entry *entry) { return (int64_t *)(entry + 1); }

static inline Py_ssize_t key_size_of(Entry *entry) {
    return entry->key_size == LONG_KEY ? expiry_of(entry)[entry->expires] & ((1LL << KEY_BITS) - 1) : (int64_t)entry->key_size;
}

static inline char *key_of(Entry *entry) {
    return (char *)(entry + 1 + entry->expires + (entry->key_size == LONG_KEY));
}

static inline char *value_of(Entry *entry) { return key_of(entry) + key_size_of(entry); }

static inline Py_ssize_t value_size_of(Entry *entry) {
    if (entry->kind > AS_OBJECT) return small_size(entry->kind, (uint8_t *)value_of(entry));
    return entry->short_size == LONG_TEXT ? expiry_of(entry)[entry->expires] >> KEY_BITS : (Py_ssize_t)entry->short_size;
}

static inline int has_long_sizes(Py_ssize_t key_size, int kind, Py_ssize_t value_size) {
    return key_size >= LONG_KEY || (kind == AS_TEXT && value_size >= LONG_TEXT);
}

static inline Py_ssize_t entry_size(Py_ssize_t key_size, int kind, Py_ssize_t value_size, int expires) {
    return sizeof(Entry) * (1 + expires + has_long_sizes(key_size, kind, value_size)) + key_size + value_size;
}

/* `expires` must be set. */
static inline void write_sizes(Entry *entry, Py_ssize_t key_size, int kind, Py_ssize_t value_size) {
    int is_long = has_long_sizes(key_size, kind, value_size);
    if (kind > AS_OBJECT) value_size = 0;
    entry->kind = kind;
    entry->key_size = is_long ? LONG_KEY : key_size;
    entry->short_size = value_size < LONG_TEXT ? value_size : LONG_TEXT;
    if (is_long) expiry_of(entry)[entry->expires] = (int64_t)value_size << KEY_BITS | key_size;
}

static inline int64_t integer_of(Entry *entry) {
    int64_t number;
    memcpy(&number, value_of(entry), sizeof number);
    return number;
}

static inline PyObject *object_of(Entry *entry) {
    PyObject *object;
    memcpy(&object, value_of(entry), sizeof object);
    return object;
}

static inline int64_t weight_of(Entry *entry) {
    int64_t weight;
    memcpy(&weight, value_of(entry) + 8, sizeof weight);
    return weight;
}

static inline void set_weight(Entry *entry, int64_t weight) { memcpy(value_of(entry) + 8, &weight, sizeof weight); }

/* ---- A cell is 0, or 16 bits of a key's hash (its tag), the address of its entry, and flags in the alignment bits.

   Probing, resizing and the background scans read cells only, and so do not miss the cache once per entry. */

typedef uint64_t Cell;

enum { CELL_EXPIRES = 1, CELL_OBJECT = 2, TAG_SHIFT = 48 };

static inline Entry *entry_of(Cell cell) { return (Entry *)(uintptr_t)(cell & ((1ULL << TAG_SHIFT) - 8)); }

static inline Cell cell_for(uint32_t tag, Entry *entry) {
    return (Cell)tag << TAG_SHIFT | (uintptr_t)entry | (entry->expires ? CELL_EXPIRES : 0)
           | (entry->kind == AS_OBJECT ? CELL_OBJECT : 0);
}

static inline uint64_t folded_product(uint64_t one, uint64_t other) {
    __uint128_t product = (__uint128_t)one * other;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

/* Both factors depend on the seed, so that no key can zero a product without knowing it. */
static inline uint32_t tag_of(uint64_t seed, const char *key, Py_ssize_t size) {
    const uint64_t golden = 0x9E3779B97F4A7C15ULL, mask = (seed + 1) * golden;
    uint64_t state = folded_product(mask + (uint64_t)size, golden), first = 0, last = 0;
    for (; size > 16; key += 16, size -= 16) {
        memcpy(&first, key, 8);
        memcpy(&last, key + 8, 8);
        state = folded_product(first ^ mask, last ^ state);
    }
    if (size >= 8) {
        memcpy(&first, key, 8);
        memcpy(&last, key + size - 8, 8);
    } else {
        while (size) first = first << 8 | (unsigned char)key[--size];
    }
    return (uint32_t)(folded_product(folded_product(first ^ mask, last ^ state), golden) >> TAG_SHIFT);
}

/* ---- A bucket is an array of cells with linear probing. At least one cell is 0. */

typedef struct {
    Cell *cells;
    int64_t soonest;  /* no key expires before this */
    uint32_t capacity, count, expiring;
    /* An odd number that differs by capacity: keys that arrive in the order of another bucket do not pile up.
       0 in a small bucket, whose keys then stay in the order of their insertion. */
    uint32_t mixer;
} Bucket;

static inline uint32_t home_of(Bucket *bucket, uint32_t tag) {
    return (uint32_t)((uint64_t)(uint16_t)(tag * bucket->mixer) * bucket->capacity >> 16);
}

static inline uint32_t place_after(Bucket *bucket, uint32_t place) { return place + 1 == bucket->capacity ? 0 : place + 1; }

/* The first place from this one on whose cell is empty or has the tag. */
static inline uint32_t next_match(Bucket *bucket, uint32_t place, uint32_t tag) {
    while (bucket->cells[place] && bucket->cells[place] >> TAG_SHIFT != tag) place = place_after(bucket, place);
    return place;
}

/* The cell of a key, or the empty one where it belongs. */
static inline Cell *probe(Bucket *bucket, uint32_t tag, const char *key, Py_ssize_t size) {
    for (uint32_t place = home_of(bucket, tag);; place = place_after(bucket, place)) {
        place = next_match(bucket, place, tag);
        Entry *entry = entry_of(bucket->cells[place]);
        if (!entry || (key_size_of(entry) == size && !memcmp(key_of(entry), key, size))) return &bucket->cells[place];
    }
}
