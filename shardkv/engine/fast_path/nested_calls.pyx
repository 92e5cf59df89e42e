"""Runs the commands of scripts and transactions through the fast path's handlers.

Here ``redis.call`` is a Lua C function that reads the arguments in place and pushes the reply, without Python objects.
Requests that the fast path declines go to the Python version. Lua raises errors with ``longjmp``, which must never
cross a frame that holds the GIL or an object. So only ``nogil`` functions make calls that may raise.
"""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.object cimport PyObject
from libc.math cimport isnan
from libc.string cimport memchr

from .borrowed cimport PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, PyList_GET_ITEM
from .core cimport NOT_A_READ, TAKES_MEMORY, CommandEntry, FastPath
from .doubles cimport write_double
from .lua cimport *
from .output cimport DONE, FALLBACK
from .requests cimport Request, Turn, Word, new_request, new_turn, parse_request, write_digits
from ...keyspace.hash_slots cimport slot_of
from ...values.pack_format cimport SCORE_MAX

from hiredis import Reader

from ...state.call import Call
from ...state.session import Session
from ...state.statistics.instruments import EXACT_SECONDS
from ...values.fields cimport (
    BoolField, IntField, ObjectField, bool_field, field_add, field_bool, field_get, int_field, object_field,
)

cdef enum:
    STACK_WORDS = 64  #: The number of words that have room on the C stack.
    RESERVED_BYTES = 16 * 1024  #: Bytes that Lua always has room for (``scripting.memory.RESERVE``).
    ELEMENT_BYTES = 64  #: Bytes that an element of a reply takes in Lua beside its text.
    SAMPLED = 16  #: One in this many consecutive calls is timed.
    BYTES_PER_TIME_CHECK = 1024 * 1024  #: Bytes of replies between checks of the script's time limit.

#: Integers below this are formatted without an exponent.
cdef double NO_EXPONENT_BELOW = 1e18
cdef double HANDLER_SECONDS_MOST = EXACT_SECONDS

cdef IntField COMMANDS = int_field(Session, b"commands", b"int")
cdef BoolField RESP3 = bool_field(Session, b"resp3", b"bool")
cdef ObjectField SESSION = object_field(Call, b"session", b"Session")


cdef list as_list(Word *words, int count):
    cdef int i
    return [PyBytes_FromStringAndSize(words[i].text, words[i].size) for i in range(count)]


cdef Word *allocate_words(int count, size_t bytes_each) except NULL:
    """Allocate an array of words, followed by ``bytes_each`` bytes for each word."""
    cdef Word *words = <Word *>PyMem_Malloc(count * (sizeof(Word) + bytes_each))
    if words == NULL:
        raise MemoryError
    return words


cdef int answer_queued(FastPathNestedCalls nested, list request, bint resp3) except -1:
    cdef Word[STACK_WORDS] few
    cdef int i, count = len(request)
    cdef Word *words = &few[0] if count <= STACK_WORDS else allocate_words(count, 0)
    cdef PyObject *word
    try:
        for i in range(count):
            word = PyList_GET_ITEM(<PyObject *>request, i)
            if not PyBytes_CheckExact(word):
                return FALLBACK
            words[i].text, words[i].size = PyBytes_AS_STRING(word), PyBytes_GET_SIZE(word)
        return nested.answer(words, count, resp3)
    finally:
        if words != few:
            PyMem_Free(words)


