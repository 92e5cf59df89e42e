"""``loadmodule`` lines for the libraries of Redis 8 and Redis Stack, whose features are built in.

Such a line loads nothing. Its arguments set the options that Redis 8 has in their place.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from ...config.kinds import Flag, Integer
from ...config.schema import Option

_FILE: Final = re.compile(r"(?:.*/)?(?:lib)?([a-z]+)(?:[._-][^/]*)?\.(?:so|dylib)", re.IGNORECASE)
_FOLDERS: Final = {
    "redisearch": "search",
    "rejson": "json",
    "redisjson": "json",
    "redistimeseries": "timeseries",
    "redisbloom": "bloom",
    "rebloom": "bloom",
}
#: Redis Stack's configuration file also loads these.
_SKIPPED: Final = {
    "rediscompat": "it only helps Redis Stack to read its own older files",
    "redisgears": "triggers and functions (TFUNCTION, TFCALL) are not available",
}
_RENAMED: Final = {"maxexpansions": "maxprefixexpansions", "chunktype": "encoding", "searchthreads": "threads"}
_WITHOUT_VALUE: Final = ("nogc", "nomempools", "safemode", "concurrentwritemode")
_WITHOUT_EFFECT: Final = (
    "safemode",
    "concurrentwritemode",
    "gcpolicy",
    "workerthreads",
    "mtmode",
    "indexthreads",
    "privilegedthreadsnum",
    "partitions",
    "ossglobalpassword",
    "forkgccleannumericemptynodes",
)
_BOOLEANS: Final = {"true": "yes", "1": "yes", "false": "no", "0": "no"}


def _library(path: str) -> str:
    found = _FILE.fullmatch(path)
    return found[1].lower() if found else ""


def counterpart(path: str) -> str | None:
    """The folder of the built-in module that stands in for a library."""
    return _FOLDERS.get(_library(path))


def is_skipped(path: str) -> bool:
    """Whether a node starts without this library."""
    return _library(path) in _SKIPPED


def _squeezed(name: str) -> str:
    return re.sub("[-_]", "", name.lower())


def _pairs(arguments: Sequence[str]) -> Iterator[tuple[str, list[str]]]:
    """Each argument with its value, if it has one."""
    rest = iter(arguments)
    for name in rest:
        value = "yes" if _squeezed(name) in _WITHOUT_VALUE else next(rest, None)
        yield name, [] if value is None else [value]


def as_options(arguments: Sequence[str], options: Mapping[str, Option[Any]]) -> list[str]:
    """A library's arguments as pairs of an option and its value. Unknown ones stay as they are."""
    known = {_squeezed(name): option for name, option in options.items()}
    for name, option in options.items():
        known.setdefault(_squeezed(name.partition("-")[2]), option)
    words: list[str] = []
    for name, values in _pairs(arguments):
        squeezed = _squeezed(name)
        if (found := known.get(_RENAMED.get(squeezed, squeezed))) is not None:
            words += [found.name, *(_as_value(found, value) for value in values)]
        elif squeezed not in _WITHOUT_EFFECT:
            words += [name, *values]
    return words


def _as_value(option: Option[Any], value: str) -> str:
    if isinstance(option.kind, Flag):
        return _BOOLEANS.get(value.lower(), value)
    if isinstance(option.kind, Integer) and value == "-1" and option.name.endswith("-results"):
        return str(option.kind.most)  # unlimited
    return value


def remarks(words: Sequence[str]) -> list[str]:
    """What the log says about a configuration line."""
    if words[0].lower() != "loadmodule" or len(words) < 2:
        return []
    path = words[1]
    if is_skipped(path):
        return [f"{path} is not loaded: {_SKIPPED[_library(path)]}"]
    if counterpart(path) is None:
        return []
    idle = [name for name, _ in _pairs(words[2:]) if _squeezed(name) in _WITHOUT_EFFECT]
    return [
        f"{path} is not needed: its commands are built in",
        *(f"Its argument {name} has no effect" for name in idle),
    ]
