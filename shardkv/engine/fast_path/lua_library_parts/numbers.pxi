# The bit library and math.random (``scripting/bit_library.py``, ``math_library.py``); part of lua_libraries.pyx.

cdef enum:  # The operations of the first line take one argument, those of the second any number, and the others two.
    TOBIT, BNOT, BSWAP
    BAND, BOR, BXOR
    LSHIFT, RSHIFT, ARSHIFT, ROL, ROR

cdef const char *HEX_DIGITS = b"0123456789abcdef0123456789ABCDEF"
cdef uint64_t UNSEEDED = 0x1234ABCD330EULL, SEEDED = 0x330E, FACTOR = 0x5DEECE66DULL, STATE = 0xFFFFFFFFFFFFULL


cdef inline uint32_t bits_argument(lua_State *L, int index) noexcept nogil:
    # Adding 2^52 + 2^51 moves the integer part into the lowest bits.
    cdef double shifted = luaL_checknumber(L, index) + 6755399441055744.0
    cdef uint64_t bits
    memcpy(&bits, &shifted, 8)
    return <uint32_t>bits


cdef int bit_operation(lua_State *L) noexcept nogil:
    cdef int index, operation = <int>lua_tonumber(L, UPVALUE_2)
    cdef uint32_t other, bits = bits_argument(L, 1)
    if operation == BNOT:
        bits = ~bits
    elif operation == BSWAP:
        bits = bits >> 24 | bits >> 8 & 0xFF00U | (bits & 0xFF00U) << 8 | bits << 24
    elif BAND <= operation <= BXOR:
        for index in range(lua_gettop(L), 1, -1):
            other = bits_argument(L, index)
            bits = bits & other if operation == BAND else bits | other if operation == BOR else bits ^ other
    elif operation != TOBIT:
        other = bits_argument(L, 2) & 31
        if operation == ROL or operation == ROR:
            other = other if operation == ROL else -other & 31
            bits = bits << other | bits >> (-other & 31)
        else:
            bits = (
                bits << other
                if operation == LSHIFT
                else bits >> other
                if operation == RSHIFT
                else <uint32_t>(<int32_t>bits >> other)
            )
    lua_pushnumber(L, <int32_t>bits)
    return 1


cdef int bit_tohex(lua_State *L) noexcept nogil:
    cdef uint32_t bits = bits_argument(L, 1)
    cdef int64_t wanted = <int32_t>bits_argument(L, 2) if lua_gettop(L) > 1 else 8
    cdef int i, width = <int>min(max(wanted, -wanted), 8)
    cdef char[8] text
    for i in range(width):
        text[width - 1 - i] = HEX_DIGITS[(bits >> 4 * i & 15) + (16 if wanted < 0 else 0)]
    lua_pushlstring(L, text, width)
    return 1


cdef int math_randomseed(lua_State *L) noexcept nogil:
    cdef uint64_t seed = <uint32_t>integer_argument(L, 1)
    shared_of(L).random = seed << 16 | SEEDED
    return 0


cdef int math_random(lua_State *L) noexcept nogil:
    cdef Shared *shared = shared_of(L)
    cdef int count = lua_gettop(L)
    cdef int64_t least, most
    shared.random = shared.random * FACTOR + 11 & STATE
    cdef double number = <double>((shared.random >> 17) % INT_MAX) / INT_MAX
    if count > 2:
        luaL_error(L, b"wrong number of arguments")
    if count:
        least = <int32_t>integer_argument(L, 1) if count == 2 else 1
        most = <int32_t>integer_argument(L, count)
        if least > most:
            luaL_argerror(L, count, b"interval is empty")
        number = floor(number * <int32_t>(most - least + 1)) + least
    lua_pushnumber(L, number)
    return 1