cdef class FastPathNestedCalls:
    """The fast path's entry point for one interpreter, or for EXEC."""

    def __init__(self, FastPath fast_path):
        self.fast_path = fast_path
        self.engine = fast_path.engine
        self.call.nested = <PyObject *>self
        self.call.ceiling = 0
        self.only_slot = ANY_SLOT
        self.call.stale = True

    # ---- one request

    cdef bint enter(self) except -1:
        """Select the session's database. False if the Python command must run."""
        cdef Turn turn = new_turn()
        cdef object session = <object>field_get(<PyObject *>self.fast_path.context, SESSION)
        if self.fast_path.propagation_size:
            self.fast_path.flush_propagation()
        self.fast_path.stale = True
        turn.session = <PyObject *>session
        cdef bint skips_checks = self.fast_path.skips_checks
        if not skips_checks and self.run is not None:
            self.fast_path.skips_checks = self.engine.readiness.checks_only_for_busy  # BUSY is for the other clients.
        self.fast_path.keeps_keys = True
        try:
            self.call.stale = not self.fast_path.enter(&turn)
        finally:
            self.fast_path.skips_checks, self.fast_path.keeps_keys = skips_checks, False
        return not self.call.stale

    cdef int answer(self, Word *words, int count, bint resp3) except -1:
        """Try a handler. The reply stays valid until the fast path's next call. If the handler declines, nothing has
        changed."""
        cdef FastPath fast_path = self.fast_path
        cdef PyObject *found = fast_path.names.find(&words[0])
        cdef Request request = new_request()
        cdef CommandEntry cmd
        cdef size_t before = fast_path.size
        cdef bint propagated, timed
        cdef double started = 0
        cdef int done
        if found == NULL:
            return FALLBACK
        cmd = <CommandEntry>found
        if (
            cmd.handler == NULL
            and count > 1
            and (command := cmd.command.subcommands.get(words[1].text[: words[1].size].lower()))
        ):
            cmd = fast_path.entry_of_command(command)
            found = <PyObject *>cmd
        if not cmd.nests or cmd.handler == NULL or cmd.traits & self.gated:
            return FALLBACK
        # The Python code that keeps the journal must see SELECT and PUBLISH.
        if self.journal is not None and not cmd.keyed:
            return FALLBACK
        if (self.call.stale or fast_path.stale) and not self.enter():
            return FALLBACK
        if cmd.traits & fast_path.gated or (fast_path.times_each_call and fast_path.slow < HANDLER_SECONDS_MOST):
            return FALLBACK
        if cmd is not self.last:
            self.flush_count()
            self.last = cmd
        timed = self.count % SAMPLED == 0
        fast_path.resp3 = resp3
        request.cmd = found
        request.word = words
        request.count = count
        # The request has no bytes, so a write is propagated from its words.
        request.start = request.end = words[0].text
        if not cmd.fewest <= count <= cmd.most:
            return FALLBACK
        if cmd.keyed:
            key = PyBytes_FromStringAndSize(words[1].text, words[1].size)
            request.key, request.slot = <PyObject *>key, slot_of(words[1].text, words[1].size)
        if self.only_slot != ANY_SLOT and not cmd.keyless and (not cmd.keyed or request.slot != self.only_slot):
            return FALLBACK
        if not fast_path.permits(fast_path.session, cmd, &request):
            return FALLBACK
        propagated = fast_path.propagated
        fast_path.propagated = False
        if timed:
            started = fast_path.read_clock()
        try:
            done = fast_path.try_handler(&request)
            if done:
                if timed:
                    self.seconds += fast_path.read_clock() - started
                    self.samples += 1
                self.count += 1
                if cmd.writes and not self.wrote:
                    self.wrote = True
                    if self.run is not None:
                        self.run.wrote = True
                if fast_path.propagated:
                    self.propagate_words(words, count)
                self.call.reply = fast_path.out + before
                self.call.size = fast_path.size - before
                if self.journal is not None:
                    self.journal.append(
                        ([words[i].text[: words[i].size] for i in range(count)], fast_path.out[before : fast_path.size])
                    )
        finally:
            fast_path.propagated = propagated
            fast_path.propagation_size = 0
            fast_path.size = before
        return done

    cdef int propagate_words(self, Word *words, int count) except -1:
        """Queue a write for propagation with the enclosing script or transaction."""
        cdef FastPath fast_path = self.fast_path
        cdef Word[STACK_WORDS] rewritten
        cdef Request effect = new_request()
        cdef Turn turn = new_turn()
        if not fast_path.propagation_size:
            fast_path.propagation.add(<object>fast_path.db, as_list(words, count))
            return 0
        turn.at, turn.end = fast_path.propagation_buffer, fast_path.propagation_buffer + fast_path.propagation_size
        effect.word = rewritten
        while turn.at < turn.end and parse_request(&turn, &effect, STACK_WORDS):
            fast_path.propagation.add(<object>fast_path.db, as_list(rewritten, effect.count))
        if turn.at < turn.end:
            reader = Reader()
            reader.feed(turn.at[: turn.end - turn.at])
            while longer := reader.gets():
                fast_path.propagation.add(<object>fast_path.db, longer)
        return 0

    cdef int flush_statistics(self) except -1:
        """Count the last command's calls before another command runs or reads the statistics. Their time is sampled."""
        self.flush_count()
        return self.fast_path.flush_calls() if self.fast_path.unflushed_count else 0

    cdef int flush_count(self) except -1:
        """Pass the last command's calls to the fast path, which adds them to the statistics at the end of its round."""
        if not self.count:
            return 0
        self.fast_path.count_calls(self.last, self.count, self.seconds * 1e6 / self.samples * self.count)
        field_add(self.fast_path.session, COMMANDS, self.count)
        self.count = self.samples = 0
        self.seconds = 0
        return 0

    # ---- EXEC

    cpdef list execute(self, session, list queue, in_python):
        """Run the queued commands and return their encoded replies. ``in_python`` runs those that the fast path
        declines."""
        cdef list replies = []
        self.call.stale = True
        self.gated, self.wrote = 0, False
        try:
            for command, request in queue:
                if answer_queued(self, request, field_bool(<PyObject *>session, RESP3)):
                    replies.append(PyBytes_FromStringAndSize(self.call.reply, self.call.size))
                else:
                    self.flush_statistics()
                    launcher = self.launcher_of(command)
                    self.call.stale = True
                    self.fast_path.called_python |= launcher is None  # A launcher sets this flag itself.
                    replies.append(in_python(session, command, request, launcher))
        finally:
            self.flush_statistics()
            self.fast_path.stale = True
        return replies

    def apply(self, session, list queue, in_python):
        """Run queued commands as a replica does: all slots count as served, and nothing is refused."""
        cdef bint before = self.fast_path.applying_stream
        self.fast_path.applying_stream = True
        try:
            return self.execute(session, queue, in_python)
        finally:
            self.fast_path.applying_stream = before

    cdef object launcher_of(self, command):
        """The compiled function of a script command, if the fast path would use it outside a transaction; else None."""
        cdef CommandEntry cmd = self.fast_path.entry_of_command(command)
        if not cmd.scripted or self.fast_path.applying_stream or not self.enter() or self.fast_path.gated:
            return None
        return cmd.run

    # ---- scripts

    cpdef begin(self, run, bint free, bint reads_only, bint starved):
        """Start a script. If ``free`` is set, its calls need no checks."""
        self.run = run
        self.call.open = free
        self.gated = (NOT_A_READ if reads_only else 0) | (TAKES_MEMORY if starved else 0)
        self.call.stale = True
        self.wrote = False
        self.work = 0

    def allow_handlers(self, bint free):
        """Say whether handlers may answer the script's calls. They must not while it uses RESP3."""
        self.call.open = free

    cpdef end(self):
        """End the script."""
        self.flush_count()
        if self.fast_path.turns == NULL:
            self.flush_statistics()
        self.call.open = False
        self.run = None
        self.only_slot = ANY_SLOT
        self.fast_path.stale = True

    def mark_stale(self):
        """Mark the cached state as stale, because other clients were served."""
        self.call.stale = self.fast_path.called_python = True

    def set_ceiling(self, double ceiling):
        """Set the Lua memory usage below which small values need no check."""
        self.call.ceiling = ceiling

    def make_call_wrapper(self, runtime, library):
        """A Lua C function that wraps redis.call with this object's fast path when next called; None if unavailable.

        ``library`` is the interpreter's shared library.
        """
        global next_call
        self.library = library.encode()
        if not lua_symbols(self.library):
            return None
        load = runtime.eval(b"package and package.loadlib")
        opened = None if load is None else load(__file__.encode(), b"shardkv_fast_path_open")
        if opened is None or type(opened) is tuple:
            return None
        next_call = &self.call
        return opened

    def load_libraries(self, runtime):
        """Load the compiled Lua libraries (see ``CompiledCalls``). Call ``make_call_wrapper`` first."""
        from .lua_libraries import load_libraries

        return load_libraries(runtime, self.library)

    def make_string_table(self, make, strings):
        """Make a Lua table of strings (see ``CompiledCalls``)."""
        from .lua_libraries import make_string_table

        return make_string_table(make, strings)


