"""Reading the arguments of TS.* commands, which Redis finds by keyword, in any order, ignoring unknown words."""

from ...errors import ReplyError
from ...resp.numbers import INT64_MIN, parse_float, parse_int


def refusal(reason: str) -> ReplyError:
    return ReplyError(f"ERR TSDB: {reason}")


def wrong_arity(words: list[bytes]) -> ReplyError:
    return ReplyError(f"ERR wrong number of arguments for '{words[0].decode(errors='replace').lower()}' command")


def to_integer(word: bytes, reason: str, least: int = INT64_MIN) -> int:
    """An integer of at least ``least``. Raises ReplyError with ``reason``."""
    try:
        number = parse_int(word)
    except ReplyError:
        raise refusal(reason) from None
    if number < least:
        raise refusal(reason)
    return number


def to_float(word: bytes, reason: str) -> float:
    """A double other than NaN. Raises ReplyError with ``reason``."""
    try:
        return parse_float(word)
    except ReplyError:
        raise refusal(reason) from None


class Arguments:
    """A request whose keywords begin at position ``first``. ``upper`` has those words in capitals."""

    __slots__ = ("upper", "words")

    def __init__(self, words: list[bytes], first: int) -> None:
        self.words = words
        self.upper = [b""] * first
        self.upper += map(bytes.upper, words[first:])

    def find(self, keyword: bytes) -> int:
        """The position behind the first occurrence of a keyword, or 0."""
        return self.upper.index(keyword) + 1 if keyword in self.upper else 0

    def word(self, position: int, reason: str = "") -> bytes:
        """A word that must be there. Raises ReplyError with ``reason``, or about the number of arguments."""
        if position >= len(self.words):
            raise refusal(reason) if reason else wrong_arity(self.words)
        return self.words[position]

    def integer(self, position: int, reason: str) -> int:
        return to_integer(self.word(position, reason), reason)
