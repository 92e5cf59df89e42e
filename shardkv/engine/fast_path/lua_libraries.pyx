"""The libraries of scripts, through Lua's C API: cjson, cmsgpack, struct, bit, math.random, patterns and unpack.

The versions in ``shardkv/scripting`` define their results and errors. No hook interrupts a C function, so each one
counts its work with ``spend``, which checks the script's time limit. Their memory is Lua's, so ``lua-memory-limit``
covers it. As in ``nested_calls.pyx``, only ``nogil`` functions call Lua, because it raises errors with ``longjmp``.
"""

from libc.limits cimport INT_MAX, LLONG_MIN
from libc.math cimport NAN, copysign, floor, isfinite, isnan, signbit
from libc.stdint cimport int16_t, int32_t, int64_t, int8_t, uint32_t, uint64_t
from libc.stdio cimport snprintf
from libc.stdlib cimport calloc, free, strtod
from libc.string cimport memchr, memcmp, memcpy, memset, strlen, strncasecmp, strncmp, strpbrk
from posix.time cimport CLOCK_MONOTONIC, clock_gettime, timespec

from .lua cimport *
from .requests cimport Word, write_digits

cdef extern from "string.h":
    void *memmem(const void *text, size_t size, const void *wanted, size_t length) noexcept nogil

cdef enum:
    CHECK_TIME = -5  #: The index in Lua's registry of the function of ``sandbox.lua`` that checks the time limit.
    SHARED = UPVALUE_1  #: Every function has the interpreter's ``Shared`` here.
    #: The units of work between two checks of the time limit. A unit is a copied byte, or a step of the matcher.
    WORK = 64 * 1024
    VALUE = 128  #: The units of work for one value. Strings and keys with equal hashes make Lua search long chains.
    FIRST_BYTES = 2048
    GC_STOP = 0
    GC_RESTART = 1
    HOOK_NANOSECONDS = 1000 * 1000

cdef struct Shared:  #: The state that the functions of one interpreter share.
    size_t work  #: The units of work since the time limit was checked.
    uint64_t random  #: The state of math.random.
    int64_t hook_due

cdef struct Buffer:  #: A result that grows. It begins in ``first``, and moves to a userdata in a slot of Lua's stack.
    lua_State *L
    int slot
    char *start
    char *free
    char *end
    char[FIRST_BYTES] first


# ---- time

cdef inline int64_t nanoseconds_now() noexcept nogil:
    cdef timespec time
    clock_gettime(CLOCK_MONOTONIC, &time)
    return time.tv_sec * 1000000000LL + time.tv_nsec


cdef inline Shared *shared_of(lua_State *L) noexcept nogil:
    return <Shared *>lua_touserdata(L, SHARED)


cdef void check_time(lua_State *L, Shared *shared) noexcept nogil:
    """Check the time limit, and raise a Lua error if the script has been killed. Other clients may be served
    meanwhile."""
    shared.work = 0
    lua_rawgeti(L, REGISTRY, CHECK_TIME)
    lua_call(L, 0, 0)


cdef inline void spend(lua_State *L, Shared *shared, size_t units) noexcept nogil:
    shared.work += units
    if shared.work > WORK:
        check_time(L, shared)


cdef inline void spend_time(lua_State *L, Shared *shared, int64_t *since) noexcept nogil:
    """Count the elapsed time as work. A walk through a table needs this, because its empty slots cannot be counted."""
    cdef int64_t now = nanoseconds_now(), passed = now - since[0]
    since[0] = now
    spend(L, shared, passed >> 2)


cdef int paced_hook(lua_State *L) noexcept nogil:
    """The instruction hook. It calls the one of ``sandbox.lua`` once a millisecond, or at once if that asks for it."""
    cdef Shared *shared = shared_of(L)
    cdef int64_t now = nanoseconds_now()
    if now >= shared.hook_due or lua_gethookcount(L) == 1:
        shared.hook_due = now + HOOK_NANOSECONDS
        lua_pushvalue(L, UPVALUE_2)
        lua_call(L, 0, 0)
    return 0


