"""What Redis 8 and Valkey 9 do alike, and shardkv does not: each case by name, with its reason."""

from typing import Final

from .cases import Case, Difference, encoded


def _cut_index(case: Case) -> bool:
    return case.name == "LSET" and len(case.words[2]) > 9 and case.our_refusal == "ERR index out of range"


NEWER: Final = (
    Difference("embstr of a long key", "a string is embedded with its key, or not at all", encoded(b"embstr", b"raw")),
    Difference("LSET", "an index is cut to 32 bits, and hits another element", _cut_index, parts=True),
)
