# string.find, match, gmatch and gsub with a matcher that counts its steps; part of lua_libraries.pyx.
#
# As in Lua 5.1, a pattern ends at its first zero, and is found to be malformed only when the matcher gets there.

cdef enum:
    CAPTURES_MOST = 32
    #: The most repetitions and captures that may have to be undone; each takes a frame of the C stack.
    CHOICES_MOST = 5000
    UNCLOSED = -1  #: UNCLOSED and POSITION stand in place of a capture's length.
    POSITION = -2

ctypedef const unsigned char *Text

cdef struct Matcher:
    lua_State *L
    Shared *shared
    Text start  #: The start of the string that is searched.
    Text end
    int captures
    Text[CAPTURES_MOST] begins
    Py_ssize_t[CAPTURES_MOST] lengths


cdef inline void begin_matching(Matcher *matcher, lua_State *L, int subject) noexcept nogil:
    cdef size_t size
    matcher.L, matcher.shared = L, shared_of(L)
    matcher.start = <Text>luaL_checklstring(L, subject, &size)
    matcher.end = matcher.start + size


# ---- single characters

cdef bint is_in_class(unsigned char byte, unsigned char name) noexcept nogil:
    """Whether ``%name`` matches, in the C locale."""
    cdef bint found, letter = c"a" <= byte | 32 <= c"z", digit = c"0" <= byte <= c"9"
    cdef unsigned char kind = name | 32 if name >= c"A" else 0
    if kind == c"d":
        found = digit
    elif kind == c"s":
        found = byte == c" " or c"\t" <= byte <= c"\r"
    elif kind == c"w":
        found = letter or digit
    elif kind == c"a":
        found = letter
    elif kind == c"l":
        found = letter and byte >= c"a"
    elif kind == c"u":
        found = letter and byte < c"a"
    elif kind == c"x":
        found = digit or c"a" <= byte | 32 <= c"f"
    elif kind == c"p":
        found = 32 < byte < 127 and not letter and not digit
    elif kind == c"c":
        found = byte < 32 or byte == 127
    elif kind == c"z":
        found = not byte
    else:
        return byte == name
    return found == (name >= c"a")


cdef bint is_in_set(unsigned char byte, Text opening, Text closing) noexcept nogil:
    cdef bint inverted = opening[1] == c"^"
    cdef Text at = opening + 1 + inverted
    while at < closing:
        if at[0] == c"%":
            if is_in_class(byte, at[1]):
                return not inverted
            at += 2
        elif at[1] == c"-" and at + 2 < closing:
            if at[0] <= byte <= at[2]:
                return not inverted
            at += 3
        elif at[0] == byte:
            return not inverted
        else:
            at += 1
    return inverted


cdef Text after_set(Matcher *matcher, Text opening) noexcept nogil:
    cdef Text at = opening + 1 + (opening[1] == c"^")
    while True:  # The first member may be a bracket.
        if not at[0]:
            luaL_error(matcher.L, b"malformed pattern (missing ']')")
        at += 2 if at[0] == c"%" and at[1] else 1
        if at[0] == c"]":
            matcher.shared.work += at - opening
            return at + 1


cdef inline Text after_item(Matcher *matcher, Text item) noexcept nogil:
    """The end of a character, a class or a set."""
    if item[0] == c"[":
        return after_set(matcher, item)
    if item[0] != c"%":
        return item + 1
    if not item[1]:
        luaL_error(matcher.L, b"malformed pattern (ends with '%%')")
    return item + 2


cdef inline bint accepts(Matcher *matcher, Text at, Text item, Text after) noexcept nogil:
    if at == matcher.end:
        return False
    if after == item + 1:
        return item[0] == at[0] or item[0] == c"."
    spend(matcher.L, matcher.shared, after - item)
    return is_in_class(at[0], item[1]) if item[0] == c"%" else is_in_set(at[0], item, after - 1)


# ---- the matcher: each function returns the end of the match, or NULL

