"""Where Redis 8.8 differs from shardkv on purpose, each case with its reason."""

import re
from typing import Final

from tests.support.wire_replies import Map

from .cases import Case, Difference


def _negative_index(case: Case) -> bool:
    wraps = {b"-9223372036854775809", b"-0"} & set(case.words)
    return case.our_refusal == "ERR invalid array index" and bool(wraps)


def _two_replies(case: Case) -> bool:
    return case.name == "SET" and b"GET" in map(bytes.upper, case.words) and "16 hexadecimal" in case.our_refusal


def _two_conditions(case: Case) -> bool:
    tokens = [word for word in map(bytes.upper, case.words[3:]) if word in (b"NX", b"XX") or word.startswith(b"IF")]
    return case.name == "SET" and len(tokens) > 1 and case.our_refusal == "ERR syntax error"


def _odd_bound(case: Case) -> bool:
    odd = any(re.fullmatch(rb"\(?(\s.*|[+-]?0x.*)", word) for word in case.words)
    return odd and case.our_refusal == "ERR min or max is not a float"


def _array_layout(case: Case) -> bool:
    """Count, length, cursor and number of slices are equal."""
    if case.name != "ARINFO" or case.refusal or case.our_refusal:
        return False
    ours, theirs = (reply.pairs[:4] if isinstance(reply, Map) else reply[:8] for reply in (case.ours, case.theirs))
    return bool(ours == theirs)


def _claims_beside_history(case: Case) -> bool:
    words = [word.upper() for word in case.words]
    if case.name != "XREADGROUP" or not {b"CLAIM", b"STREAMS"} <= set(words):
        return False
    streams = words[words.index(b"STREAMS") + 1 :]
    return {b">"} < set(streams[len(streams) // 2 :])


def _items_beyond_a_gap(case: Case) -> bool:
    """Our reply has a gap, and continues theirs with older positions."""
    if case.name != "ARLASTITEMS" or not isinstance(case.theirs, list):
        return False
    if case.our_refusal:
        return case.our_refusal.startswith("ERR range exceeds maximum")
    newest = case.ours[: len(case.theirs)] if len(case.words) == 4 else case.ours[-len(case.theirs) :]
    return None in case.ours and bool(newest == case.theirs)


SINCE_8_8: Final = (
    Difference("ARLASTITEMS with gaps", "8.8 visits only as many positions as there are elements", _items_beyond_a_gap),
    Difference("CLAIM beside history", "8.8 drops CLAIM after an ID that is not >", _claims_beside_history, parts=True),
    Difference("layout of arrays", "Redis's capacities depend on what an array held before", _array_layout),
    Difference("hexadecimal bounds", "8.8 takes them again, as 7.0 did and 8.2 does not", _odd_bound, parts=True),
    Difference("negative indexes", "C's strtoull turns some into positive ones", _negative_index, parts=True),
    Difference("SET GET with a bad digest", "8.8 sends the old value and the error", _two_replies, parts=True),
    Difference("SET with two conditions", "8.8 accepts some pairs", _two_conditions, parts=True),
)
