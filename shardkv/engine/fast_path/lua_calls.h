/* The C API of the Lua 5.1 inside lupa's extension module. It is resolved at runtime, because
   neither its headers nor a library to link with are available at build time. */
#pragma once
#include <stddef.h>

typedef struct lua_State lua_State;
typedef int (*lua_CFunction)(lua_State *);

enum { GLOBALS = -10002, UPVALUE_1 = GLOBALS - 1, UPVALUE_2 = GLOBALS - 2, UPVALUE_3 = GLOBALS - 3, UPVALUE_4 = GLOBALS - 4 };
enum { LUA_NIL = 0, LUA_BOOLEAN = 1, LUA_NUMBER = 3, LUA_STRING = 4, LUA_TABLE = 5, LUA_FUNCTION = 6 };
enum { REGISTRY = -10000, ALL_RESULTS = -1, GC_COLLECT = 2, GC_COUNT = 3 };

/* result, name, arguments */
#define LUA_FUNCTIONS(F) \
    F(int, gettop, (lua_State *)) \
    F(void, settop, (lua_State *, int)) \
    F(int, type, (lua_State *, int)) \
    F(void, insert, (lua_State *, int)) \
    F(void, pushvalue, (lua_State *, int)) \
    F(double, tonumber, (lua_State *, int)) \
    F(const char *, tolstring, (lua_State *, int, size_t *)) \
    F(void *, touserdata, (lua_State *, int)) \
    F(void, pushboolean, (lua_State *, int)) \
    F(void, pushnumber, (lua_State *, double)) \
    F(void, pushlstring, (lua_State *, const char *, size_t)) \
    F(void, pushlightuserdata, (lua_State *, void *)) \
    F(void, pushcclosure, (lua_State *, lua_CFunction, int)) \
    F(void, createtable, (lua_State *, int, int)) \
    F(void, setfield, (lua_State *, int, const char *)) \
    F(void, rawseti, (lua_State *, int, int)) \
    F(void, call, (lua_State *, int, int)) \
    F(int, toboolean, (lua_State *, int)) \
    F(size_t, objlen, (lua_State *, int)) \
    F(int, next, (lua_State *, int)) \
    F(void, pushnil, (lua_State *)) \
    F(void, rawget, (lua_State *, int)) \
    F(void, rawgeti, (lua_State *, int, int)) \
    F(int, pcall, (lua_State *, int, int, int)) \
    F(int, cpcall, (lua_State *, lua_CFunction, void *)) \
    F(int, checkstack, (lua_State *, int)) \
    F(int, getmetatable, (lua_State *, int)) \
    F(int, rawequal, (lua_State *, int, int)) \
    F(void, rawset, (lua_State *, int)) \
    F(void, getfield, (lua_State *, int, const char *)) \
    F(int, gc, (lua_State *, int, int)) \
    F(int, isnumber, (lua_State *, int)) \
    F(int, gethookcount, (lua_State *)) \
    F(void, replace, (lua_State *, int)) \
    F(void, gettable, (lua_State *, int)) \
    F(void *, newuserdata, (lua_State *, size_t)) \
    F(int, setmetatable, (lua_State *, int)) \
    F(const char *, typename, (lua_State *, int)) \
    F(const char *, pushfstring, (lua_State *, const char *, ...))

#define LUA_AUXILIARIES(F) \
    F(int, error, (lua_State *, const char *, ...)) \
    F(int, argerror, (lua_State *, int, const char *)) \
    F(double, checknumber, (lua_State *, int)) \
    F(const char *, checklstring, (lua_State *, int, size_t *))

#define DECLARE(result, name, arguments) static result(*lua_##name) arguments;
LUA_FUNCTIONS(DECLARE)
#define DECLARE_AUXILIARY(result, name, arguments) static result(*luaL_##name) arguments;
LUA_AUXILIARIES(DECLARE_AUXILIARY)

static lua_CFunction opener;

#ifdef _WIN32
static int lua_symbols(const char *library) { return 0; }
#else
#include <dlfcn.h>

/* Whether this already loaded library has all the symbols. */
static int lua_symbols(const char *library) {
    void *handle = dlopen(library, RTLD_NOW | RTLD_NOLOAD);
    if (handle == NULL) return 0;
#define FIND(result, name, arguments) \
    if ((*(void **)&lua_##name = dlsym(handle, "lua_" #name)) == NULL) return 0;
    LUA_FUNCTIONS(FIND)
#define FIND_AUXILIARY(result, name, arguments) \
    if ((*(void **)&luaL_##name = dlsym(handle, "luaL_" #name)) == NULL) return 0;
    LUA_AUXILIARIES(FIND_AUXILIARY)
    return 1;
}

/* What Lua's package.loadlib finds here. */
/* After an upgrade, musl loads the new file, which has no opener. It returns its arguments, the plain function first. */
__attribute__((visibility("default"))) int shardkv_fast_path_open(lua_State *L) { return opener ? opener(L) : 3; }
#endif
