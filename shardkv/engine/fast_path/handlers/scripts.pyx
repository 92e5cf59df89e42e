"""Starts cached scripts and functions through Lua's C API: ``Scripts._run`` and ``Sandbox.run`` without their overhead.

A ``Launcher`` replaces the command's function rather than being a handler, so timing, the slow log and propagation are
unchanged. The script runs in ``execute`` of ``sandbox.lua``, under the same limits as any other.

Lua raises errors by ``longjmp``. So whatever allocates in Lua is in a ``nogil`` function below a protected call; the
rest only reads Lua's stack.
"""

cimport cython
from cpython.object cimport PyObject, PyTypeObject
from libc.limits cimport LLONG_MIN
from libc.string cimport memcmp

from ....keyspace.database import Database
from ....keyspace.hash_slots cimport slot_of
from ....resp.replies import OK
from ....scripting.cache import Script
from ....scripting.functions import Function
from ....scripting.shebang import ScriptFlags
from ....state.call import Call
from ....state.scripting.running import Running, RunningFunction
from ....state.session import Session
from ....values.fields cimport (
    BoolField, BytesField, FloatField, IntField, ListField, ObjectField, OptionalIntField, OptionalListField, StrField,
    bool_field, bytes_field, field, field_bool, field_bytes, field_get, field_int_object, field_set, field_set_bool,
    field_set_float, field_set_list, field_set_optional_int, field_set_optional_list, field_set_str, field_str,
    float_field, int_field, list_field, object_field, optional_int_field, optional_list_field, str_field,
)
from ..core cimport CommandEntry, FastPath
from ..nested_calls cimport ANY_SLOT, FastPathNestedCalls
from ..lua cimport *
from ..requests cimport Word, parse_integer, word

cdef extern from "Python.h":
    object PyType_GenericAlloc(PyTypeObject *, Py_ssize_t)
    PyObject *item_of "PyList_GET_ITEM"(PyObject *, Py_ssize_t) noexcept nogil
    const char *text_of "PyBytes_AS_STRING"(PyObject *) noexcept nogil
    Py_ssize_t size_of "PyBytes_GET_SIZE"(PyObject *) noexcept nogil

cdef enum:
    #: The deepest nesting of arrays that is converted here. Each level takes two of Lua's 20 guaranteed stack slots.
    MAX_DEPTH = 4
    MAX_ARRAY_BYTES = 1024 * 1024  #: Larger arrays are encoded in Lua, where memory and time are limited.
    ELEMENT_BYTES = 64
    LITTLE_GARBAGE = 16 * 1024  #: Lua's garbage is collected above this many kilobytes (``host.COLLECT_ABOVE``).

cdef enum:  # Indexes in Lua's registry; ``sandbox.lua`` sets the first three, and -5.
    EXECUTE = -1
    FINISH = -2
    HANDLES = -3
    START = -4

cdef enum Source:
    BY_BODY, BY_SHA, BY_NAME

cdef struct Launch:
    double handle
    PyObject *words  #: The list of all words of the request.
    int keys, count

cdef int NO_WRITES = ScriptFlags.NO_WRITES, NO_CLUSTER = ScriptFlags.NO_CLUSTER, COMPATIBLE = ScriptFlags.COMPATIBLE
cdef int ALLOW_OOM = ScriptFlags.ALLOW_OOM
cdef int CROSSES_SLOTS = ScriptFlags.COMPATIBLE | ScriptFlags.ALLOW_CROSS_SLOT_KEYS
cdef object NOT_SIMPLE = object()
cdef object SCRIPT_RUN = Running, FUNCTION_RUN = RunningFunction

