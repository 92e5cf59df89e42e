# cmsgpack (``scripting/cmsgpack.lua``); part of lua_libraries.pyx.

cdef enum:
    NESTING = 16  #: Deeper tables are packed as nil.

cdef struct Packing:
    lua_State *L
    Shared *shared
    int64_t stamp  #: The time of the last ``spend_time``.
    Buffer out

cdef struct Unpacking:
    lua_State *L
    Shared *shared
    const unsigned char *at
    const unsigned char *end


cdef void require_slots(lua_State *L, int count, const char *why) noexcept nogil:
    if not lua_checkstack(L, count):
        luaL_error(L, b"stack overflow (%s)", why)


# ---- packing

cdef int msgpack_pack(lua_State *L) noexcept nogil:
    cdef Packing packing
    cdef int i, count = lua_gettop(L)
    if not count:
        luaL_argerror(L, 0, b"MessagePack pack needs input.")
    packing.L, packing.shared, packing.stamp = L, shared_of(L), nanoseconds_now()
    open_buffer(&packing.out, L)
    for i in range(count):
        lua_pushvalue(L, i + 1)
        pack_value(&packing, 0)
    return push_buffer(&packing.out)


cdef inline void put_coded(Buffer *out, int code, uint64_t number, int size) noexcept nogil:
    """Append a format code, and a big-endian number of ``size`` bytes."""
    cdef int i
    reserve(out, 9)[0] = <char>code
    for i in range(size):
        out.free[size - i] = <char>(number >> 8 * i)
    out.free += 1 + size


cdef void put_length(Buffer *out, size_t length, int small, size_t small_most, int code_of_16) noexcept nogil:
    if length <= small_most:
        put_coded(out, small + <int>length, 0, 0)
    else:
        put_coded(out, code_of_16 + (length > 0xFFFF), length, 4 if length > 0xFFFF else 2)


cdef void pack_value(Packing *packing, int level) noexcept nogil:
    """Pack the value on top of the stack, and pop it."""
    cdef lua_State *L = packing.L
    cdef int kind = lua_type(L, -1)
    cdef size_t size = 0
    cdef const char *text
    if kind == LUA_STRING:
        text = lua_tolstring(L, -1, &size)
        if 32 <= size <= 0xFF:
            put_coded(&packing.out, 0xD9, size, 1)
        else:
            put_length(&packing.out, size, 0xA0, 31, 0xDA)
        put(&packing.out, text, size)
    elif kind == LUA_NUMBER:
        pack_number(&packing.out, lua_tonumber(L, -1))
    elif kind == LUA_TABLE and level < NESTING:
        pack_table(packing, level + 1)
    else:
        put_byte(&packing.out, <char>(0xC2 + lua_toboolean(L, -1) if kind == LUA_BOOLEAN else 0xC0))
    lua_settop(L, -2)
    spend(L, packing.shared, 16 + size)


cdef void pack_number(Buffer *out, double number) noexcept nogil:
    cdef float narrow = <float>number
    cdef uint32_t bits_of_float
    cdef uint64_t bits
    cdef int code, size
    if floor(number) == number and <double>LLONG_MIN <= number < -<double>LLONG_MIN:
        bits = <uint64_t><int64_t>number
        if -32 <= number <= 0x7F:
            code, size = <int>number, 0
        else:
            if number > 0:
                code = 0xCC + (number > 0xFF) + (number > 0xFFFF) + (number > 4294967295.0)
            else:
                code = 0xD0 + (number < -0x80) + (number < -0x8000) + (number < -2147483648.0)
            size = 1 << (code & 3)
    elif narrow == number:
        memcpy(&bits_of_float, &narrow, 4)
        code, size, bits = 0xCA, 4, bits_of_float
    else:
        number = copysign(NAN, number) if isnan(number) else number
        memcpy(&bits, &number, 8)
        code, size = 0xCB, 8
    put_coded(out, code, bits, size)


cdef void pack_table(Packing *packing, int level) noexcept nogil:
    cdef lua_State *L = packing.L
    cdef double largest
    require_slots(L, 3, b"in function table_is_an_array")
    cdef size_t i, count = count_entries(L, &largest, -1)
    spend_time(L, packing.shared, &packing.stamp)
    if largest == count:
        put_length(&packing.out, count, 0x90, 15, 0xDC)
        for i in range(count):
            lua_rawgeti(L, -1, <int>i + 1)
            pack_value(packing, level)
        return
    put_length(&packing.out, count, 0x80, 15, 0xDE)
    lua_pushnil(L)
    while lua_next(L, -2):
        lua_pushvalue(L, -2)
        pack_value(packing, level)
        pack_value(packing, level)


