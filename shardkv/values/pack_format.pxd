"""Declarations of ``pack_format.h`` and ``scores.h``, which document them."""

from libc.stdint cimport int64_t, uint8_t, uint64_t

from .pages cimport Count


cdef extern from "pack_format.h":
    enum:
        AS_LIST, AS_SET, AS_INTSET, AS_ZSET, AS_HASH, AS_RECORD, AS_TIMED_HASH, AS_TIMED_SET
        PACK_HEADER, PACK_END, EMPTY_PACK, INTSET_HEADER, DIGITS_MAX

    ctypedef struct Encoded:
        Py_ssize_t size

    ctypedef struct Packed:
        uint8_t *start
        Py_ssize_t before
        uint64_t *owner
        Count *count
        void *(*resize)(Count *, void *, Py_ssize_t) noexcept

    int width_of(int kind) noexcept
    bint is_integer(const char *text, Py_ssize_t size, int64_t *number) noexcept
    const char *spell_integer(int64_t number, char *buffer, Py_ssize_t *size) noexcept

    Py_ssize_t pack_size(const uint8_t *pack) noexcept
    Py_ssize_t pack_count(const uint8_t *pack) noexcept
    uint8_t *pack_first(uint8_t *pack) noexcept
    uint8_t *pack_end(uint8_t *pack) noexcept
    uint8_t *next_element(uint8_t *at) noexcept
    uint8_t *previous_element(uint8_t *at) noexcept
    uint8_t *skip_elements(uint8_t *at, Py_ssize_t count) noexcept
    uint8_t *seek_element(uint8_t *pack, Py_ssize_t index) noexcept
    bint holds_text(const uint8_t *at) noexcept
    int64_t element_integer(const uint8_t *at) noexcept
    const char *element_text(const uint8_t *at, char *buffer, Py_ssize_t *size) noexcept
    int64_t soonest_time(int kind, uint8_t *pack) noexcept

    void encode_integer(Encoded *made, int64_t number) noexcept
    void encode_element(Encoded *made, const char *text, Py_ssize_t size) noexcept
    uint8_t *write_element(uint8_t *at, const Encoded *element) noexcept
    bint is_element(const uint8_t *at, const Encoded *wanted) noexcept
    uint8_t *find_row(uint8_t *pack, int width, const Encoded *wanted, Py_ssize_t *row) noexcept

    void write_header(uint8_t *pack, Py_ssize_t size, Py_ssize_t count) noexcept
    void write_empty(uint8_t *start, int kind) noexcept
    uint8_t *splice(Packed *packed, uint8_t *at, uint8_t *end, Py_ssize_t added, Py_ssize_t more) except NULL
    uint8_t *replace_elements(Packed *packed, uint8_t *at, Py_ssize_t removed, const Encoded *elements, int count) except NULL

    int64_t intset_member(const uint8_t *set, Py_ssize_t index) noexcept
    bint find_number(const uint8_t *set, int64_t number, Py_ssize_t *index) noexcept
    int add_number(Packed *packed, int64_t number) except -1
    void delete_number(Packed *packed, Py_ssize_t index) noexcept

    Py_ssize_t small_size(int kind, const uint8_t *start) noexcept
    Py_ssize_t small_rows(int kind, const uint8_t *start) noexcept
    bint is_intset(const uint8_t *set, Py_ssize_t size) noexcept
    bint is_listpack(uint8_t *pack, Py_ssize_t size) noexcept


cdef extern from "scores.h":
    enum:
        SCORE_MAX

    bint parse_decimal(const char *text, Py_ssize_t size, double *number) noexcept
    double parse_score(const char *text, Py_ssize_t size) noexcept
    char *shortest_decimal(char *at, double number) noexcept
    int encode_score(Encoded *made, double score, char *buffer) except -1
    double element_score(const uint8_t *at) noexcept
    bint is_row_before(uint8_t *row, double score, const char *member, Py_ssize_t length) noexcept
    uint8_t *find_rank(uint8_t *pack, double score, const char *member, Py_ssize_t length, Py_ssize_t *rank) noexcept
