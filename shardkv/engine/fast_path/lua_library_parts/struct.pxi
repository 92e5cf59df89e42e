# The struct library (``scripting/struct_library.py``); part of lua_libraries.pyx.

cdef enum:
    INTEGER_BYTES_MOST = 32

cdef struct Format:
    lua_State *L
    const char *at
    int align
    bint is_big_endian
    char letter  #: The current letter of the format.
    size_t size  #: The bytes of the current letter's value; 0 if they vary, or if the letter has no value.


cdef inline Format format_argument(lua_State *L) noexcept nogil:
    cdef size_t length
    cdef const char *text = luaL_checklstring(L, 1, &length)
    spend(L, shared_of(L), 16 * length)
    return Format(L, text, 1, False, 0, 0)


cdef int read_count(Format *format, int default) noexcept nogil:
    cdef int64_t count = 0
    if not c"0" <= format.at[0] <= c"9":
        return default
    while c"0" <= format.at[0] <= c"9":
        count = count * 10 + format.at[0] - c"0"
        format.at += 1
        if count > INT_MAX:
            luaL_error(format.L, b"integral size overflow")
    return <int>count


cdef bint read_letter(Format *format) noexcept nogil:
    """Go to the next letter, and find its size. False at the end."""
    cdef char letter = format.at[0]
    if not letter:
        return False
    format.at += 1
    format.letter = letter
    if letter == c"c":
        format.size = read_count(format, 1)
    elif letter in b"iI":
        format.size = read_count(format, 4)
        if format.size > INTEGER_BYTES_MOST:
            luaL_error(
                format.L, b"integral size %d is larger than limit of %d", <int>format.size, <int>INTEGER_BYTES_MOST
            )
    else:
        format.size = (
            1 if letter in b"bBx" else 2 if letter in b"hH" else 4 if letter == c"f" else 8 if letter in b"lLTd" else 0
        )
    return True


cdef inline size_t padding(Format *format, size_t at) noexcept nogil:
    cdef size_t size = min(format.size, <size_t>format.align)
    return 0 if not size or format.letter == c"c" else (size - (at & (size - 1))) & (size - 1)


cdef inline bint is_number(Format *format) noexcept nogil:
    return format.letter in b"bBhHlLTiIfd"


cdef void apply_modifier(Format *format) noexcept nogil:
    if format.letter == c"<" or format.letter == c">":
        format.is_big_endian = format.letter == c">"
    elif format.letter == c"!":
        format.align = read_count(format, 8)
        if not format.align or format.align & (format.align - 1):
            luaL_error(format.L, b"alignment %d is not a power of 2", format.align)
    elif format.letter != c" ":
        luaL_argerror(format.L, 1, lua_pushfstring(format.L, b"invalid format option '%c'", format.letter))


cdef inline size_t byte_place(Format *format, size_t significance) noexcept nogil:
    return format.size - 1 - significance if format.is_big_endian else significance


cdef uint64_t wrap_to_64_bits(double number) noexcept nogil:
    """A number as 64 bits, like a C cast on x86-64."""
    if not number >= <double>LLONG_MIN:
        return 1ULL << 63
    return <uint64_t><int64_t>number if number < 0 else <uint64_t>number if number < -2 * <double>LLONG_MIN else 0


cdef double real_of(uint64_t bits, bint is_float) noexcept nogil:
    cdef uint32_t bits_of_float = <uint32_t>bits
    cdef float narrow
    cdef double number
    memcpy(&narrow, &bits_of_float, 4)
    memcpy(&number, &bits, 8)
    return narrow if is_float else number


cdef void put_number(Buffer *out, Format *format, double number) noexcept nogil:
    cdef float narrow = <float>number
    cdef uint32_t bits_of_float
    cdef uint64_t bits
    cdef size_t i
    if format.letter == c"f":
        memcpy(&bits_of_float, &narrow, 4)
        bits = bits_of_float
    elif format.letter == c"d":
        memcpy(&bits, &number, 8)
    else:
        bits = wrap_to_64_bits(number)
    reserve(out, format.size)
    for i in range(format.size):
        out.free[byte_place(format, i)] = <char>bits
        bits >>= 8
    out.free += format.size


