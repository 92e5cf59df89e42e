"""What HSCAN, SSCAN and ZSCAN share: the options, and the steps of a large page."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final

from ...errors import ReplyError, SyntaxFault
from ...resp.numbers import parse_int
from ...values.globs import glob

_PAGE: Final = 10
#: A larger COUNT is served in several steps, so that the elements that do not match are freed in between.
_STEP: Final = 4096


@dataclass(frozen=True, slots=True)
class ScanOptions:
    """The options after the cursor. ``matches`` is None if all elements match."""

    count: int
    matches: Callable[[bytes], bool] | None
    no_values: bool


def scan_options(words: list[bytes], *, of_hash: bool = False) -> ScanOptions:
    """The options of ``HSCAN key cursor [options]``. Raises ReplyError."""
    count = _PAGE
    matches: Callable[[bytes], bool] | None = None
    no_values = False
    at, end = 3, len(words)
    while at < end:
        token = words[at].upper()
        if token == b"COUNT" and at + 1 < end:
            count = parse_int(words[at + 1])
            if count < 1:
                raise SyntaxFault
            at += 2
        elif token == b"MATCH" and at + 1 < end:
            # Only a single star matches the empty string.
            matches = None if words[at + 1] == b"*" else glob(words[at + 1])
            at += 2
        elif token == b"NOVALUES":
            if not of_hash:
                raise ReplyError("ERR NOVALUES option can only be used in HSCAN")
            no_values = True
            at += 1
        else:
            raise SyntaxFault
    return ScanOptions(count, matches, no_values)


def scan_page[Found](
    scan: Callable[[int, int], tuple[int, Found]], cursor: int, count: int, select: Callable[[Found], Iterable[bytes]]
) -> list[bytes | list[bytes]]:
    """Visit about ``count`` elements, and return the reply. ``select`` turns one step's elements into its words."""
    page: list[bytes] = []
    while True:
        cursor, found = scan(cursor, min(count, _STEP))
        page += select(found)
        count -= _STEP
        if not cursor or count <= 0:
            return [b"%d" % cursor, page]
