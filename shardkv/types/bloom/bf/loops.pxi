# Compiled versions of loops_pure.py; part of kernels.pyx.

cdef uint64_t BLOOM_SEED = 0xC6A4A7935BD1E995ULL


cdef bint probe(object layer, uint64_t start, uint64_t step, bint write) except -1:
    """Whether a layer has all bits of an item; with ``write`` they are set."""
    cdef bytearray data = layer.data
    cdef uint64_t bits = 8 * len(data), hashes = layer.hashes, turn, bit
    cdef uint8_t *raw = <uint8_t *>PyByteArray_AS_STRING(data)
    require(bits > 0)
    for turn in range(hashes):
        bit = (start + turn * step) % bits
        if write:
            raw[bit >> 3] |= 1 << (bit & 7)
        elif not raw[bit >> 3] >> (bit & 7) & 1:
            return False
    return True


cdef bint in_any_layer(list layers, uint64_t start, uint64_t step) except -1:
    for layer in reversed(layers):
        if probe(layer, start, step, False):
            return True
    return False


def bloom_contains(list layers not None, bytes item not None):
    cdef uint64_t start = murmur64(item, len(item), BLOOM_SEED)
    return in_any_layer(layers, start, murmur64(item, len(item), start))


def bloom_add(list layers not None, bytes item not None):
    cdef uint64_t start = murmur64(item, len(item), BLOOM_SEED), step = murmur64(item, len(item), start), items
    require(len(layers) > 0)
    if in_any_layer(layers, start, step):
        return False
    last = layers[len(layers) - 1]
    items = last.items
    if items >= <uint64_t>last.capacity:
        return None
    probe(last, start, step, True)
    last.items = items + 1
    return True