# ---- Lua's side

#: ``make_call_wrapper`` leaves the state here that ``wrap_call`` puts into its closure.
cdef ScriptCall *next_call = NULL


cdef bint read_words(lua_State *L, Word *words, int count, char *numbers) except -1:
    """Read the arguments of redis.call, and write numbers as text into ``numbers``. Lua raises no error in these
    calls."""
    cdef double number
    cdef size_t size
    cdef int i, kind
    for i in range(count):
        kind = lua_type(L, i + 1)
        if kind == LUA_STRING:
            words[i].text = lua_tolstring(L, i + 1, &size)
            words[i].size = size
            continue
        if kind != LUA_NUMBER or isnan(number := lua_tonumber(L, i + 1)):
            return False
        words[i].text = numbers
        if 0 <= number < NO_EXPONENT_BELOW and number == <double>(<long long>number):
            numbers = write_digits(numbers, <unsigned long long>number)
        else:
            numbers = write_double(numbers, number)
        words[i].size = numbers - words[i].text
    return True


cdef int try_call(ScriptCall *call, lua_State *L, int count) noexcept with gil:
    """Try to serve a script's call in the fast path."""
    cdef FastPathNestedCalls nested = <FastPathNestedCalls>call.nested
    cdef Word[STACK_WORDS] few
    cdef char[STACK_WORDS * SCORE_MAX] numbers
    cdef Word *words = few
    try:
        if count > STACK_WORDS:
            words = allocate_words(count, SCORE_MAX)
        if not read_words(L, words, count, &numbers[0] if count <= STACK_WORDS else <char *>(words + count)):
            return FALLBACK
        if not nested.answer(words, count, False):
            return FALLBACK
    except Exception:  # A value is corrupt, and the Python command will report that.
        return FALLBACK
    finally:
        if words != few:
            PyMem_Free(words)
    nested.work += call.size + count * ELEMENT_BYTES
    if nested.work > BYTES_PER_TIME_CHECK:
        nested.work = 0
        call.time_check_due = True
    return DONE


