# Tables of many strings, for KEYS and ARGV; part of lua_libraries.pyx.
#
# Lua 5.1 hashes at most 32 bytes of a string. Long strings that differ only in the others, such as payloads with a
# counter, all land in one chain of its string table, which is searched for each new one: 30,000 take most of a second.
# Redis has patched its interpreter. Here such a batch gets a set of complete hashes. A string that is not in the set
# is known to be new, and its chain is set aside while Lua creates it.

cdef enum:
    SAMPLED_FROM = 32  #: Lua hashes only a part of a string that has at least this many bytes.
    LONG_CHAIN = 64

cdef struct LuaString:  #: The first fields of Lua's TString. The text follows them.
    LuaString *next
    unsigned char kind, marked, reserved
    unsigned int hash
    size_t size

cdef struct StringTable:  #: The first fields of Lua's global_State.
    LuaString **chains
    uint32_t count
    int size

cdef struct LuaThread:  #: The first fields of a lua_State.
    void *next
    unsigned char kind, marked, status
    void *top
    void *base
    StringTable *strings

cdef struct Batch:
    Word *words
    int count
    uint64_t *hashes  #: The set of complete hashes, once a long chain was met; 0 is a free place.
    size_t mask
    LuaString **emptied  #: The chain that is set aside, or NULL.
    LuaString *aside


cdef LuaString **chain_of(lua_State *L, const char *text, size_t size) noexcept nogil:
    cdef StringTable *strings = (<LuaThread *>L).strings
    cdef unsigned int hash = <unsigned int>size
    cdef size_t at = size, step = (size >> 5) + 1
    while at >= step:
        hash ^= (hash << 5) + (hash >> 2) + <unsigned char>text[at - 1]
        at -= step
    return strings.chains + (hash & (strings.size - 1))


cdef bint has_known_layout(lua_State *L) noexcept nogil:
    """Whether a new string is found where the declarations above expect it."""
    cdef const char *probe = b"a string that only this function makes, and of which Lua skips some bytes"
    lua_pushlstring(L, probe, strlen(probe))
    cdef LuaString *made = <LuaString *>lua_tolstring(L, -1, NULL) - 1
    lua_settop(L, -2)
    if made.kind != LUA_STRING or made.size != strlen(probe):
        return False
    cdef LuaString *string = chain_of(L, probe, made.size)[0]
    while string != NULL and string != made:
        string = string.next
    return string == made


cdef bint is_long(LuaString *string) noexcept nogil:
    for _ in range(<int>LONG_CHAIN):
        if string == NULL:
            return False
        string = string.next
    return True


cdef bint add_hash(Batch *batch, const char *text, size_t size) noexcept nogil:
    """Add a string's complete hash to the set. False if it was there."""
    cdef uint64_t hash = 14695981039346656037ULL
    cdef size_t i
    for i in range(size):
        hash = (hash ^ <unsigned char>text[i]) * 1099511628211ULL
    hash |= 1ULL << 63
    i = (hash ^ hash >> 32) & batch.mask
    while batch.hashes[i] and batch.hashes[i] != hash:
        i = (i + 1) & batch.mask
    if batch.hashes[i]:
        return False
    batch.hashes[i] = hash
    return True


cdef void hash_all_strings(lua_State *L, Batch *batch) noexcept nogil:
    """Build the set of complete hashes from the strings in use. Stop the collector, which must not meet an emptied
    chain."""
    cdef StringTable *strings = (<LuaThread *>L).strings
    cdef LuaString *string
    cdef int i
    lua_gc(L, GC_COLLECT, 0)
    batch.mask = 1
    while batch.mask < 2 * (<size_t>strings.count + batch.count):
        batch.mask = 2 * batch.mask + 1
    batch.hashes = <uint64_t *>calloc(batch.mask + 1, sizeof(uint64_t))
    if batch.hashes == NULL:
        luaL_error(L, b"not enough memory")
    lua_gc(L, GC_STOP, 0)
    for i in range(strings.size):
        string = strings.chains[i]
        while string != NULL:
            if string.size >= SAMPLED_FROM:
                add_hash(batch, <const char *>(string + 1), string.size)
            string = string.next


cdef void restore_chain(Batch *batch) noexcept nogil:
    cdef LuaString **end = batch.emptied
    if end != NULL:
        while end[0] != NULL:
            end = &end[0].next
        end[0], batch.emptied = batch.aside, NULL


cdef int fill_table(lua_State *L) noexcept nogil:
    cdef Batch *batch = <Batch *>lua_touserdata(L, 1)
    cdef StringTable *strings = (<LuaThread *>L).strings
    cdef Word *word
    cdef int i
    lua_createtable(L, batch.count, 0)
    for i in range(batch.count):
        word = &batch.words[i]
        if word.size >= SAMPLED_FROM:
            if batch.hashes == NULL and is_long(chain_of(L, word.text, word.size)[0]):
                hash_all_strings(L, batch)
            # The string that makes the table grow needs all chains in place.
            if (
                batch.hashes != NULL
                and add_hash(batch, word.text, word.size)
                and strings.count < <uint32_t>strings.size
            ):
                batch.emptied = chain_of(L, word.text, word.size)
                batch.aside, batch.emptied[0] = batch.emptied[0], NULL
        lua_pushlstring(L, word.text, word.size)
        restore_chain(batch)
        lua_rawseti(L, -2, i + 1)
    return 1


cdef int make_table(lua_State *L) noexcept nogil:
    """Make the table for a ``Batch``, whose address is passed as a string. No script can reach this function."""
    cdef Batch *batch
    memcpy(&batch, lua_tolstring(L, 1, NULL), sizeof(batch))
    lua_pushcclosure(L, fill_table, 0)
    lua_pushlightuserdata(L, batch)
    cdef bint failed = lua_pcall(L, 1, 1, 0)
    restore_chain(batch)
    if batch.hashes != NULL:
        free(batch.hashes)
        lua_gc(L, GC_RESTART, 0)
    return luaL_error(L, b"not enough memory") if failed else 1


def make_string_table(make, list strings):
    """Do what ``LuaRuntime.table_from`` does for a list of bytes. ``make`` is the interpreter's ``make_table``."""
    cdef Batch batch = Batch(<Word *>calloc(len(strings) + 1, sizeof(Word)), len(strings), NULL, 0, NULL, NULL)
    cdef Batch *address = &batch
    cdef int i
    if batch.words == NULL:
        raise MemoryError
    try:
        for i in range(batch.count):
            batch.words[i] = Word(<bytes?>strings[i], len(strings[i]))
        return make((<char *>&address)[: sizeof(address)])
    finally:
        free(batch.words)