cdef Text match_from(Matcher *matcher, Text at, Text pattern, int choices) noexcept nogil:
    cdef Text after
    cdef Text end
    if choices > CHOICES_MOST:
        luaL_error(matcher.L, b"pattern too complex")
    while at != NULL and pattern[0]:
        spend(matcher.L, matcher.shared, 1)
        if pattern[0] == c"(":
            return open_capture(matcher, at, pattern, choices + 1)
        if pattern[0] == c")":
            return close_capture(matcher, at, pattern, choices + 1)
        if pattern[0] == c"$" and not pattern[1]:
            return at if at == matcher.end else NULL
        if pattern[0] == c"%" and (pattern[1] == c"b" or pattern[1] == c"f" or c"0" <= pattern[1] <= c"9"):
            at = match_special(matcher, at, &pattern)
            continue
        after = after_item(matcher, pattern)
        if after[0] == c"*" or after[0] == c"+":
            return match_longest(matcher, at, pattern, after, choices + 1)
        if after[0] == c"-":
            while (end := match_from(matcher, at, after + 1, choices + 1)) == NULL and accepts(
                matcher, at, pattern, after
            ):
                at += 1
            return end
        if after[0] == c"?":
            if (
                accepts(matcher, at, pattern, after)
                and (end := match_from(matcher, at + 1, after + 1, choices + 1)) != NULL
            ):
                return end
            pattern = after + 1
        else:
            at, pattern = at + 1 if accepts(matcher, at, pattern, after) else NULL, after
    return at


cdef Text match_longest(Matcher *matcher, Text at, Text item, Text after, int choices) noexcept nogil:
    cdef Py_ssize_t count = matcher.end - at if item[0] == c"." else 0
    cdef Text end
    while accepts(matcher, at + count, item, after):
        count += 1
    matcher.shared.work += count
    while count >= (after[0] == c"+"):
        if (end := match_from(matcher, at + count, after + 1, choices)) != NULL:
            return end
        count -= 1
    return NULL


cdef Text open_capture(Matcher *matcher, Text at, Text pattern, int choices) noexcept nogil:
    cdef bint is_position = pattern[1] == c")"
    if matcher.captures == CAPTURES_MOST:
        luaL_error(matcher.L, b"too many captures")
    matcher.begins[matcher.captures], matcher.lengths[matcher.captures] = at, POSITION if is_position else UNCLOSED
    matcher.captures += 1
    at = match_from(matcher, at, pattern + 1 + is_position, choices)
    matcher.captures -= at == NULL
    return at


cdef Text close_capture(Matcher *matcher, Text at, Text pattern, int choices) noexcept nogil:
    cdef int index = matcher.captures - 1
    while index >= 0 and matcher.lengths[index] != UNCLOSED:
        index -= 1
    if index < 0:
        luaL_error(matcher.L, b"invalid pattern capture")
    matcher.lengths[index] = at - matcher.begins[index]
    at = match_from(matcher, at, pattern + 1, choices)
    if at == NULL:
        matcher.lengths[index] = UNCLOSED
    return at


cdef Text match_special(Matcher *matcher, Text at, Text *pattern) noexcept nogil:
    """Match ``%bxy``, ``%f[set]`` or ``%1``, and move the pattern past it."""
    cdef Text item = pattern[0]
    cdef int index = item[1] - c"1"
    cdef Py_ssize_t length
    if item[1] == c"b":
        if not item[2] or not item[3]:
            luaL_error(matcher.L, b"unbalanced pattern")
        pattern[0] += 4
        return match_balanced(matcher, at, item[2], item[3])
    if item[1] == c"f":
        if item[2] != c"[":
            luaL_error(matcher.L, b"missing '[' after '%%f' in pattern")
        pattern[0] = after_set(matcher, item + 2)
        if is_in_set(0 if at == matcher.start else (at - 1)[0], item + 2, pattern[0] - 1):
            return NULL
        return at if is_in_set(at[0], item + 2, pattern[0] - 1) else NULL  # Lua ends the subject with a zero.
    if not 0 <= index < matcher.captures or matcher.lengths[index] == UNCLOSED:
        luaL_error(matcher.L, b"invalid capture index")
    pattern[0] += 2
    length = matcher.lengths[index]
    if not 0 <= length <= matcher.end - at:
        return NULL
    matcher.shared.work += length >> 4
    return NULL if memcmp(matcher.begins[index], at, length) else at + length


