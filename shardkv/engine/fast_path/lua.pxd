"""Lua's C API. Each module that uses it calls ``lua_symbols`` first."""

cdef extern from "lua_calls.h":
    ctypedef struct lua_State
    enum: REGISTRY, UPVALUE_1, UPVALUE_2, UPVALUE_3, UPVALUE_4
    enum: LUA_NIL, LUA_BOOLEAN, LUA_NUMBER, LUA_STRING, LUA_TABLE, LUA_FUNCTION, ALL_RESULTS, GC_COLLECT, GC_COUNT
    ctypedef int (*lua_CFunction)(lua_State *) noexcept nogil
    lua_CFunction opener
    int lua_symbols(const char *library) noexcept
    int lua_gettop(lua_State *) noexcept nogil
    void lua_settop(lua_State *, int) noexcept nogil
    int lua_type(lua_State *, int) noexcept nogil
    void lua_insert(lua_State *, int) noexcept nogil
    void lua_pushvalue(lua_State *, int) noexcept nogil
    double lua_tonumber(lua_State *, int) noexcept nogil
    const char *lua_tolstring(lua_State *, int, size_t *) noexcept nogil
    void *lua_touserdata(lua_State *, int) noexcept nogil
    void lua_pushboolean(lua_State *, int) noexcept nogil
    void lua_pushnumber(lua_State *, double) noexcept nogil
    void lua_pushlstring(lua_State *, const char *, size_t) noexcept nogil
    void lua_pushlightuserdata(lua_State *, void *) noexcept nogil
    void lua_pushcclosure(lua_State *, lua_CFunction, int) noexcept nogil
    void lua_createtable(lua_State *, int, int) noexcept nogil
    void lua_setfield(lua_State *, int, const char *) noexcept nogil
    void lua_rawseti(lua_State *, int, int) noexcept nogil
    void lua_call(lua_State *, int, int) noexcept nogil
    int lua_gc(lua_State *, int, int) noexcept nogil
    int lua_toboolean(lua_State *, int) noexcept nogil
    size_t lua_objlen(lua_State *, int) noexcept nogil
    int lua_next(lua_State *, int) noexcept nogil
    void lua_pushnil(lua_State *) noexcept nogil
    void lua_rawget(lua_State *, int) noexcept nogil
    void lua_rawgeti(lua_State *, int, int) noexcept nogil
    int lua_pcall(lua_State *, int, int, int) noexcept nogil
    int lua_cpcall(lua_State *, lua_CFunction, void *) noexcept nogil
    int lua_checkstack(lua_State *, int) noexcept nogil
    int lua_getmetatable(lua_State *, int) noexcept nogil
    int lua_rawequal(lua_State *, int, int) noexcept nogil
    void lua_rawset(lua_State *, int) noexcept nogil
    void lua_getfield(lua_State *, int, const char *) noexcept nogil
    int lua_isnumber(lua_State *, int) noexcept nogil
    int lua_gethookcount(lua_State *) noexcept nogil
    void lua_replace(lua_State *, int) noexcept nogil
    void lua_gettable(lua_State *, int) noexcept nogil
    void *lua_newuserdata(lua_State *, size_t) noexcept nogil
    int lua_setmetatable(lua_State *, int) noexcept nogil
    const char *lua_typename(lua_State *, int) noexcept nogil
    const char *lua_pushfstring(lua_State *, const char *, ...) noexcept nogil
    int luaL_error(lua_State *, const char *, ...) noexcept nogil
    int luaL_argerror(lua_State *, int, const char *) noexcept nogil
    double luaL_checknumber(lua_State *, int) noexcept nogil
    const char *luaL_checklstring(lua_State *, int, size_t *) noexcept nogil
