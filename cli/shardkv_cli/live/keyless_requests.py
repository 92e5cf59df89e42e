"""Turns the source's changes of functions and search indexes into requests that spare the target's own. No I/O."""

import re
from collections.abc import Iterable
from contextlib import suppress

from shardkv.persist.rdb.libraries import read_libraries
from shardkv.values.corruption import Malformed

from .changes import INDEXES, LIBRARIES, Change, Step, Treatment, UnsupportedChange
from .servers import RequestBatch

_DROPS = (b"FT._DROPINDEXIFX", b"FT._DROPIFX")
#: The name in the first line of a library. The source has checked that line, and the target may have more engines.
_LIBRARY_NAME = re.compile(rb"""[^\n]*?[\s"']name=["']?(\w+)""", re.IGNORECASE)


def flushes_functions(words: list[bytes]) -> bool:
    """Whether a request begins by deleting all libraries."""
    match [word.upper() for word in words[:2] + words[3:]]:
        case [b"FUNCTION", b"FLUSH"] | [b"FUNCTION", b"RESTORE", b"FLUSH"]:
            return True
    return False


def deletes_unnamed_keys(change: Change) -> bool:
    """Whether a change is a flush, or drops an index and perhaps its documents."""
    drops = (words for _, words in change.steps if words[0].upper() in _DROPS)
    return change.treatment is Treatment.EMPTIES or any(not words[-1].upper().endswith(b"KEEPDOCS") for words in drops)


def deleting(names: Iterable[bytes]) -> list[RequestBatch]:
    """The requests that delete these libraries."""
    return [RequestBatch(None, [(0, [b"FUNCTION", b"DELETE", name])], names=[(LIBRARIES, name)]) for name in names]


def batches_of(step: Step) -> list[RequestBatch]:
    """Requests that can be repeated, each with the one library or index that it creates, replaces or deletes. New
    fields and synonyms overwrite nothing, so they name no index. A flush is left out. Raises UnsupportedChange."""
    database, words = step
    match [word.upper() for word in words[:2]]:
        case [b"FUNCTION", b"LOAD"]:
            return _loading(words[-1:])
        case [b"FUNCTION", b"RESTORE"]:
            return _loading(_libraries_in(words[2]))
        case [b"FUNCTION", b"DELETE"]:
            return deleting(words[2:])
        case [b"FUNCTION", b"FLUSH"]:
            return []
        case [command, _] if command in _DROPS:
            request = [b"FT._DROPINDEXIFX", words[1], b"_FORCEKEEPDOCS"]
            return [RequestBatch(None, [(database, request)], names=[(INDEXES, words[1])])]
        case [b"FT._CREATEIFNX", _]:
            return [RequestBatch(None, [step], names=[(INDEXES, words[1])])]
    return [RequestBatch(None, [step])]


def _libraries_in(payload: bytes) -> list[bytes]:
    with suppress(Malformed):
        if (codes := read_libraries(payload)) is not None:
            return codes
    raise UnsupportedChange("the source has restored functions in a format that is not known here")


def _loading(codes: Iterable[bytes]) -> list[RequestBatch]:
    return [
        RequestBatch(None, [(0, [b"FUNCTION", b"LOAD", b"REPLACE", code])], names=[(LIBRARIES, _name_of(code))])
        for code in codes
    ]


def _name_of(code: bytes) -> bytes:
    if found := _LIBRARY_NAME.match(code):
        return found[1]
    raise UnsupportedChange("the source has loaded a function library in a format that is not known here")
