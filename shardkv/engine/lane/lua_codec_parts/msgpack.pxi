# cmsgpack.pack and cmsgpack.unpack; part of lua_codecs.pyx. Each function returns False to give up.

cdef enum:
    NESTING = 16  #: deeper tables are packed as nil
    RESULTS_MAX = 200


# ---- packing

cdef int pack_msgpack(Attempt *attempt, int arguments) noexcept nogil:
    cdef int i
    for i in range(arguments):
        lua_pushvalue(attempt.L, i + 1)
        if not pack_value(attempt, 0):
            return GAVE_UP
        lua_settop(attempt.L, -2)
    return push_output(attempt) if arguments else GAVE_UP


cdef inline bint put_coded(Attempt *attempt, int code, uint64_t number, int size) noexcept nogil:
    """A format code, and a big-endian number of ``size`` bytes."""
    cdef int i
    if not has_room(attempt, 9):
        return False
    attempt.free[0] = <char>code
    for i in range(size):
        attempt.free[size - i] = <char>(number >> 8 * i)
    attempt.free += 1 + size
    return True


cdef inline bint put_length(Attempt *attempt, size_t length, int small, size_t small_most, int code_of_16) noexcept nogil:
    if length <= small_most:
        return put_coded(attempt, small + <int>length, 0, 0)
    return put_coded(attempt, code_of_16, length, 2) if length <= 0xFFFF else put_coded(attempt, code_of_16 + 1, length, 4)


cdef bint pack_value(Attempt *attempt, int level) noexcept nogil:
    """The value on top of the stack."""
    cdef lua_State *L = attempt.L
    cdef int kind = lua_type(L, -1)
    cdef size_t size
    cdef const char *text
    if kind == LUA_STRING:
        text = lua_tolstring(L, -1, &size)
        if 32 <= size <= 0xFF:
            return put_coded(attempt, 0xD9, size, 1) and put(attempt, text, size)
        return put_length(attempt, size, 0xA0, 31, 0xDA) and put(attempt, text, size)
    if kind == LUA_NUMBER:
        return pack_number(attempt, lua_tonumber(L, -1))
    if kind == LUA_TABLE and level < NESTING:
        return pack_table(attempt, level + 1)
    return put_coded(attempt, 0xC2 + lua_toboolean(L, -1) if kind == LUA_BOOLEAN else 0xC0, 0, 0)


cdef bint pack_number(Attempt *attempt, double number) noexcept nogil:
    cdef float narrow = <float>number
    cdef uint32_t bits_of_float
    cdef uint64_t bits
    cdef int64_t whole
    cdef int scale
    if floor(number) == number and -9223372036854775808.0 <= number < 9223372036854775808.0:
        whole = <int64_t>number
        if -32 <= whole <= 0x7F:
            return put_coded(attempt, <int>whole, 0, 0)
        if whole > 0:
            scale = (whole > 0xFF) + (whole > 0xFFFF) + (whole > 0xFFFFFFFFLL)
            return put_coded(attempt, 0xCC + scale, whole, 1 << scale)
        scale = (whole < -0x80) + (whole < -0x8000) + (whole < -0x80000000LL)
        return put_coded(attempt, 0xD0 + scale, <uint64_t>whole, 1 << scale)
    if narrow == number:
        memcpy(&bits_of_float, &narrow, 4)
        return put_coded(attempt, 0xCA, bits_of_float, 4)
    memcpy(&bits, &number, 8)
    return not isnan(number) and put_coded(attempt, 0xCB, bits, 8)


cdef bint pack_table(Attempt *attempt, int level) noexcept nogil:
    cdef lua_State *L = attempt.L
    cdef bint is_array, is_sparse
    cdef int i, count = survey(attempt, &is_array, &is_sparse)
    if count == GAVE_UP or not put_length(attempt, count, 0x90 if is_array else 0x80, 15, 0xDC if is_array else 0xDE):
        return False
    if is_array:
        for i in range(count):
            lua_rawgeti(L, -1, i + 1)
            if not pack_value(attempt, level):
                return False
            lua_settop(L, -2)
        return True
    lua_pushnil(L)
    while lua_next(L, -2):
        lua_pushvalue(L, -2)
        for i in range(2):  # the key, then the value
            if not pack_value(attempt, level):
                return False
            lua_settop(L, -2)
    return True