cdef IntField INDEX = int_field(Database, b"index", b"int")
cdef ObjectField DB = object_field(Call, b"db", b"Database")
cdef OptionalListField EFFECTS = optional_list_field(Call, b"effects", b"Effects | None")
cdef ObjectField SCRIPT_RESP3 = object_field(Call, b"script_resp3", b"bool | None")
cdef ObjectField SESSION = object_field(Call, b"session", b"Session")
cdef StrField SCRIPT_DEBUG = str_field(Session, b"script_debug", b"str")
cdef BoolField KEPT = bool_field(Script, b"kept", b"bool")
cdef BoolField RESTRICTED = bool_field(Session, b"restricted", b"bool")
cdef ObjectField KEEPS_TO_SLOT = object_field(Script, b"keeps_to_slot", b"bool | None")
cdef StrField RUN_NAME = str_field(Running, b"name", b"str")
cdef ListField RUN_WORDS = list_field(Running, b"words", b"list[bytes]")
cdef ObjectField RUN_SESSION = object_field(Running, b"session", b"Session")
cdef FloatField RUN_STARTED = float_field(Running, b"started", b"float")
cdef ObjectField RUN_FLAGS = object_field(Running, b"flags", b"ScriptFlags")
cdef BoolField RUN_READ_ONLY = bool_field(Running, b"read_only", b"bool")
cdef BoolField RUN_FREE = bool_field(Running, b"free", b"bool")
cdef BoolField RUN_DIRECT = bool_field(Running, b"direct", b"bool")
cdef BoolField RUN_WROTE = bool_field(Running, b"wrote", b"bool")
cdef OptionalIntField RUN_SLOT = optional_int_field(Running, b"slot", b"int | None")
cdef BoolField RUN_STARVED = bool_field(Running, b"starved", b"bool")
cdef BoolField RUN_KILLED = bool_field(Running, b"killed", b"bool")
cdef ObjectField RUN_LIBRARY = object_field(Running, b"library", b"Library | None")
cdef BoolField RUN_NO_TIME_LIMIT = bool_field(Running, b"no_time_limit", b"bool")
cdef OptionalListField RUN_JOURNAL = optional_list_field(Running, b"journal", b"Journal | None")
cdef BoolField RUN_NEEDS_TRANSACTION = bool_field(Running, b"needs_transaction", b"bool")
cdef StrField SCRIPT_NAME = str_field(Script, b"name", b"str")
cdef BytesField FUNCTION_NAME = bytes_field(Function, b"name", b"bytes")


# ---- below a protected call

cdef void push_table(lua_State *L, PyObject *words, int first, int count) noexcept nogil:
    cdef PyObject *text
    cdef int i
    lua_createtable(L, count, 0)
    for i in range(count):
        text = item_of(words, first + i)
        lua_pushlstring(L, text_of(text), size_of(text))
        lua_rawseti(L, -2, i + 1)


cdef int start(lua_State *L) noexcept nogil:
    """Run a ``Launch``. Returns to Lua whether the script succeeded, and its result or error."""
    cdef Launch *launch = <Launch *>lua_touserdata(L, 1)
    lua_rawgeti(L, REGISTRY, HANDLES)
    lua_rawgeti(L, REGISTRY, EXECUTE)
    lua_pushnumber(L, launch.handle)
    lua_rawget(L, 2)
    push_table(L, launch.words, 3, launch.keys)
    push_table(L, launch.words, 3 + launch.keys, launch.count - launch.keys)
    lua_call(L, 3, 2)
    return 2


cdef int register_start(lua_State *L) noexcept nogil:
    lua_pushcclosure(L, start, 0)
    lua_rawseti(L, REGISTRY, START)
    return 0


# ---- reading results

cdef bytes string_at(lua_State *L, int index):
    cdef size_t size
    cdef const char *text = lua_tolstring(L, index, &size)
    return text[:size]


cdef bint has_letters(lua_State *L, int index, const char *pair) noexcept:
    if lua_type(L, index) != LUA_STRING or lua_objlen(L, index) != 2:
        return False
    return memcmp(lua_tolstring(L, index, NULL), pair, 2) == 0