cdef Text match_balanced(Matcher *matcher, Text start, unsigned char opening, unsigned char closing) noexcept nogil:
    cdef Text at = start + 1
    cdef Py_ssize_t depth = 1
    if start[0] != opening:
        return NULL
    while depth and at < matcher.end:
        depth += -1 if at[0] == closing else 1 if at[0] == opening else 0
        at += 1
    matcher.shared.work += at - start
    return NULL if depth else at


cdef Text search(Matcher *matcher, Text *begin, Text pattern, bint anchored) noexcept nogil:
    """Find the first match at or after ``begin``. Move ``begin`` to its start, and return its end."""
    cdef Text end
    while begin[0] <= matcher.end:
        matcher.captures = 0
        if (end := match_from(matcher, begin[0], pattern, 0)) != NULL or anchored:
            return end
        begin[0] += 1
    return NULL


# ---- results

cdef void push_capture(Matcher *matcher, int index, Text begin, Text end) noexcept nogil:
    """Push a capture. Without captures, the whole match counts as the first."""
    if index < matcher.captures:
        if matcher.lengths[index] == UNCLOSED:
            luaL_error(matcher.L, b"unfinished capture")
        begin = matcher.begins[index]
        if matcher.lengths[index] == POSITION:
            lua_pushnumber(matcher.L, begin - matcher.start + 1)
            return
        end = begin + matcher.lengths[index]
    elif index:
        luaL_error(matcher.L, b"invalid capture index")
    lua_pushlstring(matcher.L, <const char *>begin, end - begin)
    spend(matcher.L, matcher.shared, 16 + (end - begin))


cdef int push_captures(Matcher *matcher, int count, Text begin, Text end) noexcept nogil:
    cdef int index
    require_slots(matcher.L, count + 2, b"too many captures")
    for index in range(count):
        push_capture(matcher, index, begin, end)
    return count


# ---- the four functions

cdef int string_find(lua_State *L) noexcept nogil:
    return find_or_match(L, True)


cdef int string_match(lua_State *L) noexcept nogil:
    return find_or_match(L, False)


cdef int find_or_match(lua_State *L, bint wants_positions) noexcept nogil:
    cdef Matcher matcher
    cdef size_t length
    begin_matching(&matcher, L, 1)
    cdef const char *pattern = luaL_checklstring(L, 2, &length)
    cdef int64_t size = matcher.end - matcher.start, first = optional_integer(L, 3, 1)
    cdef Text begin = matcher.start + (max(size + first, 0) if first < 0 else min(max(first - 1, 0), size))
    cdef Text end
    if wants_positions and (lua_toboolean(L, 4) or strpbrk(pattern, b"^$*+?.([%-") == NULL):
        end = <Text>memmem(begin, matcher.end - begin, pattern, length) if length else begin
        spend(L, matcher.shared, length + ((matcher.end if end == NULL else end) - begin))
        begin, end, matcher.captures = end, NULL if end == NULL else end + length, 0
    else:
        end = search(&matcher, &begin, <Text>pattern + (pattern[0] == c"^"), pattern[0] == c"^")
    if end == NULL:
        lua_pushnil(L)
        return 1
    if not wants_positions:
        return push_captures(&matcher, matcher.captures or 1, begin, end)
    lua_pushnumber(L, begin - matcher.start + 1)
    lua_pushnumber(L, end - matcher.start)
    return 2 + push_captures(&matcher, matcher.captures, begin, end)


