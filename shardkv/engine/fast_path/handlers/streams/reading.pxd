"""What XREAD and XREADGROUP share."""

from ...core cimport FastPath
from ...output cimport add_reply, add_reply_bulk
from ...requests cimport Request, Word


cdef struct ReadOptions:
    long long most  #: The most entries to return, or -1 for no limit.
    bint waits  #: The request blocks if there is nothing to read.
    long long timeout  #: The milliseconds of BLOCK, or -1.
    long long least_idle  #: The milliseconds of CLAIM, or -1.
    bint noack
    Word *group
    Word *consumer
    Word *key
    Word *id


cdef inline bint is_retry(Request *request) noexcept:
    """Whether a blocked client is being served. Its keys were counted as used when it blocked."""
    return request.start == NULL


cdef inline int add_reply_null_array(FastPath fast_path) except -1:
    return add_reply(fast_path, b"_\r\n", 3) if fast_path.resp3 else add_reply(fast_path, b"*-1\r\n", 5)


cdef inline int add_reply_stream_header(FastPath fast_path, Word *key) except -1:
    """Write the header of a reply with one stream."""
    if fast_path.resp3:
        add_reply(fast_path, b"%1\r\n", 4)
    else:
        add_reply(fast_path, b"*1\r\n*2\r\n", 8)
    return add_reply_bulk(fast_path, key.text, key.size)


cdef bint parse_read_options(Request *request, ReadOptions *reading) noexcept
