/* The compact encodings of collections, in Redis's formats: listpacks (listpack.py has the layout) and intsets.

   They are read and edited where they lie: at the end of a key's entry, or in a block of their own. Only is_listpack
   and is_intset take bytes from outside. All else relies on what they check, also that each element has its shortest
   encoding, so that equal elements have equal bytes. */
#pragma once
#include <Python.h>
#include <stdint.h>
#include <string.h>

#include "blocks.h"

/* The kinds of compact encodings, as in packs.py. They continue the kinds of values in entries.h. */
enum { AS_LIST = 3, AS_SET, AS_INTSET, AS_ZSET, AS_HASH, AS_RECORD, AS_TIMED_HASH, AS_TIMED_SET };

enum { PACK_HEADER = 6, PACK_END = 0xFF, EMPTY_PACK = 7, INTSET_HEADER = 8, DIGITS_MAX = 24 };

/* The elements of one row: a member, a member with its score, a field with its value and perhaps its time. */
static inline int width_of(int kind) { return kind < AS_ZSET ? 1 : kind == AS_TIMED_HASH ? 3 : 2; }

static inline uint32_t read_uint32(const uint8_t *at) {
    uint32_t number;
    memcpy(&number, at, 4);
    return number;
}

static inline void write_uint32(uint8_t *at, uint32_t number) { memcpy(at, &number, 4); }

/* A signed little-endian integer of 2 to 8 bytes. */
static inline int64_t read_signed(const uint8_t *at, int size) {
    uint64_t bits = 0;
    for (int place = size; place--;) bits = bits << 8 | at[place];
    return (int64_t)(bits << (64 - 8 * size)) >> (64 - 8 * size);
}

/* ---- Integers as text */

/* Whether a text is a signed 64-bit integer in its one canonical form. */
static inline int is_integer(const char *text, Py_ssize_t size, int64_t *number) {
    if (!size || text[0] > '9') return 0;
    int minus = text[0] == '-';
    uint64_t found = 0;
    if (size == minus || size - minus > 19 || (text[minus] == '0' && size > 1)) return 0;
    for (Py_ssize_t at = minus; at < size; at++) {
        if (text[at] < '0' || text[at] > '9') return 0;
        found = 10 * found + (uint64_t)(text[at] - '0');
    }
    *number = (int64_t)(minus ? 0 - found : found);
    return found <= (uint64_t)INT64_MAX + minus;
}

/* Writes a number at the end of a buffer of DIGITS_MAX bytes, and returns where it starts. */
static inline const char *spell_integer(int64_t number, char *buffer, Py_ssize_t *size) {
    char *at = buffer + DIGITS_MAX;
    uint64_t rest = number < 0 ? 0 - (uint64_t)number : (uint64_t)number;
    do *--at = (char)('0' + rest % 10);
    while (rest /= 10);
    if (number < 0) *--at = '-';
    *size = buffer + DIGITS_MAX - at;
    return at;
}

/* ---- Reading a listpack */

static inline Py_ssize_t pack_size(const uint8_t *pack) { return read_uint32(pack); }

static inline Py_ssize_t pack_count(const uint8_t *pack) { return pack[4] | pack[5] << 8; }

static inline uint8_t *pack_first(uint8_t *pack) { return pack + PACK_HEADER; }

static inline uint8_t *pack_end(uint8_t *pack) { return pack + pack_size(pack) - 1; }

/* Bytes of an element before its back-length. */
static inline Py_ssize_t body_size(const uint8_t *at) {
    uint8_t head = *at;
    if ((head & 0xC0) == 0x80) return head - 0x7F;
    if (head < 0xE0) return head < 0x80 ? 1 : 2;
    if (head < 0xF0) return 2 + ((head & 15) << 8 | at[1]);
    return head == 0xF0 ? 5 + (Py_ssize_t)read_uint32(at + 1) : head == 0xF4 ? 9 : head - 0xEE;
}

static inline int back_size(Py_ssize_t body) {
    return body < 128 ? 1 : body < 16383 ? 2 : body < 2097151 ? 3 : body < 268435455 ? 4 : 5;
}

