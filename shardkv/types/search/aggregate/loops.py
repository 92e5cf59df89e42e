"""The inner loops of aggregations: compiled if possible, else in plain Python."""

from typing import TYPE_CHECKING

from ....extensions import is_compiled
from . import kernels_pure as _chosen

if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from . import kernels as _chosen

add_numbers = _chosen.add_numbers
all_of_type = _chosen.all_of_type
count_rows = _chosen.count_rows
has_none = _chosen.has_none
keep_least = _chosen.keep_least
look_up = _chosen.look_up
not_beyond = _chosen.not_beyond
number_keys = _chosen.number_keys