cdef int pace(lua_State *L) noexcept nogil:
    lua_pushvalue(L, SHARED)
    lua_pushvalue(L, 1)
    lua_pushcclosure(L, paced_hook, 2)
    return 1


# ---- arguments and results

cdef inline bint is_absent(lua_State *L, int index) noexcept nogil:
    return lua_type(L, index) <= LUA_NIL


cdef int64_t integer_argument(lua_State *L, int index) noexcept nogil:
    """Return an argument as an integer. On every platform, what does not fit becomes the smallest integer, as on
    x86-64."""
    cdef double number = luaL_checknumber(L, index)
    return <int64_t>number if <double>LLONG_MIN <= number < -<double>LLONG_MIN else LLONG_MIN


cdef inline int64_t optional_integer(lua_State *L, int index, int64_t default) noexcept nogil:
    return default if is_absent(L, index) else integer_argument(L, index)


cdef inline void open_buffer(Buffer *buffer, lua_State *L) noexcept nogil:
    """Begin an empty buffer, which takes the next slot of Lua's stack."""
    lua_pushnil(L)
    buffer.L, buffer.slot = L, lua_gettop(L)
    buffer.start = buffer.free = buffer.first
    buffer.end = buffer.start + <int>FIRST_BYTES


cdef void enlarge(Buffer *buffer, size_t more) noexcept nogil:
    cdef size_t used = buffer.free - buffer.start, size = max(2 * used, used + more + FIRST_BYTES)
    cdef char *start = <char *>lua_newuserdata(buffer.L, size)
    memcpy(start, buffer.start, used)
    lua_replace(buffer.L, buffer.slot)
    buffer.start, buffer.free, buffer.end = start, start + used, start + size


cdef inline char *reserve(Buffer *buffer, size_t size) noexcept nogil:
    if size > <size_t>(buffer.end - buffer.free):
        enlarge(buffer, size)
    return buffer.free


cdef inline void put(Buffer *buffer, const void *text, size_t size) noexcept nogil:
    memcpy(reserve(buffer, size), text, size)
    buffer.free += size


cdef inline void put_byte(Buffer *buffer, char byte) noexcept nogil:
    reserve(buffer, 1)[0] = byte
    buffer.free += 1


cdef inline int push_buffer(Buffer *buffer) noexcept nogil:
    lua_pushlstring(buffer.L, buffer.start, buffer.free - buffer.start)
    return 1


cdef size_t count_entries(lua_State *L, double *largest, double beyond_int) noexcept nogil:
    """The number of entries in the table on top of the stack. ``largest`` gets its largest key, or -1 unless all keys
    are positive integers. A key that no C int holds resets it to ``beyond_int``, since Redis's libraries use one."""
    cdef size_t count = 0
    cdef double key
    largest[0] = 0
    lua_pushnil(L)
    while lua_next(L, -2):
        lua_settop(L, -2)
        count += 1
        if largest[0] >= 0:
            key = lua_tonumber(L, -1) if lua_type(L, -1) == LUA_NUMBER else 0
            largest[0] = -1 if key < 1 or floor(key) != key else beyond_int if key > INT_MAX else max(largest[0], key)
    return count


cdef int unpack_range(lua_State *L) noexcept nogil:
    """``unpack``. The size of the range is computed with 64 bits, so that it cannot overflow."""
    if lua_type(L, 1) != LUA_TABLE:
        return luaL_argerror(L, 1, lua_pushfstring(L, b"table expected, got %s", lua_typename(L, lua_type(L, 1))))
    cdef int64_t index, first = <int32_t>optional_integer(L, 2, 1)
    cdef int64_t last = <int32_t>(<int64_t>lua_objlen(L, 1) if is_absent(L, 3) else integer_argument(L, 3))
    cdef int64_t count = max(last - first + 1, 0)
    if count > INT_MAX or (count and not lua_checkstack(L, <int>count)):
        return luaL_error(L, b"too many results to unpack")
    for index in range(first, last + 1):
        lua_rawgeti(L, 1, <int>index)
    return <int>count


