"""The inner loops of search: compiled if possible, else in plain Python."""

from typing import TYPE_CHECKING

from ....extensions import is_compiled
from . import kernels_pure as _chosen

if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from . import kernels as _chosen

accumulate = _chosen.accumulate
accumulate_term = _chosen.accumulate_term
copy_live = _chosen.copy_live
gather = _chosen.gather
keep_best = _chosen.keep_best
merge_positions = _chosen.merge_positions
near = _chosen.near
norms = _chosen.norms
post = _chosen.post
read = _chosen.read
read_positions = _chosen.read_positions
signature = _chosen.signature
similar_words = _chosen.similar_words
spreads = _chosen.spreads
within_distance = _chosen.within_distance
