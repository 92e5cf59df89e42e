"""Reading the payload of RESTORE, for its handler."""

from libc.stdint cimport uint8_t

from ...values.pack_format cimport AS_TIMED_HASH


cdef struct Limits:  #: by kind
    Py_ssize_t[AS_TIMED_HASH] most, longest
    Py_ssize_t list_bytes


cdef struct Form:
    int kind
    uint8_t *start


cdef object read_payload(const uint8_t *payload, Py_ssize_t size, Limits *limits, Form *form)