# ---- unpacking

cdef int unpack_msgpack(Attempt *attempt, int arguments) noexcept nogil:
    cdef int count = 0
    if not open_input(attempt):
        return GAVE_UP
    while attempt.at < attempt.end:
        count += 1
        if count > RESULTS_MAX or not lua_checkstack(attempt.L, 4) or not unpack_value(attempt, 0):
            return GAVE_UP
    return count


cdef inline bint take_number(Attempt *attempt, int size, uint64_t *number) noexcept nogil:
    cdef int i
    if attempt.end - attempt.at < size:
        return False
    number[0] = 0
    for i in range(size):
        number[0] = number[0] << 8 | attempt.at[i]
    attempt.at += size
    return True


cdef bint unpack_value(Attempt *attempt, int depth) noexcept nogil:
    """Push the next value."""
    cdef uint64_t code, length
    if not take_number(attempt, 1, &code):
        return False
    if code < 0x80 or code >= 0xE0:
        lua_pushnumber(attempt.L, <int8_t>code)
    elif code < 0xA0:
        return unpack_table(attempt, code & 15, code < 0x90, depth)
    elif code < 0xC0:
        return unpack_string(attempt, code & 31)
    elif code == 0xC0:
        lua_pushnil(attempt.L)
    elif code == 0xC2 or code == 0xC3:
        lua_pushboolean(attempt.L, code == 0xC3)
    elif 0xD9 <= code <= 0xDB:
        return take_number(attempt, 1 << (code - 0xD9), &length) and unpack_string(attempt, length)
    elif code >= 0xDC:
        return take_number(attempt, 2 << (code & 1), &length) and unpack_table(attempt, length, code >= 0xDE, depth)
    else:
        return 0xCA <= code <= 0xD3 and unpack_number(attempt, <int>code)
    return True


cdef bint unpack_number(Attempt *attempt, int code) noexcept nogil:
    cdef uint64_t bits
    cdef uint32_t bits_of_float
    cdef float narrow
    cdef double number
    if not take_number(attempt, 1 << (code & 3), &bits):
        return False
    if code == 0xCA:
        bits_of_float = <uint32_t>bits
        memcpy(&narrow, &bits_of_float, 4)
        number = narrow
    elif code == 0xCB:
        memcpy(&number, &bits, 8)
    elif 0xD0 <= code <= 0xD2:
        number = <int8_t>bits if code == 0xD0 else <int16_t>bits if code == 0xD1 else <int32_t>bits
    else:
        number = <int64_t>bits  # as in Redis, also an unsigned one
    lua_pushnumber(attempt.L, number)
    return not isnan(number)


cdef inline bint unpack_string(Attempt *attempt, uint64_t length) noexcept nogil:
    if length > <uint64_t>(attempt.end - attempt.at):
        return False
    lua_pushlstring(attempt.L, <const char *>attempt.at, length)
    attempt.at += length
    return True


cdef bint unpack_table(Attempt *attempt, uint64_t count, bint is_map, int depth) noexcept nogil:
    """The table is not sized in advance, which would change the length of an array with a nil in it."""
    cdef lua_State *L = attempt.L
    cdef uint64_t i
    if depth == DEPTH_MAX or not lua_checkstack(L, 4):
        return False
    lua_createtable(L, 0, 0)
    for i in range(count):
        if is_map and (not unpack_value(attempt, depth + 1) or lua_type(L, -1) == LUA_NIL):
            return False
        if not unpack_value(attempt, depth + 1):
            return False
        if is_map:
            lua_rawset(L, -3)
        else:
            lua_rawseti(L, -2, <int>i + 1)
        if is_late(attempt):
            return False
    return True