static inline uint8_t *next_element(uint8_t *at) {
    if ((*at & 0xC0) == 0x80) return at + *at - 0x7E;
    Py_ssize_t body = body_size(at);
    return at + body + back_size(body);
}

static inline uint8_t *previous_element(uint8_t *at) {
    Py_ssize_t body = 0;
    int shift = 0;
    do body |= (Py_ssize_t)(*--at & 0x7F) << shift, shift += 7;
    while (*at & 0x80);
    return at - body;
}

static inline uint8_t *skip_elements(uint8_t *at, Py_ssize_t count) {
    while (count--) at = next_element(at);
    return at;
}

/* The element with an index, from the nearer end. The count gives the end. */
static inline uint8_t *seek_element(uint8_t *pack, Py_ssize_t index) {
    Py_ssize_t behind = pack_count(pack) - index;
    if (index <= behind) return skip_elements(pack_first(pack), index);
    uint8_t *at = pack_end(pack);
    while (behind--) at = previous_element(at);
    return at;
}

static inline int holds_text(const uint8_t *at) { return (*at & 0xC0) == 0x80 || (*at >= 0xE0 && *at <= 0xF0); }

/* The number in an element that holds no text. */
static inline int64_t element_integer(const uint8_t *at) {
    if (*at < 0x80) return *at;
    if (*at < 0xE0) return (((*at & 0x1F) << 8 | at[1]) ^ 0x1000) - 0x1000;
    return read_signed(at + 1, (int)body_size(at) - 1);
}

/* An element as text. An integer is written to the buffer of DIGITS_MAX bytes. */
static inline const char *element_text(const uint8_t *at, char *buffer, Py_ssize_t *size) {
    if (!holds_text(at)) return spell_integer(element_integer(at), buffer, size);
    int head = *at < 0xC0 ? 1 : *at < 0xF0 ? 2 : 5;
    *size = body_size(at) - head;
    return (const char *)at + head;
}

/* The earliest time in a timed hash, or 0. */
static inline int64_t soonest_time(int kind, uint8_t *pack) {
    int64_t soonest = 0;
    for (uint8_t *at = pack_first(pack); *at != PACK_END; at = next_element(at)) {
        int64_t time = element_integer(at = skip_elements(at, width_of(kind) - 1));
        if (time && (!soonest || time < soonest)) soonest = time;
    }
    return soonest;
}

/* ---- An element that is to be searched for or written */

typedef struct {
    uint8_t head[9];
    int head_size;
    const char *text;
    Py_ssize_t body, size; /* without and with the back-length */
} Encoded;

static inline void encode_integer(Encoded *made, int64_t number) {
    int size = number >= 0 && number < 128            ? 1
               : number >= -4096 && number < 4096     ? 2
               : number == (int16_t)number            ? 3
               : number >= -8388608 && number < 8388608 ? 4
               : number == (int32_t)number            ? 5
                                                      : 9;
    memcpy(made->head + 1, &number, 8);
    made->head[0] = (uint8_t)(size == 1 ? number : size == 2 ? 0xC0 | (number >> 8 & 0x1F) : size == 9 ? 0xF4 : 0xEE + size);
    made->text = "";
    made->body = made->head_size = size;
    made->size = size + 1;
}

static inline void encode_element(Encoded *made, const char *text, Py_ssize_t size) {
    int64_t number;
    if (is_integer(text, size, &number)) return encode_integer(made, number);
    made->head_size = size < 64 ? 1 : size < 4096 ? 2 : 5;
    made->head[0] = (uint8_t)(size < 64 ? 0x80 | size : size < 4096 ? 0xE0 | size >> 8 : 0xF0);
    write_uint32(made->head + 1, (uint32_t)size);
    made->text = text;
    made->body = made->head_size + size;
    made->size = made->body + back_size(made->body);
}

static inline uint8_t back_byte(Py_ssize_t body, int left, int first) { return (body >> 7 * left & 0x7F) | (first ? 0 : 0x80); }

/* Returns the position after it. */
static inline uint8_t *write_element(uint8_t *at, const Encoded *element) {
    for (int place = 0; place < element->head_size; place++) at[place] = element->head[place];
    memcpy(at + element->head_size, element->text, element->body - element->head_size);
    at += element->body;
    for (int back = (int)(element->size - element->body), left = back; left--;)
        *at++ = back_byte(element->body, left, left == back - 1);
    return at;
}

