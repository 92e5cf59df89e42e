/* Precedes every module of the sanitized build. A cast to the wrong class ends the process with a report. */
#pragma once
#define CHECKED_CASTS
#define PY_SSIZE_T_CLEAN
#include <Python.h>
#include <sanitizer/common_interface_defs.h>
#include <stdio.h>
#include <string.h>

static void wrong_cast(PyObject *object, const char *expected, const char *place) {
    char text[500];
    snprintf(text, sizeof text, "ERROR: %s: a %s is used as a %s", place, Py_TYPE(object)->tp_name, expected);
    __sanitizer_report_error_summary(text);
    __sanitizer_print_stack_trace();
    abort();
}

/* Cython lets a variable of any class hold None. */
static inline void *checked_cast(const void *pointer, const char *name, const char *place) {
    PyObject *object = (PyObject *)pointer;
    if (object == NULL || object == Py_None) return object;
    for (PyTypeObject *type = Py_TYPE(object); type != NULL; type = type->tp_base) {
        const char *dot = strrchr(type->tp_name, '.');
        if (!strcmp(dot ? dot + 1 : type->tp_name, name)) return object;
    }
    wrong_cast(object, name, place);
    return NULL;
}
