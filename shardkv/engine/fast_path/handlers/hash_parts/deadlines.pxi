# Reads and changes ``Deadlines``; part of hashes.pyx. As in a listpack, a result of 0 stands for no time, and a time
# is at least 1.

cdef ObjectField SORTED_TIMES = object_field(Deadlines, b"_times", b"ZSetValue")


cdef inline OpenCollection open_deadlines(PyObject *deadlines) noexcept:
    cdef OpenCollection times
    open_object(field_get(deadlines, SORTED_TIMES), &times)
    return times


cdef int64_t deadline_of(PyObject *deadlines, Word *name) noexcept:
    cdef OpenCollection times = open_deadlines(deadlines)
    cdef double score = find_member(&times, name).score
    return 0 if isnan(score) else max(1, <int64_t>score)


cdef int64_t next_deadline(PyObject *deadlines) noexcept:
    cdef OpenCollection times = open_deadlines(deadlines)
    return max(1, <int64_t>lowest_score(&times)) if count_of(&times) else 0


cdef int set_deadline(PyObject *deadlines, Word *name, int64_t at) except -1:
    cdef OpenCollection times = open_deadlines(deadlines)
    cdef Member member = find_member(&times, name)
    if isnan(member.score) and not is_large(&times):  # A new name may change the encoding.
        (<object>deadlines).set(name.text[: name.size], at)
    elif member.score != at:
        put(&times, &member, at)
    return 0


cdef int drop_deadline(PyObject *deadlines, Word *name) except -1:
    cdef OpenCollection times = open_deadlines(deadlines)
    return remove_member(&times, name)
