"""cjson and cmsgpack for ordinary values, through Lua's C API.

Each function only *attempts* its work. For an error, a metatable, deep nesting, much data or a long time it gives up,
and calls the plain function (``scripting/cjson.lua``, ``cmsgpack.lua``), which has the errors and can be interrupted.
As in ``inside.pyx``, only ``nogil`` functions call Lua, because it raises errors with ``longjmp``.
"""

from libc.math cimport floor, isfinite, isnan, signbit
from libc.stdint cimport int8_t, int16_t, int32_t, int64_t, uint32_t, uint64_t
from libc.stdio cimport snprintf
from libc.stdlib cimport free, malloc, strtod
from libc.string cimport memcmp, memcpy
from posix.time cimport CLOCK_MONOTONIC, clock_gettime, timespec

from .inside cimport LaneNestedCalls
from .lua cimport *
from .output cimport digits

cdef enum:
    BUFFER = 1024 * 1024  #: bytes of input or output
    DEPTH_MAX = 64
    GROWTH = 100  #: bytes of Lua's memory that one byte of input can take
    GAVE_UP = -1

cdef enum:  # upvalues; the first is that of the plain function, which can therefore run in the same frame
    PLAIN = UPVALUE_2
    SHARED = UPVALUE_3
    SETTINGS = UPVALUE_4
    JSON_NULL = UPVALUE_4 - 1
    CHECK_TIME = UPVALUE_4 - 2

cdef double ATTEMPT_SECONDS = 0.005, CHECK_SECONDS = 0.002

cdef struct Shared:  #: by the functions of one interpreter
    char *buffer
    double *ceiling  #: of Lua's memory
    double spent  #: seconds since the script's time limit was checked

cdef struct Attempt:
    lua_State *L
    const unsigned char *at  #: the input
    const unsigned char *end
    char *buffer  #: the output
    char *free
    double deadline
    int depth_most, precision
    unsigned char values  #: that were read since the clock was

#: Leaves its results on the stack and returns their number, or GAVE_UP.
ctypedef int (*Codec)(Attempt *attempt, int arguments) noexcept nogil


cdef inline double seconds_now() noexcept nogil:
    cdef timespec time
    clock_gettime(CLOCK_MONOTONIC, &time)
    return time.tv_sec + time.tv_nsec * 1e-9


cdef inline bint is_late(Attempt *attempt) noexcept nogil:
    """Call this for each value that is read: strings and keys with equal hashes take quadratic time."""
    attempt.values += 1
    return not attempt.values and seconds_now() > attempt.deadline


cdef inline bint has_room(Attempt *attempt, size_t size) noexcept nogil:
    return size <= <size_t>(attempt.buffer + <int>BUFFER - attempt.free)


cdef inline bint put(Attempt *attempt, const char *text, size_t size) noexcept nogil:
    if not has_room(attempt, size):
        return False
    memcpy(attempt.free, text, size)
    attempt.free += size
    return True


cdef bint open_input(Attempt *attempt) noexcept nogil:
    """Read from the first argument, if it is a string and Lua has room for its values."""
    cdef size_t size
    cdef Shared *shared = <Shared *>lua_touserdata(attempt.L, SHARED)
    if lua_type(attempt.L, 1) != LUA_STRING:
        return False
    attempt.at = <const unsigned char *>lua_tolstring(attempt.L, 1, &size)
    attempt.end = attempt.at + size
    return 0 < size <= BUFFER and lua_gc(attempt.L, GC_COUNT, 0) * 1024.0 + size * GROWTH < shared.ceiling[0]


cdef int push_output(Attempt *attempt) noexcept nogil:
    cdef size_t size = attempt.free - attempt.buffer
    if lua_gc(attempt.L, GC_COUNT, 0) * 1024.0 + size >= (<Shared *>lua_touserdata(attempt.L, SHARED)).ceiling[0]:
        return GAVE_UP
    lua_pushlstring(attempt.L, attempt.buffer, size)
    return 1


