# cjson.encode and cjson.decode (``scripting/cjson.lua``); part of lua_libraries.pyx.
#
# Nesting is limited by Lua's stack, of which each level takes as many slots as in Redis. The buffer takes one more.

cdef enum:  # The upvalues of cjson.encode and cjson.decode.
    SETTINGS = UPVALUE_2
    JSON_NULL = UPVALUE_3

cdef struct Json:
    lua_State *L
    Shared *shared
    const unsigned char *text  #: The input.
    const unsigned char *at
    int64_t stamp  #: The time of the last ``spend_time``.
    int depth, depth_most, precision
    bint marks_arrays
    Buffer out

cdef const char *ESCAPES = b'"\\/bfnrt'
cdef const char *ESCAPED = b'"\\/\b\f\n\r\t'


cdef int compile_json(lua_State *L) noexcept nogil:
    """Put the compiled functions into an instance of cjson. Arguments: its table, its settings and its null."""
    cdef int i
    for i in range(2):
        lua_pushvalue(L, SHARED)
        lua_pushvalue(L, 2)
        lua_pushvalue(L, 3)
        lua_pushcclosure(L, json_decode if i else json_encode, 3)
        lua_setfield(L, 1, b"decode" if i else b"encode")
    return 0


cdef int read_setting(lua_State *L, const char *name) noexcept nogil:
    lua_getfield(L, SETTINGS, name)
    cdef int value = <int>lua_tonumber(L, -1) if lua_type(L, -1) == LUA_NUMBER else lua_toboolean(L, -1)
    lua_settop(L, -2)
    return value


cdef inline void begin_json(Json *json, lua_State *L, const char *depth_setting) noexcept nogil:
    if lua_gettop(L) != 1:
        luaL_argerror(L, 1, b"expected 1 argument")
    json.L, json.shared, json.depth, json.depth_most = L, shared_of(L), 0, read_setting(L, depth_setting)
    open_buffer(&json.out, L)


cdef inline int place_in(const char *letters, unsigned char letter) noexcept nogil:
    cdef int place
    for place in range(8):
        if letters[place] == letter:
            return place
    return -1


# ---- encoding

cdef int json_encode(lua_State *L) noexcept nogil:
    cdef Json json
    begin_json(&json, L, b"encode_depth")
    json.precision, json.stamp = read_setting(L, b"precision"), nanoseconds_now()
    lua_insert(L, 1)
    json.out.slot = 1
    write_value(&json)
    return push_buffer(&json.out)


cdef void raise_unserialisable(lua_State *L, int kind, const char *why) noexcept nogil:
    luaL_error(L, b"Cannot serialise %s: %s", lua_typename(L, kind), why)


cdef void write_value(Json *json) noexcept nogil:
    """Encode the value on top of the stack."""
    cdef lua_State *L = json.L
    cdef int kind = lua_type(L, -1)
    spend(L, json.shared, 16)
    if kind == LUA_STRING:
        write_string(json, -1)
    elif kind == LUA_NUMBER:
        write_number(json, lua_tonumber(L, -1))
    elif kind == LUA_TABLE:
        write_table(json)
    elif kind == LUA_BOOLEAN:
        if lua_toboolean(L, -1):
            put(&json.out, b"true", 4)
        else:
            put(&json.out, b"false", 5)
    elif kind == LUA_NIL or lua_rawequal(L, -1, JSON_NULL):
        put(&json.out, b"null", 4)
    else:
        raise_unserialisable(L, kind, b"type not supported")


cdef void write_string(Json *json, int index) noexcept nogil:
    cdef size_t size, portion, i
    cdef const unsigned char *text = <const unsigned char *>lua_tolstring(json.L, index, &size)
    cdef char *out
    cdef unsigned char letter
    cdef int place
    reserve(&json.out, size + 2)
    put_byte(&json.out, c'"')
    while size:
        portion = min(size, <size_t>256)
        out = reserve(&json.out, 6 * portion)
        for i in range(portion):
            letter = text[i]
            if letter >= 32 and letter != c'"' and letter != c"/" and letter != c"\\" and letter != 127:
                out[0] = letter
                out += 1
            elif (place := place_in(ESCAPED, letter)) >= 0:
                out[0], out[1] = c"\\", ESCAPES[place]
                out += 2
            else:
                memcpy(out, b"\\u00", 4)
                out[4], out[5] = HEX_DIGITS[letter >> 4], HEX_DIGITS[letter & 15]
                out += 6
        json.out.free, text, size = out, text + portion, size - portion
        spend(json.L, json.shared, portion)
    put_byte(&json.out, c'"')


cdef void write_number(Json *json, double number) noexcept nogil:
    cdef char *out = reserve(&json.out, 32)
    cdef const char *invalid
    if not isfinite(number):
        lua_getfield(json.L, SETTINGS, b"encode_invalid")
        invalid = lua_tolstring(json.L, -1, NULL)  # The settings keep this string alive.
        lua_settop(json.L, -2)
        if not strncmp(invalid, b"off", 3):
            raise_unserialisable(json.L, LUA_NUMBER, b"must not be NaN or Inf")
        if invalid[0] == c"o":
            invalid = b"nan" if isnan(number) else b"inf" if number > 0 else b"-inf"
        put(&json.out, invalid, strlen(invalid))
    elif json.precision == 14 and not signbit(number) and number < 1e14 and floor(number) == number:
        json.out.free = write_digits(out, <unsigned long long>number)
    else:
        json.out.free += snprintf(out, 32, b"%.*g", json.precision, number)


