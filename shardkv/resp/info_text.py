"""The text format of INFO."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING


def field_lines(fields: Iterable[tuple[str, object]]) -> str:
    """One ``name:value`` line for each field."""
    return "".join([f"{name}:{value}\r\n" for name, value in fields])


if not TYPE_CHECKING:
    with suppress(ImportError):
        from .info_kernels import field_lines as field_lines