include "lua_library_parts/json.pxi"
include "lua_library_parts/msgpack.pxi"
include "lua_library_parts/struct.pxi"
include "lua_library_parts/numbers.pxi"
include "lua_library_parts/patterns.pxi"
include "lua_library_parts/strings.pxi"


# ---- installing

cdef void add_library(lua_State *L, const char *name) noexcept nogil:
    """Begin a library. Afterwards Lua's stack has the ``Shared``, the table of all libraries, and the new library."""
    lua_settop(L, 2)
    lua_createtable(L, 0, 0)
    lua_pushvalue(L, 3)
    lua_setfield(L, 2, name)


cdef void add_function(lua_State *L, const char *name, lua_CFunction function, int variant) noexcept nogil:
    """Add a function to the current library. ``variant`` becomes the second upvalue, for a C function that serves
    several names."""
    lua_pushvalue(L, 1)
    lua_pushnumber(L, variant)
    lua_pushcclosure(L, function, 2)
    lua_setfield(L, 3, name)


cdef int open_libraries(lua_State *L) noexcept nogil:
    """Return the table of all libraries to Lua (see ``CompiledCalls``)."""
    lua_settop(L, 0)
    (<Shared *>lua_newuserdata(L, sizeof(Shared)))[0] = Shared(0, UNSEEDED, 0)
    lua_createtable(L, 0, 0)
    add_library(L, b"own")
    add_function(L, b"pace", pace, 0)
    add_function(L, b"compile_json", compile_json, 0)
    add_function(L, b"unpack", unpack_range, 0)
    if has_known_layout(L):
        add_function(L, b"make_table", make_table, 0)
    add_library(L, b"cmsgpack")
    add_function(L, b"pack", msgpack_pack, 0)
    add_function(L, b"unpack", msgpack_unpack, 0)
    add_function(L, b"unpack_one", msgpack_unpack_one, 0)
    add_function(L, b"unpack_limit", msgpack_unpack_limit, 0)
    add_library(L, b"struct")
    add_function(L, b"pack", struct_pack, 0)
    add_function(L, b"unpack", struct_unpack, 0)
    add_function(L, b"size", struct_size, 0)
    add_library(L, b"math")
    add_function(L, b"random", math_random, 0)
    add_function(L, b"randomseed", math_randomseed, 0)
    add_library(L, b"bit")
    add_function(L, b"tobit", bit_operation, TOBIT)
    add_function(L, b"bnot", bit_operation, BNOT)
    add_function(L, b"bswap", bit_operation, BSWAP)
    add_function(L, b"band", bit_operation, BAND)
    add_function(L, b"bor", bit_operation, BOR)
    add_function(L, b"bxor", bit_operation, BXOR)
    add_function(L, b"lshift", bit_operation, LSHIFT)
    add_function(L, b"rshift", bit_operation, RSHIFT)
    add_function(L, b"arshift", bit_operation, ARSHIFT)
    add_function(L, b"rol", bit_operation, ROL)
    add_function(L, b"ror", bit_operation, ROR)
    add_function(L, b"tohex", bit_tohex, 0)
    add_library(L, b"string")
    add_function(L, b"find", string_find, 0)
    add_function(L, b"match", string_match, 0)
    add_function(L, b"gmatch", string_gmatch, 0)
    add_function(L, b"gsub", string_gsub, 0)
    lua_settop(L, 2)
    return 1


opener = open_libraries


def load_libraries(runtime, bytes library):
    """Load the compiled libraries into an interpreter, whose file is ``library``. Return their table, or None."""
    opened = runtime.eval(b"package.loadlib")(__file__.encode(), b"shardkv_fast_path_open")
    if not lua_symbols(library) or opened is None or type(opened) is tuple:
        return None
    made = opened(None, None, None)
    return None if type(made) is tuple else made