cdef int next_match(lua_State *L) noexcept nogil:
    """The iterator of gmatch. Its further upvalues are the subject, the pattern and the next offset."""
    cdef Matcher matcher
    begin_matching(&matcher, L, UPVALUE_2)
    cdef Text begin = matcher.start + <size_t>lua_tonumber(L, UPVALUE_4)
    cdef Text end = search(&matcher, &begin, <Text>lua_tolstring(L, UPVALUE_3, NULL), False)
    if end == NULL:
        return 0
    lua_pushnumber(L, end - matcher.start + (end == begin))
    lua_replace(L, UPVALUE_4)
    return push_captures(&matcher, matcher.captures or 1, begin, end)


cdef int string_gmatch(lua_State *L) noexcept nogil:
    luaL_checklstring(L, 1, NULL)
    luaL_checklstring(L, 2, NULL)
    lua_settop(L, 2)
    lua_pushvalue(L, SHARED)
    lua_insert(L, 1)
    lua_pushnumber(L, 0)
    lua_pushcclosure(L, next_match, 4)
    return 1


cdef void put_top(Buffer *out) noexcept nogil:
    """Pop a string or number into the buffer."""
    cdef size_t size
    cdef const char *text = lua_tolstring(out.L, -1, &size)
    put(out, text, size)
    lua_settop(out.L, -2)
    spend(out.L, shared_of(out.L), size)


cdef void put_template(Matcher *matcher, Buffer *out, Text begin, Text end) noexcept nogil:
    """Append the replacement string with its captures. A percent sign at its end escapes the zero that follows, as in
    Lua 5.1."""
    cdef size_t size, i = 0
    cdef const char *template = lua_tolstring(matcher.L, 3, &size)
    spend(matcher.L, matcher.shared, size)
    while i < size:
        if template[i] != c"%":
            put_byte(out, template[i])
        else:
            i += 1
            if template[i] == c"0":
                put(out, begin, end - begin)
                spend(matcher.L, matcher.shared, end - begin)
            elif c"1" <= template[i] <= c"9":
                push_capture(matcher, template[i] - c"1", begin, end)
                put_top(out)
            else:
                put_byte(out, template[i])
        i += 1


cdef void put_replacement(Matcher *matcher, Buffer *out, Text begin, Text end) noexcept nogil:
    cdef lua_State *L = matcher.L
    cdef int kind = lua_type(L, 3)
    if kind == LUA_FUNCTION:
        lua_pushvalue(L, 3)
        lua_call(L, push_captures(matcher, matcher.captures or 1, begin, end), 1)
    elif kind == LUA_TABLE:
        push_capture(matcher, 0, begin, end)
        lua_gettable(L, 3)
    else:
        put_template(matcher, out, begin, end)
        return
    kind = lua_type(L, -1)
    if kind == LUA_STRING or kind == LUA_NUMBER:
        put_top(out)
    elif lua_toboolean(L, -1):
        luaL_error(L, b"invalid replacement value (a %s)", lua_typename(L, kind))
    else:
        lua_settop(L, -2)
        put(out, begin, end - begin)


cdef int string_gsub(lua_State *L) noexcept nogil:
    cdef Matcher matcher
    cdef Buffer out
    begin_matching(&matcher, L, 1)
    cdef Text pattern = <Text>luaL_checklstring(L, 2, NULL)
    cdef int count = 0, most = <int>optional_integer(L, 4, matcher.end - matcher.start + 1)
    cdef bint anchored = pattern[0] == c"^"
    cdef Text copied = matcher.start  # Up to here the subject is in the result.
    cdef Text begin = matcher.start
    cdef Text end
    if not LUA_NUMBER <= lua_type(L, 3) <= LUA_FUNCTION:
        luaL_argerror(L, 3, b"string/function/table expected")
    open_buffer(&out, L)
    while count < most and (end := search(&matcher, &begin, pattern + anchored, anchored)) != NULL:
        put(&out, copied, begin - copied)
        put_replacement(&matcher, &out, begin, end)
        count, copied, begin = count + 1, end, end + (end == begin)
        spend(L, matcher.shared, 4)
        if anchored:
            break
    put(&out, copied, matcher.end - copied)
    spend(L, matcher.shared, matcher.end - copied)
    push_buffer(&out)
    lua_pushnumber(L, count)
    return 2
