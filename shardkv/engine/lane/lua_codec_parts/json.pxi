# cjson.encode and cjson.decode of strict JSON; part of lua_codecs.pyx. Each function returns False to give up.

cdef const char *ESCAPES = b'"\\/bfnrt'
cdef const char *ESCAPED = b'"\\/\b\f\n\r\t'


cdef inline int setting(lua_State *L, const char *name) noexcept nogil:
    lua_getfield(L, SETTINGS, name)
    cdef int value = <int>lua_tonumber(L, -1) if lua_type(L, -1) == LUA_NUMBER else lua_toboolean(L, -1)
    lua_settop(L, -2)
    return value


cdef inline int place_in(const char *letters, unsigned char letter) noexcept nogil:
    cdef int place
    for place in range(8):
        if letters[place] == letter:
            return place
    return -1


# ---- encoding

cdef int encode_json(Attempt *attempt, int arguments) noexcept nogil:
    attempt.depth_most = min(setting(attempt.L, b"encode_depth"), <int>DEPTH_MAX)
    attempt.precision = setting(attempt.L, b"precision")
    return push_output(attempt) if arguments == 1 and write_value(attempt, 0) else GAVE_UP


cdef bint write_value(Attempt *attempt, int depth) noexcept nogil:
    """The value on top of the stack."""
    cdef lua_State *L = attempt.L
    cdef int kind = lua_type(L, -1)
    if kind == LUA_STRING:
        return write_string(attempt, -1)
    if kind == LUA_NUMBER:
        return write_number(attempt, lua_tonumber(L, -1))
    if kind == LUA_TABLE:
        return depth < attempt.depth_most and write_table(attempt, depth + 1)
    if kind == LUA_BOOLEAN:
        return put(attempt, b"true", 4) if lua_toboolean(L, -1) else put(attempt, b"false", 5)
    return (kind == LUA_NIL or lua_rawequal(L, -1, JSON_NULL)) and put(attempt, b"null", 4)


cdef bint write_string(Attempt *attempt, int index) noexcept nogil:
    cdef size_t size, i
    cdef const unsigned char *text = <const unsigned char *>lua_tolstring(attempt.L, index, &size)
    cdef char *out = attempt.free
    cdef unsigned char letter
    cdef int place
    if not has_room(attempt, 6 * size + 3):
        return False
    out[0] = c'"'
    out += 1
    for i in range(size):
        letter = text[i]
        if letter >= 32 and letter != c'"' and letter != c"/" and letter != c"\\" and letter != 127:
            out[0] = letter
            out += 1
        elif (place := place_in(ESCAPED, letter)) >= 0:
            out[0], out[1] = c"\\", ESCAPES[place]
            out += 2
        else:
            out += snprintf(out, 7, b"\\u%04x", letter)
    out[0] = c'"'
    attempt.free = out + 1
    return True


cdef bint write_number(Attempt *attempt, double number) noexcept nogil:
    if not isfinite(number) or not has_room(attempt, 32):
        return False
    if attempt.precision == 14 and not signbit(number) and number < 1e14 and floor(number) == number:
        attempt.free = digits(attempt.free, <unsigned long long>number)
    else:
        attempt.free += snprintf(attempt.free, 32, b"%.*g", attempt.precision, number)
    return True


cdef bint write_table(Attempt *attempt, int depth) noexcept nogil:
    cdef lua_State *L = attempt.L
    cdef bint is_array, is_sparse
    cdef int i, count = survey(attempt, &is_array, &is_sparse)
    cdef const char *before = b"[" if is_array else b"{"
    if count == GAVE_UP or is_sparse:
        return False
    if not count:
        return put(attempt, b"{}", 2)
    if is_array:
        for i in range(count):
            lua_rawgeti(L, -1, i + 1)
            if not put(attempt, before, 1) or not write_value(attempt, depth):
                return False
            lua_settop(L, -2)
            before = b","
        return put(attempt, b"]", 1)
    lua_pushnil(L)
    while lua_next(L, -2):
        if not (put(attempt, before, 1) and write_name(attempt) and put(attempt, b":", 1) and write_value(attempt, depth)):
            return False
        lua_settop(L, -2)
        before = b","
    return put(attempt, b"}", 1)


cdef inline bint write_name(Attempt *attempt) noexcept nogil:
    cdef int kind = lua_type(attempt.L, -2)
    if kind == LUA_NUMBER:
        return put(attempt, b'"', 1) and write_number(attempt, lua_tonumber(attempt.L, -2)) and put(attempt, b'"', 1)
    return kind == LUA_STRING and write_string(attempt, -2)


# ---- decoding: Lua ends every string with a zero, where each reader stops

cdef int decode_json(Attempt *attempt, int arguments) noexcept nogil:
    if arguments != 1 or setting(attempt.L, b"mark_arrays") or not open_input(attempt):
        return GAVE_UP
    attempt.depth_most = min(setting(attempt.L, b"decode_depth"), <int>DEPTH_MAX)
    return 1 if read_value(attempt, 0) and not next_letter(attempt) and attempt.at == attempt.end else GAVE_UP


cdef inline unsigned char next_letter(Attempt *attempt) noexcept nogil:
    """Skip white space."""
    while attempt.at[0] == c" " or attempt.at[0] == c"\n" or attempt.at[0] == c"\r" or attempt.at[0] == c"\t":
        attempt.at += 1
    return attempt.at[0]


