"""Writing the payload of DUMP, for its handler."""

from ...keyspace.table.compact cimport Entry


cdef const char *write_payload(Entry *entry, bint compressed, Py_ssize_t *size) except? NULL
