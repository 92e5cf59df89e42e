"""Turns the source's changes of functions and search indexes into requests that spare the target's own. No I/O."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from shardkv.config.quoting import to_bytes
from shardkv.errors import ReplyError
from shardkv.persist.rdb.libraries import read_libraries
from shardkv.scripting.shebang import library_name
from shardkv.values.corruption import Malformed

from ..exits import Failure
from .changes import INDEXES, LIBRARIES, Step, UnsupportedChange
from .sending import with_replace
from .servers import RequestBatch

_DROPS = (b"FT._DROPINDEXIFX", b"FT._DROPIFX")
_OF_ONE_INDEX = (b"FT._CREATEIFNX", b"FT._ALTERIFNX", b"FT.SYNUPDATE")


def flushes_functions(words: list[bytes]) -> bool:
    """Whether a request begins by deleting all libraries."""
    match [word.upper() for word in words[:2] + words[3:]]:
        case [b"FUNCTION", b"FLUSH"] | [b"FUNCTION", b"RESTORE", b"FLUSH"]:
            return True
    return False


def may_delete_documents(words: list[bytes]) -> bool:
    """Whether a request drops an index, and may have deleted keys without naming them."""
    return words[0].upper() in _DROPS and not words[-1].upper().endswith(b"KEEPDOCS")


def deleting(names: Iterable[bytes]) -> list[RequestBatch]:
    """The requests that delete these libraries."""
    return [RequestBatch(None, [(0, [b"FUNCTION", b"DELETE", name])], names=[(LIBRARIES, name)]) for name in names]


def batches_of(step: Step) -> list[RequestBatch]:
    """Requests that can be repeated, each with the one library or index that it changes. A flush is left out. Raises
    UnsupportedChange."""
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
        case [command, _] if command in _OF_ONE_INDEX:
            return [RequestBatch(None, [step], names=[(INDEXES, words[1])])]
    return [RequestBatch(None, [step])]


def _libraries_in(payload: bytes) -> list[bytes]:
    with suppress(Malformed):
        if (codes := read_libraries(payload)) is not None:
            return codes
    raise UnsupportedChange("the source has restored functions in a format that is not known here")


def _loading(codes: Iterable[bytes]) -> list[RequestBatch]:
    return [
        RequestBatch(None, [(0, with_replace([b"FUNCTION", b"LOAD", code]))], names=[(LIBRARIES, _name_of(code))])
        for code in codes
    ]


def _name_of(code: bytes) -> bytes:
    try:
        return to_bytes(library_name(code)[0])
    except ReplyError as error:
        raise Failure(f"a function library of the source cannot be read: {error.text}") from None