static inline int is_element(const uint8_t *at, const Encoded *wanted) {
    Py_ssize_t size = wanted->body - wanted->head_size;
    if (*at != wanted->head[0]) return 0;
    for (int place = 1; place < wanted->head_size; place++)
        if (at[place] != wanted->head[place]) return 0;
    /* Names that are numbered differ in their last byte. */
    return !size || (at[wanted->body - 1] == (uint8_t)wanted->text[size - 1] && !memcmp(at + wanted->head_size, wanted->text, size));
}

/* The first row that begins with an element, and its index. NULL if there is none. */
static inline uint8_t *find_row(uint8_t *pack, int width, const Encoded *wanted, Py_ssize_t *row) {
    Py_ssize_t passed = 0;
    for (uint8_t *at = pack_first(pack); *at != PACK_END; at = skip_elements(at, width), passed++)
        if (is_element(at, wanted)) return *row = passed, at;
    return NULL;
}

/* ---- Editing */

/* A compact encoding at the end of a block of pages.pyx. */
typedef struct {
    uint8_t *start;
    Py_ssize_t before; /* bytes of the block in front of it */
    uint64_t *owner;   /* the word that has the block's address; NULL for a buffer with enough room */
    Count *count;      /* of the block's owner, or NULL */
    void *(*resize)(Count *, void *, Py_ssize_t); /* resize_block, which C cannot import */
} Packed;

static inline int resize_packed(Packed *packed, Py_ssize_t old, Py_ssize_t size) {
    Py_ssize_t room = block_room(packed->before + size);
    if (!packed->owner || room == block_room(packed->before + old)) return 0;
    uintptr_t address = (uintptr_t)(packed->start - packed->before);
    uint8_t *block = size > UINT32_MAX ? NULL : packed->resize(packed->count, (void *)address, room);
    if (!block) return size < old ? 0 : (PyErr_NoMemory(), -1);
    *packed->owner += (uint64_t)(uintptr_t)block - address;
    packed->start = block + packed->before;
    return 0;
}

static inline void write_header(uint8_t *pack, Py_ssize_t size, Py_ssize_t count) {
    write_uint32(pack, (uint32_t)size);
    pack[4] = (uint8_t)count, pack[5] = (uint8_t)(count >> 8);
}

static inline void write_empty(uint8_t *start, int kind) {
    memcpy(start, kind == AS_INTSET ? "\2\0\0\0\0\0\0" : "\7\0\0\0\0\0\xFF", kind == AS_INTSET ? INTSET_HEADER : EMPTY_PACK);
}

/* Replaces the bytes from `at` to `end` by a gap of `added` bytes, which the caller fills, and adds `more` to the count
   of elements. Returns the gap; NULL, with nothing changed, if there is no memory. Other pointers become invalid. */
static inline uint8_t *splice(Packed *packed, uint8_t *at, uint8_t *end, Py_ssize_t added, Py_ssize_t more) {
    Py_ssize_t from = at - packed->start, to = end - packed->start, old = pack_size(packed->start);
    Py_ssize_t size = old + added - (to - from);
    if (size > old && resize_packed(packed, old, size)) return NULL;
    if (size != old) memmove(packed->start + from + added, packed->start + to, old - to);
    if (size < old) resize_packed(packed, old, size);
    if (size != old || more) write_header(packed->start, size, pack_count(packed->start) + more);
    return packed->start + from;
}

/* Puts `count` elements in place of `removed` ones. Returns the position after them, or NULL. */
static inline uint8_t *replace_elements(Packed *packed, uint8_t *at, Py_ssize_t removed, const Encoded *elements, int count) {
    Py_ssize_t added = 0;
    for (int place = 0; place < count; place++) added += elements[place].size;
    at = splice(packed, at, skip_elements(at, removed), added, count - removed);
    for (int place = 0; at && place < count; place++) at = write_element(at, elements + place);
    return at;
}

/* ---- An intset: the width of a member, the count, and the members in ascending order */

static inline Py_ssize_t intset_count(const uint8_t *set) { return read_uint32(set + 4); }

static inline Py_ssize_t intset_size(const uint8_t *set) { return INTSET_HEADER + set[0] * intset_count(set); }

