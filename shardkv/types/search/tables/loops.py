"""The inner loops of tables: compiled if possible, else in plain Python."""

from typing import TYPE_CHECKING

from ....extensions import is_compiled
from . import kernels_pure as _chosen

if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from . import kernels as _chosen

gather = _chosen.gather
hash_columns = _chosen.hash_columns
untracked = _chosen.untracked