cdef object convert_simple_reply(lua_State *L, object api, int depth, Py_ssize_t *budget):
    """The reply for the value on top of the stack. After NOT_SIMPLE, the caller has to reset the stack."""
    cdef int kind = lua_type(L, -1)
    cdef double number
    if kind == LUA_STRING:
        budget[0] -= lua_objlen(L, -1)
        return string_at(L, -1) if depth == 0 or budget[0] >= 0 else NOT_SIMPLE
    if kind == LUA_NUMBER:
        number = lua_tonumber(L, -1)
        return <long long>number if <double>LLONG_MIN <= number < -<double>LLONG_MIN else LLONG_MIN
    if kind == LUA_NIL:
        return None
    if kind == LUA_BOOLEAN and not api.resp3:
        return 1 if lua_toboolean(L, -1) else None
    if kind != LUA_TABLE or depth == MAX_DEPTH:
        return NOT_SIMPLE
    cdef list items = []
    lua_pushnil(L)
    while lua_next(L, -2):
        if has_letters(L, -2, b"ok") and has_letters(L, -1, b"OK"):
            lua_settop(L, -2)
            return NOT_SIMPLE if lua_next(L, -2) else OK
        # To find a table's end, lua_next walks all its empty slots. So nested tables must be few.
        budget[0] -= MAX_ARRAY_BYTES // 8 if lua_type(L, -1) == LUA_TABLE else ELEMENT_BYTES
        if budget[0] < 0 or lua_type(L, -2) != LUA_NUMBER or lua_tonumber(L, -2) != len(items) + 1:
            return NOT_SIMPLE
        item = convert_simple_reply(L, api, depth + 1, budget)
        if item is NOT_SIMPLE:
            return item
        items.append(item)
        lua_settop(L, -2)
    return items


cdef tuple results_above(lua_State *L, int base):
    """Convert the results of ``finish`` in ``sandbox.lua``: strings, True, and None for false and nil."""
    cdef list results = []
    cdef int index
    for index in range(base + 1, lua_gettop(L) + 1):
        if lua_type(L, index) == LUA_STRING:
            results.append(string_at(L, index))
        else:
            results.append(True if lua_toboolean(L, index) else None)
    return tuple(results)


cdef inline bint is_only_full(FastPath fast_path) noexcept:
    """Whether a lack of memory is the node's only reason to check requests."""
    return fast_path.full and fast_path.skips_checks and fast_path.slot_counts is None and not fast_path.routing


