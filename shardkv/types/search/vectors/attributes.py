"""The attributes of a vector query: EF_RUNTIME, EPSILON, HYBRID_POLICY and the like."""

import math
from collections.abc import Mapping
from typing import Final, NamedTuple

from ....errors import ReplyError
from ..arguments import to_number
from .spec import SVS, VectorSpec

_HYBRID: Final = {b"HYBRID_POLICY", b"BATCH_SIZE"}
_ALWAYS: Final = _HYBRID | {b"SHARD_K_RATIO"}
_KNOWN: Final = {
    "FLAT": _ALWAYS,
    "HNSW": _ALWAYS | {b"EF_RUNTIME", b"EPSILON"},
    SVS: _ALWAYS | {b"SEARCH_WINDOW_SIZE", b"SEARCH_BUFFER_CAPACITY", b"USE_SEARCH_HISTORY", b"EPSILON"},
}


class Tuning(NamedTuple):
    """How to search. ``width``: candidates that a walk of the graph keeps; 0 asks for an exact search."""

    width: int
    epsilon: float


def read_attributes(spec: VectorSpec, attributes: Mapping[bytes, bytes], *, ranged: bool, filtered: bool) -> Tuning:
    """Check the attributes of a KNN or range query."""
    for name, value in attributes.items():
        if name not in _KNOWN[spec.algorithm] or (ranged and name == b"EF_RUNTIME"):
            raise _refused("Invalid option")
        if name in _HYBRID and not filtered:
            raise _refused("hybrid query attributes were sent for a non-hybrid query")
        if name == b"EPSILON" and not ranged:
            raise _refused("range query attributes were sent for a non-range query")
        if not _is_valid(name, value):
            raise _refused("invalid hybrid policy was given" if name == b"HYBRID_POLICY" else "Invalid value was given")
    exact = attributes.get(b"HYBRID_POLICY", b"").upper() == b"ADHOC_BF"
    for name, label in ((b"BATCH_SIZE", "batch size"), (b"EF_RUNTIME", "EF_RUNTIME")):
        if exact and name in attributes:
            raise _refused(f"'{label}' is irrelevant for 'ADHOC_BF' policy")
    if exact or spec.algorithm == "FLAT":
        return Tuning(0, 0.0)
    width = attributes.get(b"EF_RUNTIME") or attributes.get(b"SEARCH_WINDOW_SIZE") or spec.graph_parameters()[2]
    return Tuning(int(width), to_number(attributes.get(b"EPSILON", b"0")) or spec["EPSILON"])


def _is_valid(name: bytes, value: bytes) -> bool:
    if name == b"HYBRID_POLICY":
        return value.upper() in (b"ADHOC_BF", b"BATCHES")
    if name == b"USE_SEARCH_HISTORY":
        return value.upper() in (b"ON", b"OFF", b"AUTO")
    if name in (b"EPSILON", b"SHARD_K_RATIO"):
        return 0 < (to_number(value) or 0) <= (math.inf if name == b"EPSILON" else 1)
    return value.isdigit() and len(value) < 20 and int(value) > 0


def _refused(reason: str) -> ReplyError:
    return ReplyError(f"Error parsing vector similarity parameters: {reason}")