cdef int64_t array_length(Json *json) noexcept nogil:
    """How many elements the table on top of the stack has as an array; -1 if it is an object."""
    cdef lua_State *L = json.L
    cdef double largest
    cdef size_t count
    cdef bint is_marked
    if lua_getmetatable(L, -1):
        lua_pushlstring(L, b"__is_cjson_array", 16)
        lua_rawget(L, -2)
        is_marked = lua_toboolean(L, -1)
        lua_settop(L, -3)
        if is_marked:
            return lua_objlen(L, -1)
    count = count_entries(L, &largest, 0)
    spend_time(L, json.shared, &json.stamp)
    if largest <= 0:
        return -1
    if largest > count and 0 < <double>count * read_setting(L, b"sparse_ratio") < largest > read_setting(
        L, b"sparse_safe"
    ):
        if not read_setting(L, b"sparse_convert"):
            raise_unserialisable(L, LUA_TABLE, b"excessively sparse array")
        return -1
    return <int64_t>largest


cdef void write_table(Json *json) noexcept nogil:
    cdef lua_State *L = json.L
    cdef int64_t i, length
    cdef bint is_first = True
    json.depth += 1
    if json.depth > json.depth_most or not lua_checkstack(L, 2):
        luaL_error(L, b"Cannot serialise, excessive nesting (%d)", json.depth)
    length = array_length(json)
    put_byte(&json.out, c"[" if length >= 0 else c"{")
    for i in range(length):
        if i:
            put_byte(&json.out, c",")
        lua_rawgeti(L, -1, <int>i + 1)
        write_value(json)
        lua_settop(L, -2)
    if length < 0:
        lua_pushnil(L)
        while lua_next(L, -2):
            if not is_first:
                put_byte(&json.out, c",")
            is_first = False
            write_name(json)
            write_value(json)
            lua_settop(L, -2)
    put_byte(&json.out, c"]" if length >= 0 else c"}")
    json.depth -= 1


cdef inline void write_name(Json *json) noexcept nogil:
    cdef int kind = lua_type(json.L, -2)
    if kind == LUA_STRING:
        write_string(json, -2)
    elif kind == LUA_NUMBER:
        put_byte(&json.out, c'"')
        write_number(json, lua_tonumber(json.L, -2))
        put_byte(&json.out, c'"')
    else:
        raise_unserialisable(json.L, kind, b"table key must be a number or string")
    put_byte(&json.out, c":")


# ---- decoding: Lua ends every string with a zero, where each reader stops

cdef int json_decode(lua_State *L) noexcept nogil:
    cdef Json json
    cdef size_t size
    begin_json(&json, L, b"decode_depth")
    json.marks_arrays = read_setting(L, b"mark_arrays")
    json.text = json.at = <const unsigned char *>luaL_checklstring(L, 1, &size)
    if size >= 2 and not (json.text[0] and json.text[1]):
        luaL_error(L, b"JSON parser does not support UTF-16 or UTF-32")
    spend(L, json.shared, size >> 2)
    read_value(&json)
    if skip_space(&json):
        raise_expected(&json, b"the end")
    return 1


cdef void raise_expected(Json *json, const char *what) noexcept nogil:
    """Raise the error for the next token."""
    cdef unsigned char letter = skip_space(json)
    cdef const unsigned char *start = json.at
    cdef const char *found = read_scalar(json)
    if found == NULL:
        json.at = start
        found = (
            b"T_STRING" if letter == c'"'
            else b"T_NUMBER" if lua_type(json.L, -1) == LUA_NUMBER
            else b"T_BOOLEAN" if lua_type(json.L, -1) == LUA_BOOLEAN
            else b"T_NULL"
        )
    luaL_error(json.L, b"Expected %s but found %s at character %d", what, found, <int>(json.at - json.text + 1))


cdef inline unsigned char skip_space(Json *json) noexcept nogil:
    """Skip white space, and return the next character."""
    while json.at[0] == c" " or json.at[0] == c"\n" or json.at[0] == c"\r" or json.at[0] == c"\t":
        json.at += 1
    return json.at[0]


cdef inline bint skip_letter(Json *json, unsigned char letter) noexcept nogil:
    cdef bint found = skip_space(json) == letter
    json.at += found
    return found


cdef inline bint skip_word(Json *json, const char *word, int size) noexcept nogil:
    cdef bint found = strncmp(<const char *>json.at, word, size) == 0
    json.at += size if found else 0
    return found


