"""The inner loops of tables: compiled if possible, else in plain Python."""

from contextlib import suppress
from typing import TYPE_CHECKING

from . import plain_kernels as _chosen

if not TYPE_CHECKING:
    with suppress(ImportError):
        from . import kernels as _chosen

gather = _chosen.gather
untracked = _chosen.untracked
