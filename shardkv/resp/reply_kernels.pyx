"""The compiled ``scan`` of ``reply_cutter.py``."""

from libc.string cimport memchr

from .replies import NotAReply


cdef long long number(const char *at, const char *end) except? -2:
    """A length or a count; -1 for a negative one."""
    cdef const char *digit = at + (at[0] == c"-")
    cdef long long value = 0
    cdef bint valid = 0 < end - digit < 16
    while valid and digit < end:
        valid = c"0" <= digit[0] <= c"9"
        value = value * 10 + digit[0] - c"0"
        digit += 1
    if not valid:
        raise NotAReply(f"{at[: min(end - at, 32)]!r} is not a length")
    return -1 if at[0] == c"-" else value


cdef const char *line_end(const char *at, const char *end) noexcept:
    """The next CRLF, or NULL."""
    while at < end and (at := <const char *>memchr(at, c"\r", end - at)) != NULL:
        at += 1
        if at < end and at[0] == c"\n":
            return at - 1
    return NULL


def scan(text, Py_ssize_t scanned, long long left):
    cdef const char *begin = text
    cdef const char *end = begin + len(text)
    cdef const char *start = begin
    cdef const char *at = begin + scanned
    cdef const char *line
    cdef long long size
    cdef list replies = []
    while (line := line_end(at, end)) != NULL:
        size = 0
        if at[0] in b"$=!":
            size = number(at + 1, line)
            size = size + 2 if size >= 0 else 0
            if size > end - line - 2:
                break
        elif at[0] in b"*~>":
            left += max(number(at + 1, line), 0)
        elif at[0] in b"%|":
            left += 2 * max(number(at + 1, line), 0) + (at[0] == c"|")
        elif at[0] not in b"+-:_#,(":
            raise NotAReply(f"a reply can't begin with {at[: min(end - at, 16)]!r}")
        at = line + 2 + size
        left -= 1
        if not left:
            replies.append(start[: at - start])
            start, left = at, 1
    return replies, start - begin, at - begin, left
