"""The inner loops of replies: compiled if possible, else in plain Python."""

from contextlib import suppress
from typing import TYPE_CHECKING

from . import plain_kernels as _chosen

if not TYPE_CHECKING:
    with suppress(ImportError):
        from . import kernels as _chosen

encode_rows = _chosen.encode_rows
pick_fields = _chosen.pick_fields
