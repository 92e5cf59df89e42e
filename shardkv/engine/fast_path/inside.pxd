"""See ``inside.pyx``."""

from cpython.object cimport PyObject

from .core cimport CommandEntry, FastPath
from .lua cimport lua_State
from .requests cimport Word


cdef enum:
    ANY_SLOT = -1

cdef struct ScriptCall:
    PyObject *inside
    lua_State *state  #: the interpreter's main thread
    bint open  #: the running script's calls need no checks
    bint stale  #: the fast path's cached state may be stale
    bint long_since  #: the script's time limit should be checked
    double ceiling  #: below this Lua memory usage, small values need no check
    const char *reply
    size_t size


cdef class FastPathNestedCalls:
    cdef FastPath fast_path
    cdef object engine, run
    cdef ScriptCall call
    cdef int gated  #: calls with one of these traits go through the script's checks
    cdef bint wrote
    cdef CommandEntry last
    cdef long count, samples
    cdef double seconds
    cdef size_t work
    cdef int only_slot  #: keys of other slots go through the script's checks
    cdef public list journal  #: unless None, it gets the words and the reply of each call that a handler answers
    cdef bytes library  #: the file of the interpreter

    cdef bint enter(self) except -1
    cdef int answer(self, Word *words, int count, bint resp3) except -1
    cdef int propagate_words(self, Word *words, int count) except -1
    cpdef list execute(self, session, list queue, plain)
    cdef object launcher_of(self, command)
    cdef int record_call(self) except -1
    cdef int flush_count(self) except -1
    cpdef begin(self, run, bint free, bint reads_only, bint starved)
    cpdef end(self)
