/* Prefetches dict entries before they are looked up. Correctness does not depend on the dict internals read here.

   A look-up in a large keyspace is four cache misses, in sequence: the dict, its index, the entry, the key.
   For a window of requests each step is taken for all of them before the next, so that their misses overlap. */
#pragma once
#define PY_SSIZE_T_CLEAN
#include <Python.h>

#if defined(__GNUC__) && PY_VERSION_HEX >= 0x030B0000 && PY_VERSION_HEX < 0x030F0000 && !defined(Py_GIL_DISABLED)
#define Py_BUILD_CORE 1
#undef _PyGC_FINALIZED  /* in Python 3.12 a macro of Python.h, and a function of the internal headers */
#include "internal/pycore_dict.h"
#undef Py_BUILD_CORE

typedef struct { PyObject *dict; Py_hash_t hash; size_t place, perturb; PyDictKeyEntry *entry; } Seek;

/* Bytes of a table's beginning that are fetched before it is known how large the table is. */
#define TABLE_HEAD 128
/* Probes per dict; a key is rarely found later. */
#define PROBES 3

/* The location of an entry's number in a dict's index. */
static inline void *place_in(const PyDictKeysObject *keys, size_t place) {
    return (char *)keys->dk_indices + (place << (keys->dk_log2_index_bytes - keys->dk_log2_size));
}

static inline PyDictKeyEntry *entry_at(PyDictKeysObject *keys, size_t place) {
    const void *at = place_in(keys, place);
    int size = keys->dk_log2_size;
    Py_ssize_t index = size < 8 ? *(const int8_t *)at : size < 16 ? *(const int16_t *)at : *(const int32_t *)at;
    return index < 0 ? NULL : &DK_ENTRIES(keys)[index];
}

static inline void prefetch(Seek *seeks, int count) {
    int left = 0;
    for (int i = 0; i < count; i++) __builtin_prefetch(&((PyDictObject *)seeks[i].dict)->ma_keys);
    for (int i = 0; i < count; i++) {
        char *keys = (char *)((PyDictObject *)seeks[i].dict)->ma_keys;
        __builtin_prefetch(keys);
        __builtin_prefetch(keys + 64);
    }
    for (int i = 0; i < count; i++) {
        PyDictKeysObject *keys = ((PyDictObject *)seeks[i].dict)->ma_keys;
        if (keys->dk_kind != DICT_KEYS_GENERAL || keys->dk_log2_size > 31) continue;
        Seek *seek = &seeks[left++];
        *seek = seeks[i];
        seek->perturb = (size_t)seek->hash;
        seek->place = seek->perturb & (((size_t)1 << keys->dk_log2_size) - 1);
        char *at = place_in(keys, seek->place);
        if (at - (char *)keys >= TABLE_HEAD) __builtin_prefetch(at);
    }
    for (int probe = 0; probe < PROBES && left; probe++) {
        count = left;
        left = 0;
        for (int i = 0; i < count; i++) {
            seeks[i].entry = entry_at(((PyDictObject *)seeks[i].dict)->ma_keys, seeks[i].place);
            __builtin_prefetch(seeks[i].entry);
        }
        for (int i = 0; i < count; i++) {
            PyDictKeyEntry *entry = seeks[i].entry;
            if (entry == NULL) continue;  /* it is not there */
            if (entry->me_hash == seeks[i].hash) {
                __builtin_prefetch(entry->me_key);
                __builtin_prefetch((char *)entry->me_key + 40);
                __builtin_prefetch(entry->me_value);
                __builtin_prefetch((char *)entry->me_value + 40);
                continue;
            }
            PyDictKeysObject *keys = ((PyDictObject *)seeks[i].dict)->ma_keys;
            Seek *seek = &seeks[left++];
            *seek = seeks[i];
            seek->perturb >>= 5;
            seek->place = (seek->place * 5 + seek->perturb + 1) & (((size_t)1 << keys->dk_log2_size) - 1);
            __builtin_prefetch(place_in(keys, seek->place));
        }
    }
}
#else
typedef struct { PyObject *dict; Py_hash_t hash; } Seek;
static inline void prefetch(Seek *seeks, int count) { (void)seeks; (void)count; }
#endif