static inline int64_t intset_member(const uint8_t *set, Py_ssize_t index) {
    const uint8_t *at = set + INTSET_HEADER + set[0] * index;
    return set[0] == 2 ? read_signed(at, 2) : set[0] == 4 ? (int32_t)read_uint32(at) : read_signed(at, 8);
}

/* Whether a number is a member. `index` is where it is or belongs. */
static inline int find_number(const uint8_t *set, int64_t number, Py_ssize_t *index) {
    Py_ssize_t low = 0, high = intset_count(set);
    while (low < high) {
        Py_ssize_t middle = (low + high) / 2;
        if (intset_member(set, middle) < number) low = middle + 1;
        else high = middle;
    }
    *index = low;
    return low < intset_count(set) && intset_member(set, low) == number;
}

/* Whether the number is new, or -1. The width grows when it has to, and never shrinks. */
static inline int add_number(Packed *packed, int64_t number) {
    Py_ssize_t index, count = intset_count(packed->start);
    if (find_number(packed->start, number, &index)) return 0;
    int old = packed->start[0], width = number == (int16_t)number ? 2 : number == (int32_t)number ? 4 : 8;
    if (width < old) width = old;
    if (resize_packed(packed, intset_size(packed->start), INTSET_HEADER + width * (count + 1))) return -1;
    uint8_t *set = packed->start, *members = set + INTSET_HEADER;
    for (Py_ssize_t left = width == old ? 0 : count; left--;) {
        int64_t member = intset_member(set, left);
        memcpy(members + width * left, &member, width);
    }
    memmove(members + width * (index + 1), members + width * index, width * (count - index));
    memcpy(members + width * index, &number, width);
    set[0] = (uint8_t)width;
    write_uint32(set + 4, (uint32_t)count + 1);
    return 1;
}

static inline void delete_number(Packed *packed, Py_ssize_t index) {
    uint8_t *set = packed->start, *at = set + INTSET_HEADER + set[0] * index;
    Py_ssize_t count = intset_count(set) - 1, size = intset_size(set);
    memmove(at, at + set[0], set[0] * (count - index));
    write_uint32(set + 4, (uint32_t)count);
    resize_packed(packed, size, intset_size(set));
}

/* ---- Any compact encoding */

static inline Py_ssize_t small_size(int kind, const uint8_t *start) { return kind == AS_INTSET ? intset_size(start) : pack_size(start); }

static inline Py_ssize_t small_rows(int kind, const uint8_t *start) {
    return kind == AS_INTSET ? intset_count(start) : (uint32_t)pack_count(start) / (uint32_t)width_of(kind);
}

/* ---- Bytes from outside */

static inline int is_intset(const uint8_t *set, Py_ssize_t size) {
    if (size < INTSET_HEADER) return 0;
    uint32_t width = read_uint32(set);
    if ((width != 2 && width != 4 && width != 8) || size != intset_size(set)) return 0;
    for (Py_ssize_t index = 1; index < intset_count(set); index++)
        if (intset_member(set, index - 1) >= intset_member(set, index)) return 0;
    return 1;
}

/* Whether this is a listpack as the functions above would write it. */
static inline int is_listpack(uint8_t *pack, Py_ssize_t size) {
    if (size < EMPTY_PACK || size != pack_size(pack) || pack[size - 1] != PACK_END) return 0;
    Py_ssize_t count = 0, length;
    char buffer[DIGITS_MAX];
    Encoded again;
    for (uint8_t *at = pack_first(pack), *end = pack_end(pack); at < end; at += again.size, count++) {
        if (*at > 0xF4 || (*at == 0xF0 && end - at < 5) || body_size(at) >= end - at) return 0;
        if (holds_text(at)) {
            const char *text = element_text(at, buffer, &length);
            encode_element(&again, text, length);
        } else {
            encode_integer(&again, element_integer(at));
        }
        if (*at != again.head[0] || again.size > end - at) return 0;
        for (int back = (int)(again.size - again.body), place = 0; place < back; place++)
            if (at[again.body + place] != back_byte(again.body, back - 1 - place, !place)) return 0;
    }
    return count == pack_count(pack) && count < 0xFFFF;
}
