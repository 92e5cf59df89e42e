"""What Redis changed from 8.4 to 8.8: older versions and Valkey differ from shardkv here."""

import re
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from .cases import Case, Difference, texts
from .consumers import new_fields_apart

_WITH_FIELDS: Final = ("HEXPIRE", "HPEXPIRE", "HEXPIREAT", "HPEXPIREAT", "HGETEX", "HSETEX")
_FIELDS_ERRORS: Final = (
    "ERR unknown argument",
    "ERR wrong number of arguments",
    "ERR invalid number of fields",
    "ERR FIELDS ",
    "ERR missing ",
    "ERR Multiple condition",
    "ERR Only one of",
    "ERR Parameter `numFields`",
)


def _fields_error(case: Case) -> bool:
    return case.name in _WITH_FIELDS and case.both_refuse and case.our_refusal.startswith(_FIELDS_ERRORS)


def _fields_anywhere(case: Case) -> bool:
    return case.name in _WITH_FIELDS and not case.our_refusal and "Mandatory argument FIELDS" in case.refusal


def _sets_expired(name: str, words: Sequence[bytes]) -> bool:
    upper = [word.upper() for word in words]
    times = [time for token, time in pairwise(upper) if token in (b"EXAT", b"PXAT")]
    return name == "SET" and any(
        time.isdigit() and int(time) < (2**30 if b"EXAT" in upper else 2**40) for time in times
    )


BEFORE_8_8: Final = (
    Difference("errors around FIELDS", "options may stand on either side from 8.4 on", _fields_error),
    Difference("options around FIELDS", "and a condition may be repeated", _fields_anywhere, parts=True),
    Difference(
        "errors of MSETEX",
        "Valkey has other words for a wrong number of keys",
        texts(
            ("ERR invalid numkeys value", "ERR invalid numkeys value or out of range"),
            ("ERR wrong number of key-value pairs", "ERR syntax error"),
        ),
    ),
    Difference(
        "events of MSETEX",
        "Valkey publishes set before expire",
        telling=lambda name, words: name == "MSETEX",
        after=lambda case: case.name == "events" and sorted(case.ours) == sorted(case.theirs),
    ),
    Difference(
        "ACL categories",
        "arrays and the built-in modules add some",
        lambda case: case.words == (b"ACL", b"CAT") and [one for one in case.ours if one in case.theirs] == case.theirs,
    ),
    Difference(
        "eviction policies",
        "the error also lists the two that came with 8.6",
        lambda case: case.both_refuse and re.sub(r"\w+-lrm, ", "", case.our_refusal) == case.refusal,
    ),
    Difference(
        "unknown command",
        "without arguments, the error no longer introduces them",
        lambda case: case.both_refuse and case.refusal == f"{case.our_refusal}, with args beginning with: ",
    ),
    Difference(
        "letters of events",
        "the error lists those that the version has",
        texts((".*Invalid event class character.*", ".*Invalid event class character.*")),
    ),
    Difference(
        "SET with a time that has passed",
        "it deletes the key at once, where older versions store one that expires",
        telling=_sets_expired,
        after=lambda case: True,
    ),
    Difference("fields of XINFO", "idempotent producers came with 8.6, released entries with 8.8", new_fields_apart),
)
