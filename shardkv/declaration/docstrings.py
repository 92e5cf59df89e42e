"""Docstrings of commands, which COMMAND DOCS and HELP need even where Python drops them (``PYTHONOPTIMIZE=2``)."""

import ast
import linecache
import sys
from collections.abc import Callable
from functools import lru_cache
from inspect import unwrap


def docstring_of(function: Callable[..., object]) -> str:
    """A function's docstring, from its source file if Python has dropped it; empty if it has none."""
    code = getattr(unwrap(function), "__code__", None)
    if function.__doc__ or sys.flags.optimize < 2 or code is None:
        return function.__doc__ or ""
    return _docstrings_in(code.co_filename).get(code.co_firstlineno, "")


@lru_cache(maxsize=1)
def _docstrings_in(path: str) -> dict[int, str]:
    """The docstrings of a file's functions, by the line of their first decorator or of ``def``."""
    # ast.parse would drop the docstrings too.
    tree = compile("".join(linecache.getlines(path)), path, "exec", ast.PyCF_ONLY_AST, optimize=0)
    linecache.clearcache()
    return {
        (node.decorator_list[0] if node.decorator_list else node).lineno: ast.get_docstring(node) or ""
        for node in ast.walk(tree)
        if isinstance(node, ast.FunctionDef)
    }