cdef inline bint skip_letter(Attempt *attempt, unsigned char letter) noexcept nogil:
    cdef bint found = next_letter(attempt) == letter
    attempt.at += found
    return found


cdef inline bint skip_word(Attempt *attempt, const char *word, int size) noexcept nogil:
    cdef bint found = attempt.end - attempt.at >= size and memcmp(attempt.at, word, size) == 0
    attempt.at += size if found else 0
    return found


cdef bint read_value(Attempt *attempt, int depth) noexcept nogil:
    """Push the next value."""
    cdef unsigned char letter = next_letter(attempt)
    if letter == c'"':
        return read_string(attempt)
    if letter == c"{" or letter == c"[":
        if depth >= attempt.depth_most or not lua_checkstack(attempt.L, 4):
            return False
        attempt.at += 1
        lua_createtable(attempt.L, 0, 0)
        return read_object(attempt, depth + 1) if letter == c"{" else read_array(attempt, depth + 1)
    if letter < c"a":
        return read_number(attempt)
    if skip_word(attempt, b"null", 4):
        lua_pushvalue(attempt.L, JSON_NULL)
        return True
    lua_pushboolean(attempt.L, letter == c"t")
    return skip_word(attempt, b"true", 4) or skip_word(attempt, b"false", 5)


cdef bint read_array(Attempt *attempt, int depth) noexcept nogil:
    cdef int count = 0
    if skip_letter(attempt, c"]"):
        return True
    while read_value(attempt, depth):
        count += 1
        lua_rawseti(attempt.L, -2, count)
        if is_late(attempt):
            return False
        if not skip_letter(attempt, c","):
            return skip_letter(attempt, c"]")
    return False


cdef bint read_object(Attempt *attempt, int depth) noexcept nogil:
    if skip_letter(attempt, c"}"):
        return True
    while next_letter(attempt) == c'"' and read_string(attempt) and skip_letter(attempt, c":") and read_value(attempt, depth):
        lua_rawset(attempt.L, -3)
        if is_late(attempt):
            return False
        if not skip_letter(attempt, c","):
            return skip_letter(attempt, c"}")
    return False


cdef inline int skip_digits(Attempt *attempt) noexcept nogil:
    cdef const unsigned char *start = attempt.at
    while c"0" <= attempt.at[0] <= c"9":
        attempt.at += 1
    return attempt.at - start


cdef bint read_number(Attempt *attempt) noexcept nogil:
    cdef const unsigned char *start = attempt.at
    cdef const unsigned char *first = start + (start[0] == c"-")
    cdef long long whole = 0
    attempt.at = first
    cdef int i, count = skip_digits(attempt)
    if not count or (count > 1 and first[0] == c"0"):
        return False
    if attempt.at[0] == c".":
        attempt.at += 1
        if not skip_digits(attempt):
            return False
    if attempt.at[0] | 32 == c"e":
        attempt.at += 2 if attempt.at[1] == c"+" or attempt.at[1] == c"-" else 1
        if not skip_digits(attempt):
            return False
    if attempt.at != first + count or count > 15:
        lua_pushnumber(attempt.L, strtod(<const char *>start, NULL))
        return True
    for i in range(count):
        whole = whole * 10 + first[i] - c"0"
    lua_pushnumber(attempt.L, <double>whole if first == start else -<double>whole)
    return True


cdef bint read_string(Attempt *attempt) noexcept nogil:
    """No escape is longer as text, so the buffer has room."""
    cdef const unsigned char *at = attempt.at + 1
    cdef char *out = attempt.buffer
    cdef int place
    while at[0] != c'"':
        if at[0] != c"\\":
            if not at[0]:
                return False
            out[0] = at[0]
            out, at = out + 1, at + 1
        elif (place := place_in(ESCAPES, at[1])) >= 0:
            out[0] = ESCAPED[place]
            out, at = out + 1, at + 2
        elif (at := read_unicode(at, &out)) == NULL:
            return False
    lua_pushlstring(attempt.L, attempt.buffer, out - attempt.buffer)
    attempt.at = at + 1
    return True


cdef int code_unit(const unsigned char *at) noexcept nogil:
    """The number in ``\\uXXXX``, or -1."""
    cdef int i, unit = 0
    if at[0] != c"\\" or at[1] != c"u":
        return -1
    for i in range(2, 6):
        if c"0" <= at[i] <= c"9":
            unit = unit * 16 + at[i] - c"0"
        elif c"a" <= at[i] | 32 <= c"f":
            unit = unit * 16 + (at[i] | 32) - c"a" + 10
        else:
            return -1
    return unit


cdef const unsigned char *read_unicode(const unsigned char *at, char **out) noexcept nogil:
    """Write an escaped character as UTF-8. Returns the position after it, NULL if it is invalid."""
    cdef int low, i, code = code_unit(at)
    if code < 0 or 0xDC00 <= code <= 0xDFFF:
        return NULL
    if 0xD800 <= code < 0xDC00:
        at += 6
        low = code_unit(at)
        if not 0xDC00 <= low <= 0xDFFF:
            return NULL
        code = 0x10000 + (code - 0xD800) * 0x400 + low - 0xDC00
    cdef int size = 1 + (code >= 0x80) + (code >= 0x800) + (code >= 0x10000)
    for i in range(size - 1, 0, -1):
        out[0][i] = <char>(0x80 | code & 0x3F)
        code >>= 6
    out[0][0] = <char>(code if size == 1 else 0xF00 >> size | code)
    out[0] += size
    return at + 6
