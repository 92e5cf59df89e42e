"""See ``inside.pyx``."""

from cpython.object cimport PyObject

from .core cimport Known, Lane
from .lua cimport lua_State
from .requests cimport Word


cdef enum:
    ANY_SLOT = -1
    NAMES = 64  #: names of commands that are kept at hand
    NAME_MAX = 24

cdef struct Spelling:
    char[NAME_MAX] text
    Py_ssize_t size
    PyObject *known  #: NULL: a command that is not for paths
    bint reads  #: for scripts that may not write, too

cdef struct ScriptCall:
    PyObject *inside
    lua_State *state  #: the interpreter's main thread
    bint open  #: no check could object to what the running script calls
    bint astray  #: others may have changed what the lane has at hand
    bint long_since  #: much was answered since the script has looked at the clock
    double ceiling  #: while Lua holds fewer bytes than this there is room for small things
    const char *reply
    size_t size


cdef class Inside:
    cdef Lane lane
    cdef object engine, run
    cdef ScriptCall call
    cdef Spelling[NAMES] names
    cdef bint reads_only, wrote
    cdef Known last
    cdef long count, samples
    cdef double seconds
    cdef size_t work
    cdef int only_slot  #: keys of other slots go through the script's checks
    cdef bytes library  #: the file of the interpreter

    cdef Spelling *spelled(self, const char *text, Py_ssize_t size) except NULL
    cdef bint enter(self) except -1
    cdef int answer(self, Word *words, int count, bint resp3) except -1
    cdef int tell(self, Word *words, int count) except -1
    cdef int book(self) except -1
    cdef int count_up(self) except -1
    cpdef begin(self, run, bint free, bint reads_only)
    cpdef end(self)
