"""Redacts secrets in requests before they reach logs or MONITOR."""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from ..config import Config
from ..utf8 import to_text

HIDDEN: Final = b"(redacted)"


def redacted(name: str, words: Sequence[bytes]) -> Sequence[bytes]:
    """The arguments of the command ``name`` (lower case, ``config|set``) with secrets redacted."""
    find = _SECRETS.get(name)
    if find is None:
        return words
    shown = list(words)
    for place in find(words):
        if place < len(shown):
            shown[place] = HIDDEN
    return shown


def _all_after(start: int) -> Callable[[Sequence[bytes]], Iterable[int]]:
    return lambda words: range(start, len(words))


def _request_at(start: int) -> Callable[[Sequence[bytes]], Iterable[int]]:
    """For a command that asks about a request. If that request's command can have secrets, only its name is shown."""

    def find(words: Sequence[bytes]) -> Iterable[int]:
        asked = to_text(b"".join(words[start : start + 1]).lower())
        return range(start + 1, len(words)) if any(name.partition("|")[0] == asked for name in _SECRETS) else ()

    return find


def _hello(words: Sequence[bytes]) -> Iterable[int]:
    places = [place for place, word in enumerate(words[2:], 2) if word.lower() == b"auth"]
    return (places[0] + 1, places[0] + 2) if places else ()


def _config_set(words: Sequence[bytes]) -> Iterable[int]:
    """An unknown name may be a misspelt one, or that of a module's secret."""
    options = ((place, Config.names.get(to_text(words[place].lower()))) for place in range(2, len(words), 2))
    return [place + 1 for place, option in options if option is None or option.sensitive]


def _migrate(words: Sequence[bytes]) -> Iterable[int]:
    for place, word in enumerate(words[6:], 6):
        if word.lower() == b"auth":
            return (place + 1,)
        if word.lower() == b"auth2":
            return (place + 1, place + 2)
        if word.lower() == b"keys":
            break
    return ()


_SECRETS: Final[dict[str, Callable[[Sequence[bytes]], Iterable[int]]]] = {
    "auth": _all_after(1),
    "acl|setuser": _all_after(2),
    "acl|deluser": _all_after(2),
    "acl|getuser": _all_after(2),
    "acl|dryrun": _request_at(3),
    "command|getkeys": _request_at(2),
    "command|getkeysandflags": _request_at(2),
    "config|set": _config_set,
    "hello": _hello,
    "migrate": _migrate,
}
