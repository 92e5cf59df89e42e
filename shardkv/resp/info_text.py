"""The text format of INFO."""

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from ..extensions import is_compiled

_BREAKS: Final = "\x00-\x1f\x85\u2028\u2029"
_NOT_IN_VALUE: Final = re.compile(f"[{_BREAKS}]")
_NOT_IN_NAME: Final = re.compile(f"[{_BREAKS}:]")
_NOT_IN_WORD: Final = re.compile(f"[{_BREAKS}#,=\ud800-\udfff]")
_UNITS: Final = ((1 << 40, "T"), (1 << 30, "G"), (1 << 20, "M"), (1 << 10, "K"))


@lru_cache(maxsize=32)
def human(size: int) -> str:
    """Bytes in the largest fitting unit: ``1.19M``."""
    for unit, letter in _UNITS:
        if size >= unit:
            return f"{size / unit:.2f}{letter}"
    return f"{size}B"


def one_word(text: str) -> str:
    """A user's text as part of a field such as ``ip=...,port=...``: separators and invalid UTF-8 become underscores."""
    return _NOT_IN_WORD.sub("_", text)


def field_lines(fields: Iterable[tuple[str, object]]) -> str:
    """One ``name:value`` line for each field. Control characters, and colons in names, become underscores."""
    name_of, value_of = _NOT_IN_NAME.sub, _NOT_IN_VALUE.sub
    return "".join([f"{name_of('_', str(name))}:{value_of('_', str(value))}\r\n" for name, value in fields])


if not TYPE_CHECKING and is_compiled(".info_kernels", __package__):
    from .info_kernels import field_lines as field_lines
