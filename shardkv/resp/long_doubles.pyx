"""Native sums for INCRBYFLOAT and INCREX on ordinary decimals, on platforms with x86 long doubles."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE

cdef extern from *:
    """
    #include <float.h>
    #include <stdio.h>
    #include <stdlib.h>
    #include <string.h>

    /* 0 for what the plain function has to read. */
    static int read_decimal(const char *text, size_t size, long double *number) {
        char *end;
        size_t plain = strspn(text, "-.0123456789");
        if (LDBL_MANT_DIG != 64 || !plain) return 0;
        /* Python and JavaScript write a small number with an exponent, as in 5.3e-05. */
        if (plain != size && (size - plain > 4 || strncmp(text + plain, "e-", 2))) return 0;
        *number = strtold(text, &end);
        return end == text + size;
    }

    /* Writes 17 decimals, without zeros at the end; the length, or 0. */
    static int write_decimal(long double number, char *text) {
        int size = snprintf(text, 128, "%.17Lf", number);
        if (text[size - 18] != '.') return 0; /* the locale of the program that holds the engine */
        while (text[size - 1] == '0') size--;
        if (text[size - 1] == '.') size--;
        if (size == 2 && !memcmp(text, "-0", 2)) {
            text[0] = '0';
            size = 1;
        }
        return size;
    }
    """
    bint read_decimal(const char *text, size_t size, long double *number) noexcept
    int write_decimal(long double number, char *text) noexcept
    const long double LDBL_MAX

cdef enum:
    WORD_MOST = 40  #: bytes


cdef inline bint parsed(bytes word, long double *number) noexcept:
    return PyBytes_GET_SIZE(word) <= WORD_MOST and read_decimal(PyBytes_AS_STRING(word), PyBytes_GET_SIZE(word), number)


cdef bytes formatted(long double number):
    cdef char[128] text
    cdef int size = write_decimal(number, text)
    return PyBytes_FromStringAndSize(text, size) if size else None


def sum_of(bytes old not None, bytes by not None):
    """``old + by`` as INCRBYFLOAT stores it; None to fall back to the Python version."""
    cdef long double first = 0, second = 0
    return formatted(first + second) if parsed(old, &first) and parsed(by, &second) else None


def bounded_sum(bytes old not None, bytes by not None, bytes low, bytes high, bint saturate):
    """INCREX's new value, the increment applied, and whether it is accepted; None as for ``sum_of``."""
    cdef long double first = 0, second = 0, least = -LDBL_MAX, most = LDBL_MAX, total
    if not (parsed(old, &first) and parsed(by, &second)):
        return None
    if not (low is None or parsed(low, &least)) or not (high is None or parsed(high, &most)) or least > most:
        return None
    cdef bint accepted = saturate or least <= first + second <= most
    total = max(least, min(first + second, most)) if accepted else first
    shown = formatted(total)
    return None if shown is None else (shown, formatted(total - first), accepted)