cdef void fall_back(ScriptCall *call) noexcept with gil:
    """Prepare for the Python version of redis.call, which may change any state or read the statistics."""
    call.stale = (<FastPathNestedCalls>call.nested).fast_path.called_python = True
    (<FastPathNestedCalls>call.nested).flush_count()
    (<FastPathNestedCalls>call.nested).fast_path.flush_streak()


cdef const char *read_number(const char *at, long long *number) noexcept nogil:
    """Read a number, and return the position after its line."""
    cdef bint minus = at[0] == c"-"
    cdef long long value = 0
    at += minus
    while at[0] != c"\r":
        value = value * 10 + at[0] - c"0"
        at += 1
    number[0] = -value if minus else value
    return at + 2


cdef const char *weigh(const char *at, double *weight) noexcept nogil:
    """Add the size that a reply will have in Lua to ``weight``, and return the position after the reply."""
    cdef long long number, i
    cdef char sign = at[0]
    weight[0] += ELEMENT_BYTES
    if sign == c"+":
        return <const char *>memchr(at, c"\n", 1 << 20) + 1
    at = read_number(at + 1, &number)
    if sign == c"$" and number >= 0:
        weight[0] += number
        return at + number + 2
    if sign == c"*":
        for i in range(number):
            at = weigh(at, weight)
    return at


cdef const char *push(lua_State *L, const char *at) noexcept nogil:
    """Push a reply onto Lua's stack, and return the position after it."""
    cdef long long number, i
    cdef const char *start = at + 1
    cdef char sign = at[0]
    if sign == c"+":
        while at[0] != c"\r":
            at += 1
        lua_createtable(L, 0, 1)
        lua_pushlstring(L, start, at - start)
        lua_setfield(L, -2, b"ok")
        return at + 2
    at = read_number(start, &number)
    if sign == c":":
        lua_pushnumber(L, <double>number)
    elif number < 0:
        lua_pushboolean(L, 0)
    elif sign == c"$":
        lua_pushlstring(L, at, number)
        at += number + 2
    else:
        lua_createtable(L, <int>number, 0)
        for i in range(number):
            at = push(L, at)
            lua_rawseti(L, -2, <int>i + 1)
    return at


cdef bint has_room(lua_State *L, ScriptCall *call) noexcept nogil:
    """Whether Lua has room for a large reply, after a garbage collection if necessary."""
    cdef double weight = 0
    weigh(call.reply, &weight)
    if lua_gc(L, GC_COUNT, 0) * 1024.0 + weight <= call.ceiling:
        return True
    lua_gc(L, GC_COLLECT, 0)
    return lua_gc(L, GC_COUNT, 0) * 1024.0 + weight <= call.ceiling


cdef int call(lua_State *L) noexcept nogil:
    """Run redis.call or redis.pcall.

    The upvalues are the ``ScriptCall``, the Python version of this function, a function that checks the time limit, and
    one that raises the out-of-memory error.
    """
    cdef ScriptCall *call = <ScriptCall *>lua_touserdata(L, UPVALUE_1)
    cdef int count = lua_gettop(L)
    if call.open and count and lua_gc(L, GC_COUNT, 0) * 1024.0 < call.ceiling and try_call(call, L, count):
        if call.size > RESERVED_BYTES and not has_room(L, call):
            lua_pushvalue(L, UPVALUE_4)
            lua_call(L, 0, 0)
        push(L, call.reply)
        if call.time_check_due:
            call.time_check_due = False
            lua_pushvalue(L, UPVALUE_3)
            lua_call(L, 0, 0)
        return 1
    fall_back(call)
    lua_pushvalue(L, UPVALUE_2)
    lua_insert(L, 1)
    lua_call(L, count, ALL_RESULTS)
    return lua_gettop(L)


cdef int wrap_call(lua_State *L) noexcept nogil:
    """Build the closure of ``call`` from the three functions on Lua's stack, which become its upvalues."""
    next_call.state = L
    lua_settop(L, 3)
    lua_pushlightuserdata(L, next_call)
    lua_insert(L, 1)
    lua_pushcclosure(L, call, 4)
    return 1


opener = wrap_call
