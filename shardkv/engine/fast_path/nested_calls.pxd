"""Declarations for the commands that scripts and transactions run (see ``nested_calls.pyx``)."""

from cpython.object cimport PyObject

from .core cimport CommandEntry, FastPath
from .lua cimport lua_State
from .requests cimport Word


cdef enum:
    ANY_SLOT = -1

cdef struct ScriptCall:
    PyObject *nested
    lua_State *state  #: The interpreter's main thread.
    bint open  #: The running script's calls need no checks.
    bint stale  #: The fast path's cached state may be stale.
    bint time_check_due  #: The script's time limit should be checked.
    double ceiling  #: Below this Lua memory usage, small values need no check.
    const char *reply
    size_t size


cdef class FastPathNestedCalls:
    cdef FastPath fast_path
    cdef object engine, run
    cdef ScriptCall call
    cdef int gated  #: Calls with one of these traits go through the script's checks.
    cdef bint wrote
    cdef CommandEntry last
    cdef long count, samples
    cdef double seconds
    cdef size_t work
    cdef int only_slot  #: Keys of other slots go through the script's checks.
    #: Unless it is None, this list gets the words and the reply of each call that a handler answers.
    cdef public list journal
    cdef bytes library  #: The file of the interpreter.

    cdef bint enter(self) except -1
    cdef int answer(self, Word *words, int count, bint resp3) except -1
    cdef int propagate_words(self, Word *words, int count) except -1
    cpdef list execute(self, session, list queue, in_python)
    cdef object launcher_of(self, command)
    cdef int flush_statistics(self) except -1
    cdef int flush_count(self) except -1
    cpdef begin(self, run, bint free, bint reads_only, bint starved)
    cpdef end(self)
