# Writes a key's idle time or access frequency; part of slot_writer.pyx.

cdef int STAMP_SHIFT = key_usage.SHIFT

cdef struct Marks:  #: the fields of ``UsageMarks``; the opcode is 0 if keys get no marks
    int opcode
    int64_t unstamped, fresh, decay


cdef int put_mark(Buffer *out, Marks *marks, int64_t stamp) except -1:
    """Write what ``UsageMarks.encode`` returns."""
    cdef int64_t number, minutes
    if not (stamp and marks.fresh):
        number = marks.unstamped
    elif marks.opcode == IDLE:
        number = (max(0, marks.fresh - stamp) << STAMP_SHIFT) // 1000
    else:
        minutes = max(0, (marks.fresh >> 8) - (stamp >> 8))
        number = max(0, (stamp & 255) - (minutes // marks.decay if marks.decay else 0))
    put_byte(out, marks.opcode)
    return put_length(out, number) if marks.opcode == IDLE else put_byte(out, <int>number)
