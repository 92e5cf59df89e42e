"""The inner loops of replies: compiled if possible, else in plain Python."""

from typing import TYPE_CHECKING

from ....extensions import is_compiled
from . import kernels_pure as _chosen

if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from . import kernels as _chosen

encode_rows = _chosen.encode_rows
find_words = _chosen.find_words
number_texts = _chosen.number_texts
pick_fields = _chosen.pick_fields