cdef int survey(Attempt *attempt, bint *is_array, bint *is_sparse) noexcept nogil:
    """The number of entries in the table on top of the stack, or GAVE_UP. An array has the keys from 1 to that number;
    a sparse one has other positive integers."""
    cdef lua_State *L = attempt.L
    cdef int count = 0
    cdef double key, largest = 0
    cdef bint numbered = True
    # A table may have millions of empty slots, which take time and make no output.
    if not lua_checkstack(L, 4) or lua_getmetatable(L, -1) or seconds_now() > attempt.deadline:
        return GAVE_UP
    lua_pushnil(L)
    while lua_next(L, -2):
        lua_settop(L, -2)
        count += 1
        if count > BUFFER // 4:
            return GAVE_UP
        if numbered:
            key = lua_tonumber(L, -1) if lua_type(L, -1) == LUA_NUMBER else 0
            numbered, largest = key >= 1 and floor(key) == key, max(largest, key)
    is_array[0], is_sparse[0] = numbered and largest == count, numbered and largest != count
    return count


include "lua_codec_parts/json.pxi"
include "lua_codec_parts/msgpack.pxi"


cdef inline int run(lua_State *L, Codec codec) noexcept nogil:
    cdef Shared *shared = <Shared *>lua_touserdata(L, SHARED)
    cdef Attempt attempt
    cdef int arguments = lua_gettop(L)
    if shared.spent > CHECK_SECONDS:
        shared.spent = 0
        lua_pushvalue(L, CHECK_TIME)
        lua_call(L, 0, 0)
    cdef double started = seconds_now()
    attempt.L, attempt.buffer, attempt.free, attempt.deadline = L, shared.buffer, shared.buffer, started + ATTEMPT_SECONDS
    attempt.values = 0
    cdef int results = codec(&attempt, arguments)
    shared.spent += seconds_now() - started
    if results != GAVE_UP:
        return results
    lua_settop(L, arguments)
    return (<lua_CFunction>lua_touserdata(L, PLAIN))(L)


cdef int encode(lua_State *L) noexcept nogil:
    return run(L, encode_json)


cdef int decode(lua_State *L) noexcept nogil:
    return run(L, decode_json)


cdef int pack(lua_State *L) noexcept nogil:
    return run(L, pack_msgpack)


cdef int unpack(lua_State *L) noexcept nogil:
    return run(L, unpack_msgpack)


cdef Shared *next_shared = NULL


cdef void replace(lua_State *L, int library, const char *name, lua_CFunction function) noexcept nogil:
    lua_settop(L, 5)
    lua_getfield(L, library, name)
    cdef lua_CFunction plain = lua_tocfunction(L, 6)
    if plain == NULL or lua_getupvalue(L, 6, 2) != NULL or lua_getupvalue(L, 6, 1) == NULL:
        return
    lua_pushlightuserdata(L, <void *>plain)
    lua_pushlightuserdata(L, next_shared)
    lua_pushvalue(L, 3)
    lua_pushvalue(L, 4)
    lua_pushvalue(L, 5)
    lua_pushcclosure(L, function, 6)
    lua_setfield(L, library, name)


cdef int accelerate(lua_State *L) noexcept nogil:
    """Arguments: cjson, cmsgpack, cjson's settings and its null, and a function that checks the time limit."""
    if next_shared != NULL:
        replace(L, 1, b"encode", encode)
        replace(L, 1, b"decode", decode)
        replace(L, 2, b"pack", pack)
        replace(L, 2, b"unpack", unpack)
    return 0


opener = accelerate


cdef class Codecs:
    """The memory of one interpreter's compiled functions."""

    cdef Shared shared
    cdef LaneNestedCalls inside

    def __cinit__(self, LaneNestedCalls inside):
        self.inside = inside
        self.shared = Shared(<char *>malloc(BUFFER), &inside.call.ceiling, 0)
        if self.shared.buffer == NULL:
            raise MemoryError

    def __dealloc__(self):
        free(self.shared.buffer)

    def installer(self, runtime):
        """``accelerate``, to be called next; None if it is unavailable."""
        global next_shared
        opened = runtime.eval(b"package.loadlib")(__file__.encode(), b"shardkv_lane_open")
        if not lua_symbols(self.inside.library) or opened is None or type(opened) is tuple:
            return None
        next_shared = &self.shared
        return opened
