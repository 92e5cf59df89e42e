"""Whether a script visibly uses only its declared keys, so that it may run as an ordinary request in a cluster that
behaves like one server. Any other script runs as a transaction, which can lock keys as they turn up."""

import re
from functools import lru_cache
from typing import Final

from ...declaration.spec import TABLE

_KEY: Final = rb"KEYS\s*\[\s*[\w+\- ]+\]"
#: Each mention of the API: a call with a literal command and perhaps a declared key, something harmless, or neither.
_API: Final = re.compile(
    rb"\b(?:redis|server)\b(?:\s*\.\s*(?:"
    rb"""p?call\s*\(\s*["'](?P<command>\w+)["']\s*(?:,\s*""" + _KEY + rb"\s*(?P<after>[,)]))?"
    rb"|(?P<harmless>error_reply|status_reply|log|sha1hex|setresp|replicate_commands|LOG_\w+)\b))?"
)
#: Ways to reach the API or to change KEYS that the pattern above would miss.
_INDIRECT: Final = re.compile(
    rb"\b(?:_G|[gs]etfenv|load|loadstring)\b|no-cluster|(?<!#)\bKEYS\b(?!\s*\[)|\bKEYS\s*\[[^]]*\][\w\s,[\].]*=(?!=)"
)
#: What differs between an ordinary run and that of a transaction.
_UNREPEATABLE: Final = re.compile(rb"random|clock|set_repl|no-cluster")
_PUBLISH: Final = re.compile(rb"""["']publish["']""", re.IGNORECASE)


@lru_cache(maxsize=1024)
def is_confined(body: bytes) -> bool:
    """Whether each ``redis.call`` names a command of one key, or none, and that key is written as ``KEYS[...]``."""
    return not _INDIRECT.search(body) and all(map(_is_confined_use, _API.finditer(body)))


@lru_cache(maxsize=1024)
def may_publish(code: bytes) -> bool:
    """Whether a script or a library has the name of PUBLISH as a string."""
    return _PUBLISH.search(code) is not None


def can_be_taken_over(body: bytes) -> bool:
    """Whether a script that is not confined could begin as an ordinary one, and be run again as a transaction."""
    return not (is_confined(body) or _UNREPEATABLE.search(body))


def _is_confined_use(use: re.Match[bytes]) -> bool:
    if use["command"] is None:
        return use["harmless"] is not None
    command = TABLE.get(use["command"].decode().lower())
    if command is None or command.subcommands:
        return False
    if not command.keys:
        return not command.routed
    if use["after"] is None or not command.simple_range or command.first != 1:
        return False
    return command.last == 1 or use["after"] == b")"