# ---- unpacking

cdef int msgpack_unpack(lua_State *L) noexcept nogil:
    return unpack_some(L, 0, 0)


cdef int msgpack_unpack_one(lua_State *L) noexcept nogil:
    return unpack_some(L, 1, optional_integer(L, 2, 0))


cdef int msgpack_unpack_limit(lua_State *L) noexcept nogil:
    cdef int64_t limit = integer_argument(L, 2)
    return unpack_some(L, limit, optional_integer(L, 3, 0))


cdef int unpack_some(lua_State *L, int64_t limit, int64_t offset) noexcept nogil:
    """Push the next offset and up to ``limit`` values. If limit and offset are 0, push all values and no offset."""
    cdef size_t size
    cdef const unsigned char *data = <const unsigned char *>luaL_checklstring(L, 1, &size)
    cdef bint wants_all = not limit and not offset
    cdef int count = 0
    if offset < 0 or limit < 0:
        luaL_error(L, b"Invalid request to unpack with offset of %d and limit of %d.", <int>offset, <int>size)
    if <size_t>offset > size:
        luaL_error(L, b"Start offset %d greater than input length %d.", <int>offset, <int>size)
    cdef Unpacking unpacking = Unpacking(L, shared_of(L), data + offset, data + size)
    lua_settop(L, 1)
    while unpacking.at < unpacking.end and (wants_all or count < limit):
        unpack_value(&unpacking)
        count += 1
    if wants_all:
        return count
    lua_pushnumber(L, -1 if unpacking.at == unpacking.end else unpacking.at - data)
    lua_replace(L, 1)
    return count + 1


cdef inline const unsigned char *take(Unpacking *unpacking, uint64_t size) noexcept nogil:
    if size > <uint64_t>(unpacking.end - unpacking.at):
        luaL_error(unpacking.L, b"Missing bytes in input.")
    unpacking.at += size
    return unpacking.at - size


cdef uint64_t take_number(Unpacking *unpacking, int size) noexcept nogil:
    cdef const unsigned char *at = take(unpacking, size)
    cdef uint64_t number = 0
    cdef int i
    for i in range(size):
        number = number << 8 | at[i]
    return number


cdef void unpack_value(Unpacking *unpacking) noexcept nogil:
    """Push the next value."""
    cdef lua_State *L = unpacking.L
    cdef uint64_t length
    require_slots(L, 1, b"too many return values at once; use unpack_one or unpack_limit instead.")
    spend(L, unpacking.shared, VALUE)
    cdef int code = take(unpacking, 1)[0]
    if code < 0x80 or code >= 0xE0:
        lua_pushnumber(L, <int8_t>code)
    elif code < 0xA0:
        unpack_table(unpacking, code & 15, code < 0x90)
    elif code < 0xC0 or 0xD9 <= code <= 0xDB:
        length = code & 31 if code < 0xC0 else take_number(unpacking, 1 << (code - 0xD9))
        lua_pushlstring(L, <const char *>take(unpacking, length), length)
        unpacking.shared.work += length
    elif code == 0xC0:
        lua_pushnil(L)
    elif code == 0xC2 or code == 0xC3:
        lua_pushboolean(L, code == 0xC3)
    elif code >= 0xDC:
        unpack_table(unpacking, take_number(unpacking, 2 << (code & 1)), code >= 0xDE)
    elif 0xCA <= code <= 0xD3:
        lua_pushnumber(L, number_of(code, take_number(unpacking, 1 << (code & 3))))
    else:
        luaL_error(L, b"Bad data format in input.")


cdef double number_of(int code, uint64_t bits) noexcept nogil:
    if code == 0xCA or code == 0xCB:
        return real_of(bits, code == 0xCA)
    if 0xD0 <= code <= 0xD2:
        return <int8_t>bits if code == 0xD0 else <int16_t>bits if code == 0xD1 else <int32_t>bits
    return <int64_t>bits  # Redis also reads an unsigned 64-bit integer as signed.


cdef void unpack_table(Unpacking *unpacking, uint64_t count, bint is_map) noexcept nogil:
    """Push an array or a map. The table is not sized in advance, which would change the length of an array with a nil
    in it."""
    cdef lua_State *L = unpacking.L
    cdef uint64_t i
    if not is_map:
        require_slots(L, 2, b"in function mp_decode_to_lua_array")
    lua_createtable(L, 0, 0)
    for i in range(count):
        if is_map:
            unpack_value(unpacking)
        else:
            lua_pushnumber(L, i + 1)
        unpack_value(unpacking)
        lua_rawset(L, -3)