cdef void read_value(Json *json) noexcept nogil:
    """Push the next value."""
    cdef unsigned char letter = skip_space(json)
    cdef const unsigned char *start = json.at
    spend(json.L, json.shared, VALUE)
    if letter != c"{" and letter != c"[":
        if read_scalar(json) != NULL:
            json.at = start
            raise_expected(json, b"value")
        return
    json.at += 1
    json.depth += 1
    if json.depth > json.depth_most or not lua_checkstack(json.L, 2 if letter == c"{" else 1):
        luaL_error(
            json.L,
            b"Found too many nested data structures (%d) at character %d",
            json.depth,
            <int>(json.at - json.text),
        )
    lua_createtable(json.L, 0, 0)
    if letter == c"{":
        read_object(json)
    else:
        read_array(json)
    json.depth -= 1


cdef void read_array(Json *json) noexcept nogil:
    cdef int count = 0
    if json.marks_arrays:
        lua_createtable(json.L, 0, 1)
        lua_pushboolean(json.L, True)
        lua_setfield(json.L, -2, b"__is_cjson_array")
        lua_setmetatable(json.L, -2)
    while not skip_letter(json, c"]"):
        if count and not skip_letter(json, c","):
            raise_expected(json, b"comma or array end")
        read_value(json)
        count += 1
        lua_rawseti(json.L, -2, count)


cdef void read_object(Json *json) noexcept nogil:
    cdef bint is_first = True
    cdef const unsigned char *start
    while not skip_letter(json, c"}"):
        if not is_first and not skip_letter(json, c","):
            raise_expected(json, b"comma or object end")
        is_first = False
        skip_space(json)
        start = json.at
        if start[0] != c'"' or read_string(json) != NULL:
            json.at = start
            raise_expected(json, b"object key string")
        if not skip_letter(json, c":"):
            raise_expected(json, b"colon")
        read_value(json)
        lua_rawset(json.L, -3)


cdef const char *read_scalar(Json *json) noexcept nogil:
    """Push a string, number, boolean or null. Otherwise returns what lua-cjson calls the token or its fault."""
    cdef unsigned char letter = json.at[0]
    if letter == c'"':
        return read_string(json)
    if letter == c"-" or c"0" <= letter <= c"9":
        if is_lax(json.at) and not read_setting(json.L, b"decode_invalid"):
            return b"invalid number"
        return read_number(json)
    if skip_word(json, b"null", 4):
        lua_pushvalue(json.L, JSON_NULL)
        return NULL
    if skip_word(json, b"true", 4) or skip_word(json, b"false", 5):
        lua_pushboolean(json.L, letter == c"t")
        return NULL
    if is_lax(json.at) and read_setting(json.L, b"decode_invalid"):
        return read_number(json)
    return (
        b"T_OBJ_BEGIN" if letter == c"{" else b"T_OBJ_END" if letter == c"}"
        else b"T_ARR_BEGIN" if letter == c"[" else b"T_ARR_END" if letter == c"]"
        else b"T_COMMA" if letter == c"," else b"T_COLON" if letter == c":"
        else b"invalid token" if letter else b"T_END"
    )


cdef inline bint is_lax(const unsigned char *at) noexcept nogil:
    """Whether strtod would take more than JSON allows."""
    if at[0] == c"+":
        return True
    at += at[0] == c"-"
    if at[0] <= c"9":
        return at[0] == c"0" and (at[1] | 32 == c"x" or c"0" <= at[1] <= c"9")
    return not strncasecmp(<const char *>at, b"inf", 3) or not strncasecmp(<const char *>at, b"nan", 3)


cdef const char *read_number(Json *json) noexcept nogil:
    cdef const unsigned char *first = json.at + (json.at[0] == c"-")
    cdef const unsigned char *at = first
    cdef int64_t whole = 0
    while c"0" <= at[0] <= c"9" and at - first < 15:
        whole = whole * 10 + at[0] - c"0"
        at += 1
    if at > first and (at[0] == c"," or at[0] == c"]" or at[0] == c"}"):
        lua_pushnumber(json.L, <double>whole if first == json.at else -<double>whole)
    else:
        lua_pushnumber(json.L, strtod(<const char *>json.at, <char **>&at))
        if at == json.at:
            return b"invalid number"
    json.at = at
    return NULL


cdef const char *read_string(Json *json) noexcept nogil:
    """Push a string and return NULL. If it is invalid, return the reason, and leave ``json.at`` at the error."""
    cdef const unsigned char *start = json.at + 1
    cdef const unsigned char *at = start
    cdef int place
    json.out.free = json.out.start
    while True:
        while at[0] != c'"' and at[0] != c"\\" and at[0]:
            at += 1
        if at[0] == c'"' and json.out.free == json.out.start:
            lua_pushlstring(json.L, <const char *>start, at - start)
            break
        put(&json.out, start, at - start)
        if at[0] == c'"':
            push_buffer(&json.out)
            break
        json.at = at
        if not at[0]:
            return b"unexpected end of string"
        if (place := place_in(ESCAPES, at[1])) >= 0:
            put_byte(&json.out, ESCAPED[place])
            at += 2
        elif at[1] != c"u":
            return b"invalid escape code"
        else:
            reserve(&json.out, 4)
            if (at := read_unicode(at, &json.out.free)) == NULL:
                return b"invalid unicode escape code"
        start = at
    json.at = at + 1
    return NULL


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