cdef int struct_pack(lua_State *L) noexcept nogil:
    cdef Format format = format_argument(L)
    cdef Buffer out
    cdef const char *text
    cdef size_t size
    cdef int place = 2
    open_buffer(&out, L)
    lua_pushnil(L)  # The first missing argument is nil.
    out.slot += 1
    while read_letter(&format):
        size = padding(&format, out.free - out.start)
        memset(reserve(&out, size), 0, size)
        out.free += size
        if is_number(&format):
            put_number(&out, &format, luaL_checknumber(L, place))
            place += 1
        elif format.letter == c"c" or format.letter == c"s":
            text = luaL_checklstring(L, place, &size)
            place += 1
            if size < format.size:
                luaL_argerror(L, place, b"string too short")
            # The format ``s`` includes the zero that ends every Lua string.
            put(&out, text, (format.size or size) + (format.letter == c"s"))
            spend(L, shared_of(L), format.size or size)
        elif format.letter == c"x":
            put_byte(&out, 0)
        else:
            apply_modifier(&format)
    return push_buffer(&out)


cdef double number_at(Format *format, const unsigned char *data) noexcept nogil:
    cdef uint64_t bits = 0, sign = ~0ULL << ((8 * format.size - 1) & 63)
    cdef size_t i
    for i in range(min(format.size, <size_t>8)):
        bits |= <uint64_t>data[byte_place(format, i)] << 8 * i
    if format.letter == c"f" or format.letter == c"d":
        return real_of(bits, format.letter == c"f")
    if format.letter < c"a":
        return <double>bits
    return <int64_t>(bits | sign if bits & sign else bits)


cdef inline void require_bytes(lua_State *L, uint64_t at, uint64_t size, size_t length) noexcept nogil:
    if size > length or at > length - size:
        luaL_argerror(L, 2, b"data string too short")


cdef int struct_unpack(lua_State *L) noexcept nogil:
    cdef Format format = format_argument(L)
    cdef size_t length, size
    cdef const char *data = luaL_checklstring(L, 2, &length)
    cdef const char *end
    cdef uint64_t at = optional_integer(L, 3, 1)
    cdef int arguments = lua_gettop(L)
    if not at:
        luaL_argerror(L, 3, b"offset must be 1 or greater")
    at -= 1
    while read_letter(&format):
        size = padding(&format, at)
        require_bytes(L, at, size + format.size, length)
        require_slots(L, 2, b"too many results")
        at, size = at + size, format.size
        if is_number(&format):
            lua_pushnumber(L, number_at(&format, <const unsigned char *>data + at))
        elif format.letter == c"c":
            if not size:
                if lua_gettop(L) == arguments or not lua_isnumber(L, -1):
                    luaL_error(L, b"format 'c0' needs a previous size")
                size = wrap_to_64_bits(lua_tonumber(L, -1))
                lua_settop(L, -2)
                require_bytes(L, at, size, length)
            lua_pushlstring(L, data + at, size)
        elif format.letter == c"s":
            end = <const char *>memchr(data + at, 0, length - at)
            if end == NULL:
                luaL_error(L, b"unfinished string in data")
            size = end + 1 - (data + at)
            lua_pushlstring(L, data + at, size - 1)
        elif format.letter != c"x":
            apply_modifier(&format)
        at += size
        if size > VALUE:
            spend(L, shared_of(L), size)
    lua_pushnumber(L, <int64_t>(at + 1))
    return lua_gettop(L) - arguments


cdef int struct_size(lua_State *L) noexcept nogil:
    cdef Format format = format_argument(L)
    cdef size_t total = 0
    while read_letter(&format):
        if format.letter == c"s":
            luaL_argerror(L, 1, b"option 's' has no fixed size")
        if format.letter == c"c" and not format.size:
            luaL_argerror(L, 1, b"option 'c0' has no fixed size")
        if not is_in_class(format.letter, c"w"):
            apply_modifier(&format)
        total += padding(&format, total) + format.size
    lua_pushnumber(L, total)
    return 1