@cython.final
cdef class Launcher:
    """Replaces the Python function of one script command, while the node skips the gates or is only out of memory. A
    request that may be refused goes to that function, ``in_python``."""

    cdef FastPath fast_path
    cdef Source source
    cdef bint read_only
    cdef object in_python, scripts, calls, config, readiness, stopwatch, sandbox, api
    # These are fields of a Function for FCALL, and otherwise of a Script.
    cdef ObjectField flags_field
    cdef IntField handle_field
    cdef object store, mark_used, could_take_over
    cdef dict cached
    cdef FastPathNestedCalls nested

    def __init__(self, FastPath fast_path, in_python, Source source, bint read_only):
        self.fast_path, self.in_python, self.source, self.read_only = fast_path, in_python, source, read_only
        engine = fast_path.engine
        self.scripts, self.config, self.readiness = engine.scripts, engine.config, engine.readiness
        self.calls, self.stopwatch = self.scripts._calls, engine.time.stopwatch
        self.could_take_over = engine.sharding.could_take_over
        if source == BY_NAME:
            self.flags_field = object_field(Function, b"flags", b"ScriptFlags")
            self.handle_field = int_field(Function, b"handle", b"int")
        else:
            self.flags_field = object_field(Script, b"flags", b"ScriptFlags")
            self.handle_field = int_field(Script, b"handle", b"int")
        self.store, self.mark_used = self.scripts.store, self.scripts.cache._evaluated.move_to_end
        self.cached = self.scripts.cache._by_sha if source == BY_SHA else self.scripts.cache._by_body

    def run(self, ctx, list words):
        cdef Launch launch
        launch.words = <PyObject *>words
        script = self.find(words[1])
        if script is None or (self.nested is None and not self.connect()) or not self.parse(words, &launch):
            return self.fall_back(ctx, words)
        session, declared = field(ctx, SESSION), field(script, self.flags_field)
        cdef int flags = declared
        self.fast_path.route_for(<PyObject *>session)
        launch.handle = field_int_object(<PyObject *>script, self.handle_field) or self.sandbox.give_handle(script)
        if (
            not launch.handle
            or not (self.readiness.skips_checks or is_only_full(self.fast_path))
            or self.readiness.is_replica
            or field_str(<PyObject *>session, SCRIPT_DEBUG)
            or (flags & NO_CLUSTER and self.fast_path.clustered)
            or (self.read_only and not flags & (COMPATIBLE | NO_WRITES))
            or self.sandbox.limit != self.config.lua_memory_limit
        ):
            return self.fall_back(ctx, words)
        if self.source == BY_NAME:
            name = field_bytes(<PyObject *>script, FUNCTION_NAME).decode()
        else:
            name = field_str(<PyObject *>script, SCRIPT_NAME)
        selected = field_int_object(field_get(<PyObject *>ctx, DB), INDEX)
        field_set_optional_list(<PyObject *>ctx, EFFECTS, [])
        field_set(<PyObject *>ctx, SCRIPT_RESP3, False)
        keeps_to_slot = self.source != BY_NAME and field(script, KEEPS_TO_SLOT) is True
        keeps_to_slot = keeps_to_slot and not ctx.inside and self.could_take_over(session, words)
        run = self.begin(name, words, session, declared, [] if keeps_to_slot else None, &launch)
        try:
            reply = self.execute(&launch, name, session)
        finally:
            self.calls.running = None
            field_set(<PyObject *>ctx, SCRIPT_RESP3, None)
            self.nested.journal = None
            self.nested.end()
            if not self.fast_path.skips_checks:
                self.scripts.overtime.end()
            self.fast_path.propagation.restore_audience()
            if field_int_object(field_get(<PyObject *>ctx, DB), INDEX) is not selected:
                ctx.db = session.db = ctx.database(selected)
        if keeps_to_slot and run.needs_transaction:
            self.fast_path.called_python = True
            return self.scripts.hand_over(ctx, script, run)
        return self.scripts.encoded_reply(ctx, reply) if type(reply) is tuple else reply

    cdef object fall_back(self, ctx, list words):
        self.fast_path.called_python = True
        return self.in_python(ctx, words)

    cdef object find(self, name):
        if self.source == BY_NAME:
            functions = <dict>self.store.registry.functions
            return functions.get(name) or functions.get(name.lower())
        script = self.cached.get(name)
        if script is not None and not field_bool(<PyObject *>script, KEPT):
            self.mark_used(script)
        return script

    cdef bint connect(self) except -1:
        """Attach to the interpreter, which exists once a script does. False if its C API is not available."""
        self.sandbox = self.scripts._for_functions if self.source == BY_NAME else self.scripts._for_eval
        self.api = self.sandbox.api
        cdef FastPathNestedCalls nested = self.sandbox.compiled_calls
        if nested is None or nested.fast_path is not self.fast_path or nested.call.state == NULL:
            return False
        if not lua_symbols(nested.library):
            return False
        if lua_cpcall(nested.call.state, register_start, NULL):
            lua_settop(nested.call.state, -2)
            return False
        self.nested = nested
        return True

    cdef bint parse(self, list words, Launch *launch) except -1:
        """Fill in the counts of ``launch``. Return whether the key count is valid, and Lua has room for the keys and
        arguments."""
        cdef Word count = word(<bytes>words[2], len(<bytes>words[2]))
        cdef long long keys
        cdef double needed = 1024.0 * (lua_gc(self.nested.call.state, GC_COUNT, 0) + 1)
        cdef int i
        launch.count = len(words) - 3
        if not parse_integer(&count, &keys) or not 0 <= keys <= launch.count:
            return False
        launch.keys = <int>keys
        for i in range(launch.count):
            needed += 2 * size_of(item_of(launch.words, i + 3)) + ELEMENT_BYTES
        return needed <= self.nested.call.ceiling

    cdef object begin(self, str name, list words, session, declared, list journal, Launch *launch):
        """Record that a script starts, and return its ``Running``."""
        cdef int flags = declared, slot = ANY_SLOT
        if self.fast_path.clustered and launch.keys:
            slot = slot_of(text_of(item_of(launch.words, 3)), size_of(item_of(launch.words, 3)))
        cdef bint read_only = self.read_only or flags & NO_WRITES != 0
        cdef bint starved = self.fast_path.full and not flags & ALLOW_OOM
        cdef bint free = not starved and not self.fast_path.routing and not field_bool(<PyObject *>session, RESTRICTED)
        cdef bint anywhere = journal is None and (not self.fast_path.routing or flags & CROSSES_SLOTS != 0)
        cdef bint direct = anywhere or slot != ANY_SLOT
        run = PyType_GenericAlloc(<PyTypeObject *>(FUNCTION_RUN if self.source == BY_NAME else SCRIPT_RUN), 0)
        field_set_str(<PyObject *>run, RUN_NAME, name)
        field_set_list(<PyObject *>run, RUN_WORDS, words)
        field_set(<PyObject *>run, RUN_SESSION, session)
        field_set_float(<PyObject *>run, RUN_STARTED, self.stopwatch())
        field_set(<PyObject *>run, RUN_FLAGS, declared)
        field_set_bool(<PyObject *>run, RUN_READ_ONLY, read_only)
        field_set_bool(<PyObject *>run, RUN_FREE, free)
        field_set_bool(<PyObject *>run, RUN_DIRECT, direct)
        field_set_bool(<PyObject *>run, RUN_WROTE, False)
        field_set_optional_int(<PyObject *>run, RUN_SLOT, None if slot == ANY_SLOT else slot)
        field_set_bool(<PyObject *>run, RUN_STARVED, starved)
        field_set_bool(<PyObject *>run, RUN_KILLED, False)
        field_set(<PyObject *>run, RUN_LIBRARY, None)
        field_set_bool(<PyObject *>run, RUN_NO_TIME_LIMIT, False)
        field_set_optional_list(<PyObject *>run, RUN_JOURNAL, journal)
        field_set_bool(<PyObject *>run, RUN_NEEDS_TRANSACTION, False)
        self.calls.running, self.calls.interpreter = run, self.sandbox
        self.api.resp3 = False
        self.nested.begin(run, direct, read_only, starved)
        if not anywhere:
            self.nested.only_slot = slot
        self.nested.journal = journal
        return run

    cdef object execute(self, Launch *launch, name, session):
        """Run the script. Return what ``Sandbox.run`` would, or a list."""
        cdef lua_State *L = self.nested.call.state
        cdef int base = lua_gettop(L)
        cdef Py_ssize_t budget = MAX_ARRAY_BYTES
        try:
            lua_rawgeti(L, REGISTRY, START)
            lua_pushlightuserdata(L, launch)
            if lua_pcall(L, 1, 2, 0):
                return self.report_abort(L)
            if lua_toboolean(L, base + 1):
                reply = convert_simple_reply(L, self.api, 0, &budget)
                if reply is not NOT_SIMPLE:
                    if lua_type(L, -1) == LUA_TABLE and lua_gc(L, GC_COUNT, 0) > LITTLE_GARBAGE:
                        self.sandbox.tidy_up()
                    return reply
                lua_settop(L, base + 2)
            lua_rawgeti(L, REGISTRY, FINISH)
            lua_insert(L, base + 1)
            lua_pushboolean(L, session.resp3 is True)
            if lua_pcall(L, 3, ALL_RESULTS, 0):
                return self.report_abort(L)
            results = results_above(L, base)
        finally:
            lua_settop(L, base)
        return self.sandbox.outcome(name, results)

    cdef object report_abort(self, lua_State *L):
        message = string_at(L, -1) if lua_type(L, -1) == LUA_STRING else b"unknown error"
        return self.sandbox.aborted(message.decode("utf-8", "surrogateescape"))


def install(FastPath fast_path):
    """Put launchers in front of the script commands."""
    cdef CommandEntry cmd
    for name, source in (("eval", BY_BODY), ("evalsha", BY_SHA), ("fcall", BY_NAME)):
        for suffix in ("", "_ro"):
            cmd = fast_path.entry_of_command(fast_path.engine.commands.names.table[name + suffix])
            cmd.run = Launcher(fast_path, cmd.run, source, bool(suffix)).run
